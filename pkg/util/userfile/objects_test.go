package userfile_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"golang.org/x/text/transform"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"

	"apportion.dev/apportion/pkg/util/userfile"
)

// byKubectl reads a file with the calls that kubectl's resource builder makes. Objects are JSON, sorted.
func byKubectl(data []byte) (objects []string, err error) {
	var add func(object runtime.Object) error
	add = func(object runtime.Object) error {
		if meta.IsListType(object) {
			return meta.EachListItem(object, add)
		}
		u, ok := object.(*unstructured.Unstructured)
		if !ok || u.GetKind() == "" || u.GetAPIVersion() == "" {
			return errors.New("no API server has such an object")
		}
		raw, err := json.Marshal(u.Object)
		objects = append(objects, string(raw))
		return err
	}
	decoder := utilyaml.NewYAMLOrJSONDecoder(transform.NewReader(bytes.NewReader(data), unicode.BOMOverride(unicode.UTF8.NewDecoder())), 4096)
	for {
		var document runtime.RawExtension
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return slices.Sorted(slices.Values(objects)), nil
		} else if err != nil {
			return nil, err
		}
		if len(document.Raw) == 0 {
			continue
		}
		object, _, err := unstructured.UnstructuredJSONScheme.Decode(document.Raw, nil, nil)
		if err == nil {
			err = add(object)
		}
		if err != nil {
			return nil, err
		}
	}
}

// read is like byKubectl, with this package.
func read(data []byte) (objects, warnings []string, err error) {
	text, err := userfile.Text(data)
	if err != nil {
		return nil, nil, err
	}
	err = userfile.Objects("f", text, func(o userfile.Object) error {
		var fields map[string]any
		if err := utiljson.Unmarshal(o.JSON, &fields); err != nil {
			return err
		}
		fields["apiVersion"], fields["kind"] = o.APIVersion, o.Kind
		raw, err := json.Marshal(fields)
		objects = append(objects, string(raw))
		return err
	}, func(warning string) { warnings = append(warnings, warning) })
	return slices.Sorted(slices.Values(objects)), warnings, err
}

func pod(name string) string { return "apiVersion: v1\nkind: Pod\nmetadata:\n  name: " + name + "\n" }

func jsonPod(name string) string {
	return `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "` + name + `"}}`
}

// item indents a document as an item of a list.
func item(indent, text string) string {
	return indent + "- " + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n  "+indent) + "\n"
}

func encode(e encoding.Encoding, text string) string {
	encoded, err := e.NewEncoder().String(text)
	if err != nil {
		return err.Error()
	}
	return encoded
}

const listHead = "apiVersion: v1\nkind: List\nitems:\n"

var three = pod("a") + "---\n" + pod("b") + "---\n" + pod("c")

// files are what kubectl reads, with the number of objects in them and the start of the warning.
var files = map[string]struct {
	text    string
	objects int
	warning string
}{
	"documents":            {text: three, objects: 3},
	"nothing":              {text: "# a comment\n---\n\n---\nnull\n---\n~\n"},
	"separators":           {text: "--- \n" + pod("a") + "---\t# c\n" + pod("b") + "---#c\n" + pod("c") + "---\n---\n" + pod("d") + "---", objects: 4},
	"ends of documents":    {text: pod("a") + "...\n---\n" + pod("b") + "...\n", objects: 2},
	"dashes in a text":     {text: pod("a") + "data: |\n  ---\n  x", objects: 1},
	"CRLF":                 {text: strings.ReplaceAll(three, "\n", "\r\n"), objects: 3},
	"mark before comment":  {text: "\ufeff# c\n---\n" + three, objects: 3},
	"mark before JSON":     {text: "\ufeff" + jsonPod("a") + jsonPod("b"), objects: 2},
	"UTF-16LE":             {text: encode(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), strings.ReplaceAll(three+"x: 😀\n", "\n", "\r\n")), objects: 3},
	"UTF-16BE":             {text: encode(unicode.UTF16(unicode.BigEndian, unicode.UseBOM), three), objects: 3},
	"Latin-1":              {text: "# gr\xfcn\n" + pod("a") + "x: \xe4\n", objects: 1},
	"JSON in a row":        {text: "\n " + jsonPod("a") + "\n" + jsonPod("b") + " " + jsonPod("c") + "\n", objects: 3},
	"JSON, then YAML":      {text: jsonPod("a") + "\n---\n" + pod("b") + "---\n" + jsonPod("c"), objects: 3},
	"escapes of JSON":      {text: jsonPod(`a\/b\ud83d\ude00`), objects: 1},
	"JSON with tabs":       {text: strings.ReplaceAll(jsonPod("a"), " ", "\n\t"), objects: 1},
	"key twice in JSON":    {text: `{"apiVersion": "v1", "kind": "Pod", "x": {"a": 1}, "x": {"b": 2.0}}`, objects: 1},
	"flow style":           {text: "{apiVersion: v1, kind: Pod, x: [yes, 010, 1e3, ~],}\n---\n" + pod("b"), objects: 2},
	"merge with override":  {text: pod("a") + "x:\n- &c {name: one, image: i}\n- <<: *c\n  name: two\n", objects: 1},
	"merges of several":    {text: pod("a") + "x:\n- &c {name: one}\n- &d {name: two, image: i}\n- <<: [*c, *d]\n", objects: 1},
	"key before a merge":   {pod("a") + "x:\n- &c {name: one}\n- name: two\n  <<: *c\n", 1, `f: line 7: key "name" is replaced by the merge on line 8`},
	"label twice":          {"# c\n" + pod("a") + "  labels:\n    app: x\n    app: z\n", 1, `f: line 7: key "app" appears again on line 8`},
	"separator forgotten":  {pod("a") + pod("b"), 1, "f: line 5 starts another object, so the one before it does not count: put a line with --- between objects"},
	"forgotten later":      {pod("a") + "---\n" + pod("b") + pod("c"), 2, "f: line 10 starts another object"},
	"kind twice":           {pod("a") + "kind: Pod\n", 1, `f: line 2: key "kind" appears again on line 5`},
	"dash forgotten":       {pod("a") + "x:\n- apiVersion: v1\n  kind: A\n  apiVersion: v1\n  kind: B\n", 1, `f: line 6: key "apiVersion" appears again on line 8`},
	"text after the end":   {pod("a") + "...\n" + pod("b"), 1, "f: the document that starts on line 1 is followed by text that does not count"},
	"JSON after a comment": {"# c\n" + jsonPod("a") + "\n" + jsonPod("b"), 1, "f: the document that starts on line 2 is followed by"},
	"dump": {
		text:    "apiVersion: v1\nitems:\n" + item("", pod("a")+"x: |+\n  - y\n\n") + "# c\n" + item("", pod("b")) + "kind: List\nmetadata:\n  resourceVersion: \"\"\n",
		objects: 2,
	},
	"indented items":      {text: listHead + "\n" + item("    ", pod("a")) + item("    ", jsonPod("b")), objects: 2},
	"key twice in a list": {listHead + item("", pod("a")) + item("", pod("b")+"  name: c\n"), 2, `f: line 11: key "name" appears again on line 12`},
	"alias across items":  {text: listHead + item("", pod("a")) + item("", pod("b")+"x: &x [1]\n") + item("", pod("c")+"x: *x\n"), objects: 3},
	"dash in quotes":      {text: listHead + item("", pod("a")) + item("", pod("b")) + "  x: \"y\n- z\"\n" + item("", pod("c")), objects: 3},
	"items in quotes":     {text: pod("a") + "x: \"y\nitems:\n- z\nw: \"\n", objects: 1},
	"items twice":         {listHead + item("", pod("a")) + "items: []\n", 0, `f: line 3: key "items" appears again`},
	"empty lists":         {text: listHead + "---\napiVersion: v1\nkind: PodList\nitems: []\n"},
	"typed list":          {text: "apiVersion: v1\nkind: PodList\nitems:\n- metadata: {name: a}\n- metadata: {name: b}\n", objects: 2},
	"lists in a list":     {text: listHead + item("", listHead+item("", pod("a"))+item("", pod("b"))) + item("", pod("c")), objects: 3},
	"list in JSON":        {text: `{"apiVersion": "v1", "items": [` + jsonPod("a") + ",\n" + jsonPod("b") + `], "kind": "List"}` + jsonPod("c"), objects: 3},
	"kind that ends so":   {text: "apiVersion: example.com/v1\nkind: AllowList\nspec: {}\n", objects: 1},
	"KYAML": {
		text: "---\n{\n  apiVersion: \"v1\",\n  items: [{\n    apiVersion: \"v1\",\n    kind: \"Pod\",\n    x: [{\n      a: 1,\n    }, {\n      a: 2,\n    }],\n" +
			"  }, {\n    apiVersion: \"v1\",\n    kind: \"Node\",\n  }],\n  kind: \"List\",\n}\n",
		objects: 2,
	},
}

func TestFilesAreReadAsKubectlReadsThem(t *testing.T) {
	for name, file := range files {
		t.Run(name, func(t *testing.T) {
			want, err := byKubectl([]byte(file.text))
			if err != nil || len(want) != file.objects {
				t.Fatalf("kubectl reads %d objects, not %d: %v", len(want), file.objects, err)
			}
			got, warnings, err := read([]byte(file.text))
			if diff := cmp.Diff(want, got); err != nil || diff != "" {
				t.Error(err, diff)
			}
			if all := strings.Join(warnings, "\n"); !strings.HasPrefix(all, file.warning) || file.warning == "" && all != "" {
				t.Errorf("warnings %q, want %q", all, file.warning)
			}
		})
	}
}

// kubectl refuses these, or reads their first document only.
func TestFilesSavedOtherwiseHaveTheSameObjects(t *testing.T) {
	want, err := byKubectl([]byte(three))
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"CR":                    strings.ReplaceAll(three, "\n", "\r"),
		"CR CR LF":              strings.ReplaceAll(three, "\n", "\r\r\n"),
		"files joined":          "\ufeff" + pod("a") + "\ufeff---\n" + pod("b") + "---\n\ufeff" + pod("c"),
		"content after dashes":  "--- " + jsonPod("a") + "\n--- {apiVersion: v1, kind: Pod, metadata: {name: b}}\n--- !!map\n" + pod("c"),
		"directive":             "%YAML 1.2\n---\n" + three,
		"JSON twice, then YAML": jsonPod("a") + jsonPod("b") + "\n---\n" + pod("c"),
	} {
		got, warnings, err := read([]byte(text))
		if diff := cmp.Diff(want, got); err != nil || diff != "" || warnings != nil {
			t.Error(name, err, warnings, diff)
		}
	}
}

func TestRefusalsNameTheCause(t *testing.T) {
	bomb := "a0: &a0 [x, x]\n"
	for i := range 80 {
		bomb += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	for _, test := range []struct{ text, want string }{
		{"\x1f\x8b\x08\x00\x00", "line 1 has a NUL byte, so this is compressed"},
		{pod("a") + encode(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), pod("b")), "line 5 has a NUL byte"},
		{encode(unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), three), "save it as UTF-8"},
		{encode(utf32.UTF32(utf32.LittleEndian, utf32.UseBOM), three), "save it as UTF-8"},
		{pod("a") + "-----\n" + pod("b"), `f, document 2: line 5: "-----" does not separate documents`},
		{three + "\tlabels: {}\n", "line 15 is indented with a tab"},
		{three + "spec: {{ .Values.spec }}\n", "line 15 looks like a template"},
		{jsonPod("a") + "\n" + jsonPod("b") + "\n" + jsonPod("c")[:20], "f, document 3: json: line 3: unexpected end"},
		{jsonPod("a") + "\n{\n\"a\": 1\n\"b\": 2}", "f, document 2: json: line 4: invalid character"},
		{listHead + item("", pod("a")) + "- a: b: c\n", "f, document 1: yaml: line 8: mapping values"},
		{listHead + item("", pod("a")) + "- null\n", "f, document 1 (line 1), item 2: this is not a Kubernetes object"},
		{listHead + "- metadata: {}\n", "item 1: apiVersion or kind is missing"},
		{listHead + "  a: b\n", "items is not a list"},
		{strings.Repeat(`{"kind": "List", "items": [`, 3000) + strings.Repeat("]}", 3000), "more than 32 lists in each other"},
		{strings.Repeat("[", 100_000), "exceeded max depth of 10000"},
		{bomb, "use fewer aliases"},
		{"a: &a " + strings.Repeat("x", 1<<20) + "\nb: [" + strings.Repeat("*a, ", 1000) + "]", "use fewer aliases"},
		{jsonPod(strings.Repeat("x", 8<<20)), "this Pod is larger than 8 MiB"},
	} {
		if _, _, err := read([]byte(test.text)); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%.60q: %v, want %s", test.text, err, test.want)
		}
	}
}

// A list larger than MaxYAMLBytes can be read only item by item.
func TestLargeDumpsAreReadItemByItem(t *testing.T) {
	const n = 40
	long := strings.Repeat("x", userfile.MaxYAMLBytes/n)
	flow := "    apiVersion: \"v1\",\n    kind: \"Pod\",\n    x: \"" + long + "\",\n"
	for name, text := range map[string]string{
		"yaml":  "apiVersion: v1\nitems:\n" + strings.Repeat(item("", pod(long)), n) + "kind: List\n",
		"kyaml": "---\n{\n  apiVersion: \"v1\",\n  items: [{\n" + strings.Repeat(flow+"  }, {\n", n-1) + flow + "  }],\n  kind: \"List\",\n}\n",
	} {
		count, stop := 0, errors.New("enough")
		err := userfile.Objects("f", []byte(text), func(userfile.Object) error {
			if count++; count == 2 {
				return stop
			}
			return nil
		}, func(warning string) { t.Error(warning) })
		if !errors.Is(err, stop) {
			t.Errorf("%s: %v after %d objects", name, err, count)
		}
	}
}

// FuzzObjects compares with kubectl's library, wherever that reads a file.
func FuzzObjects(f *testing.F) {
	for _, file := range files {
		f.Add([]byte(file.text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		got, _, err := read(data)
		// Here this package reads more than kubectl: the other tests have these cases.
		if text, _ := userfile.Text(data); !bytes.Equal(text, data) {
			return
		}
		if err != nil && (strings.Contains(err.Error(), "aliases") || strings.Contains(err.Error(), "items is not a list")) {
			return
		}
		want, refused := byKubectl(data)
		if diff := cmp.Diff(want, got); refused == nil && (err != nil || diff != "") {
			t.Error(err, diff)
		}
	})
}
