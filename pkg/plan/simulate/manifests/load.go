package manifests

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	schedulingv1 "k8s.io/api/scheduling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/internal/userfile"
)

// Options say how files are read.
type Options struct {
	// Stdin is what "-" stands for, and StdinName what errors call it, if not "standard input".
	Stdin     io.Reader
	StdinName string
	// Recursive also reads subfolders.
	Recursive bool
	// Namespace is for objects without one.
	Namespace string
	// PriorityClasses are the classes that are known besides those in the files.
	PriorityClasses []*schedulingv1.PriorityClass
	// Untrusted refuses input that would take a lot of memory or time to decode.
	Untrusted bool
}

// Load reads files, folders and, for "-", standard input. In a folder it reads the files that end
// in .yaml, .yml or .json, as kubectl does. Errors name the file, document and line.
func Load(paths []string, options Options) (*Objects, error) {
	return LoadContext(context.Background(), paths, options)
}

// ErrNoObjects is for input that has nothing but comments and empty lists.
var ErrNoObjects = errors.New("no objects were read")

// LoadContext is like [Load], and stops when ctx ends.
func LoadContext(ctx context.Context, paths []string, options Options) (*Objects, error) {
	o := &Objects{seen: map[string]string{}}
	if options.Untrusted {
		o.budget = &budget{}
	}
	for _, path := range paths {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if path == "-" {
			if err := o.read(cmp.Or(options.StdinName, "standard input"), options.Stdin, options.Namespace); err != nil {
				return nil, err
			}
			continue
		}
		files, err := filesOf(path, options.Recursive)
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			if err := o.readFile(file, options.Namespace); err != nil {
				return nil, err
			}
		}
	}
	if err := o.makePods(ctx); err != nil {
		return nil, err
	}
	return o, o.setDefaults(options.PriorityClasses)
}

// filesOf gives the manifests that a path stands for, in the order of their names.
func filesOf(path string, recursive bool) ([]string, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no file or directory %s", path)
	}
	if err != nil {
		return nil, fmt.Errorf("read manifests: %w", err)
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	var files []string
	err = filepath.WalkDir(path, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != path && !recursive:
			return fs.SkipDir
		case !entry.IsDir() && isManifest(name):
			files = append(files, name)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read manifests: %w", err)
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("directory %s has no .yaml, .yml or .json file: specify another, or add --recursive to read its subdirectories", path)
	}
	return files, nil
}

func isManifest(name string) bool {
	switch filepath.Ext(name) {
	case ".yaml", ".yml", ".json":
		return true
	}
	return false
}

func (o *Objects) readFile(path, namespace string) error {
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("read manifests: %w", err)
	}
	return errors.Join(o.read(path, file, namespace), file.Close())
}

func (o *Objects) read(name string, from io.Reader, namespace string) error {
	data, err := io.ReadAll(from)
	if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	for _, d := range split(data) {
		where := fmt.Sprintf("%s, document %d (line %d)", name, d.number, d.line)
		if err := o.budget.document(d.text); err != nil {
			return fmt.Errorf("%s: %w", where, err)
		}
		raw, err := yaml.YAMLToJSONStrict(d.text)
		if err != nil {
			// Parse it again at its position in the file, to get the right line numbers.
			_, err = yaml.YAMLToJSONStrict(append(bytes.Repeat([]byte("\n"), d.line-1), d.text...))
			return fmt.Errorf("%s, document %d: %w", name, d.number, err)
		}
		if err := o.add(raw, nil, where, namespace); err != nil {
			return err
		}
	}
	return nil
}

// document is one document of a YAML file.
type document struct {
	text []byte
	// number and line count from 1; line is the first line that is not blank or a comment.
	number, line int
}

// split cuts a file into documents, without those that hold nothing but comments.
func split(data []byte) []document {
	var documents []document
	current := document{}
	flush := func() {
		if current.line > 0 {
			current.number = len(documents) + 1
			documents = append(documents, current)
		}
		current = document{}
	}
	line := 0
	for text := range bytes.Lines(data) {
		line++
		trimmed := bytes.TrimSpace(text)
		if bytes.HasPrefix(text, []byte("---")) && (len(trimmed) == 3 || text[3] == ' ') {
			flush()
			continue
		}
		if current.line == 0 && (len(trimmed) == 0 || trimmed[0] == '#') {
			continue
		}
		if current.line == 0 {
			current.line = line
		}
		current.text = append(current.text, text...)
	}
	flush()
	return documents
}

// add adds an object, or the items of a list. An item without a kind gets it from the list.
func (o *Objects) add(raw []byte, listed *metav1.TypeMeta, where, namespace string) error {
	var head struct {
		metav1.TypeMeta `json:",inline"`
		Metadata        struct {
			Name         string `json:"name"`
			GenerateName string `json:"generateName"`
		} `json:"metadata"`
		Items []json.RawMessage `json:"items"`
	}
	if err := json.Unmarshal(raw, &head); err != nil {
		return fmt.Errorf("%s: this is not a Kubernetes object: %w", where, err)
	}
	if head.Kind == "" && head.APIVersion == "" && listed != nil {
		head.TypeMeta = *listed
	}
	if head.Kind == "" || head.APIVersion == "" {
		return fmt.Errorf("%s: apiVersion or kind is missing", where)
	}
	if kind, isList := strings.CutSuffix(head.Kind, "List"); isList {
		if listed != nil && o.budget != nil {
			return fmt.Errorf("%s: a list in a list: list its items directly", where)
		}
		items := metav1.TypeMeta{APIVersion: head.APIVersion, Kind: kind}
		if kind == "" {
			items = metav1.TypeMeta{}
		}
		for i, item := range head.Items {
			if err := o.add(item, &items, fmt.Sprintf("%s, item %d", where, i+1), namespace); err != nil {
				return err
			}
		}
		return nil
	}
	name := head.Metadata.Name
	if name == "" {
		name = head.Metadata.GenerateName
	}
	if !known(head.TypeMeta) {
		return o.addOther(head.TypeMeta, name, raw, where, namespace)
	}
	if err := o.budget.object(raw); err != nil {
		return fmt.Errorf("%s: %w", where, err)
	}
	object, err := decode(raw, head.TypeMeta)
	if err != nil {
		return fmt.Errorf("%s: %s %s: %w", where, head.Kind, name, err)
	}
	return o.keep(object, where, namespace)
}

// decode gives the object in the newest version of its API.
func decode(raw []byte, meta metav1.TypeMeta) (runtime.Object, error) {
	gvk := meta.GroupVersionKind()
	object, _, err := strict.Decode(raw, &gvk, nil)
	switch {
	case runtime.IsNotRegisteredError(err):
		return nil, fmt.Errorf("version %s is not known: write it in a version that the API server serves", meta.APIVersion)
	case runtime.IsStrictDecodingError(err):
		return nil, fmt.Errorf("%s: correct or remove what is named", strings.TrimPrefix(err.Error(), "strict decoding error: "))
	case err != nil:
		return nil, err
	}
	return newest(object)
}

// decodeInto decodes a part of an object whose kind is not in the scheme. It checks amounts, and
// ignores unknown fields.
func decodeInto(raw []byte, into any) error {
	raw, err := userfile.Checked(raw, into)
	if err != nil {
		return err
	}
	return utiljson.Unmarshal(raw, into)
}
