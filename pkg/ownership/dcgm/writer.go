package dcgm

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/protocol/stored"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

// manifestName is the file that lists our files. It is written before a file is made and
// after one is removed, so that a crash leaves none unlisted. dcgm-exporter ignores it, as
// its name is not a number.
const manifestName = ".apportion"

// The manifest's first word is versionPrefix and its format version. Releases that expect no
// version skip it, as it is no file's name.
const (
	versionPrefix   = "version="
	manifestVersion = stored.First
)

// The exporter may run as another user, and shows everybody what it reads.
const (
	fileMode   = 0o644
	folderMode = 0o755
)

var (
	deviceFile = regexp.MustCompile(`^[0-9]{1,9}(\.[0-9]{1,9})?$`)
	unfinished = regexp.MustCompile(`^\.([0-9]+(\.[0-9]+)?|\` + manifestName + `)\.tmp-`)
)

// Writer keeps the files of one folder, and touches no others in it.
type Writer struct {
	dir string

	mu sync.Mutex
	// made are the names of our files, nil until the manifest is read.
	made map[string]bool
}

// New returns the writer of a folder, which the first Write makes if it is missing. One
// process writes to a folder at a time.
func New(dir string) *Writer { return &Writer{dir: dir} }

// Write makes the files say who the owners are, and removes our files of devices that
// nobody holds. index gives the NVML index of the GPU with a UUID. Files that are already
// right stay as they are. A file that cannot be written is removed: no owner is better
// than a wrong one. The error joins what went wrong with each file; the other files are
// right. It can be called from several goroutines.
func (w *Writer) Write(owners []ownership.Owner, index func(uuid string) (int, bool)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.open(); err != nil {
		return fmt.Errorf("job mapping for dcgm-exporter: %w", err)
	}
	files, errs := contents(owners, index)
	errs = append(errs, w.claim(files)...)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := w.put(name, files[name]); err != nil {
			errs = append(errs, err)
			delete(files, name)
		}
	}
	errs = append(errs, w.removeAllBut(files)...)
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("job mapping for dcgm-exporter: %w", err)
	}
	return nil
}

// open makes the folder, reads the manifest and removes what a killed writer left
// unfinished.
func (w *Writer) open() error {
	if err := os.MkdirAll(w.dir, folderMode); err != nil {
		return err
	}
	if w.made != nil {
		return nil
	}
	data, err := os.ReadFile(w.path(manifestName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	made, err := parseManifest(string(data))
	if err != nil {
		return fmt.Errorf("%s: %w; empty the directory", w.path(manifestName), err)
	}
	entries, err := os.ReadDir(w.dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if unfinished.MatchString(entry.Name()) {
			if err := os.Remove(w.path(entry.Name())); err != nil {
				return err
			}
		}
	}
	w.made = made
	return nil
}

// parseManifest returns the names of the files that a manifest lists.
func parseManifest(text string) (map[string]bool, error) {
	made := map[string]bool{}
	for word := range strings.FieldsSeq(text) {
		if number, isVersion := strings.CutPrefix(word, versionPrefix); isVersion {
			version, err := strconv.Atoi(number)
			if err == nil {
				err = stored.Check(version, manifestVersion)
			}
			if err != nil {
				return nil, err
			}
		}
		if deviceFile.MatchString(word) {
			made[word] = true
		}
	}
	return made, nil
}

// claim lists the names as ours before the files are made. It drops from files the names
// of files that somebody else made.
func (w *Writer) claim(files map[string]string) []error {
	var errs []error
	made := maps.Clone(w.made)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if made[name] {
			continue
		}
		_, err := os.Lstat(w.path(name))
		if errors.Is(err, fs.ErrNotExist) {
			made[name] = true
			continue
		}
		if err == nil {
			err = fmt.Errorf("%s was made by somebody else: remove it, or choose another folder", w.path(name))
		}
		errs = append(errs, err)
		delete(files, name)
	}
	if err := w.list(made); err != nil {
		maps.DeleteFunc(files, func(name, _ string) bool { return !w.made[name] })
		errs = append(errs, err)
	}
	return errs
}

func (w *Writer) put(name, content string) error {
	old, err := os.ReadFile(w.path(name))
	if err == nil && string(old) == content {
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.WriteVolatile(w.path(name), []byte(content), fileMode)
}

// removeAllBut removes our files other than those given.
func (w *Writer) removeAllBut(files map[string]string) []error {
	var errs []error
	made := maps.Clone(w.made)
	for _, name := range slices.Sorted(maps.Keys(made)) {
		if _, wanted := files[name]; wanted {
			continue
		}
		if err := os.Remove(w.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
			continue
		}
		delete(made, name)
	}
	return append(errs, w.list(made))
}

// list writes the manifest.
func (w *Writer) list(made map[string]bool) error {
	if maps.Equal(made, w.made) {
		return nil
	}
	names := append([]string{versionPrefix + strconv.Itoa(manifestVersion)}, slices.Sorted(maps.Keys(made))...)
	if err := atomicfile.Write(w.path(manifestName), []byte(strings.Join(names, "\n")+"\n"), fileMode); err != nil {
		return err
	}
	w.made = made
	return nil
}

func (w *Writer) path(name string) string { return filepath.Join(w.dir, name) }
