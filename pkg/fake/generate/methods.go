package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

var returnType = reflect.TypeFor[nvml.Return]()

// stubs are the types of package notsupported and the interfaces that they implement.
// Where the library has a function of a handle, its name begins with the stub's prefix.
var stubs = []struct {
	name, prefix string
	implements   reflect.Type
}{
	{"Device", "Device", reflect.TypeFor[nvml.Device]()},
	{"GPUInstance", "GpuInstance", reflect.TypeFor[nvml.GpuInstance]()},
	{"ComputeInstance", "ComputeInstance", reflect.TypeFor[nvml.ComputeInstance]()},
	{"EventSet", "EventSet", reflect.TypeFor[nvml.EventSet]()},
	{"Interface", "", reflect.TypeFor[nvml.Interface]()},
}

// answers are types of package fakegpu whose exported methods answer calls from a state, and
// the handles that get a method for each: it reads the state and asks. The prefix starts the
// name by which the handle knows a call.
var answers = []struct{ answer, handle, prefix string }{
	{"state", "*library", "nvml"},
	{"gpuView", "device", ""},
	{"migView", "migDevice", ""},
	{"instanceView", "gpuInstanceHandle", ""},
}

// signature is a method of one of go-nvml's interfaces in Go's words.
type signature struct {
	name                       string
	params, arguments, results []string
	code                       bool
	handle                     reflect.Type
}

func signatureOf(m reflect.Method) signature {
	s := signature{name: m.Name}
	for i := range m.Type.NumIn() {
		s.params = append(s.params, fmt.Sprintf("a%d %s", i, m.Type.In(i)))
		s.arguments = append(s.arguments, fmt.Sprintf("a%d", i))
	}
	for i := range m.Type.NumOut() {
		s.results = append(s.results, fmt.Sprintf("r%d %s", i, m.Type.Out(i)))
	}
	if n := m.Type.NumOut(); n > 0 && m.Type.Out(n-1) == returnType {
		s.code, s.results[n-1] = true, "ret nvml.Return"
	}
	if m.Type.NumIn() > 0 {
		s.handle = m.Type.In(0)
	}
	return s
}

// declare writes a method with a body.
func (s signature) declare(out *bytes.Buffer, receiver, body string) {
	fmt.Fprintf(out, "\nfunc (%s) %s(%s) (%s) { %s }\n", receiver, s.name, strings.Join(s.params, ", "), strings.Join(s.results, ", "), body)
}

// generateStubs makes package notsupported.
func generateStubs() ([]byte, error) {
	var out, concrete, functions bytes.Buffer
	out.WriteString(notice + `// Package notsupported implements go-nvml's interfaces: the library's functions of a handle
// call its method, and all else is not supported.
package notsupported

import "github.com/NVIDIA/go-nvml/pkg/nvml"
`)
	for _, stub := range stubs {
		fmt.Fprintf(&out, "\n// %s is an nvml.%s.\ntype %s struct{}\n", stub.name, stub.implements.Name(), stub.name)
		for m := range stub.implements.Methods() {
			s := signatureOf(m)
			body := "return"
			switch call := forwarded(s); {
			case call != "" && stub.name == "Interface":
				body = "\nif a0 == nil {\nret = nvml.ERROR_INVALID_ARGUMENT\nreturn\n}\nreturn " + call + "\n"
			case s.code:
				body = "ret = nvml.ERROR_NOT_SUPPORTED; return"
			case stub.prefix != "":
				fmt.Fprintf(&concrete, "%q: true,\n", "nvml"+stub.prefix+m.Name)
			}
			s.declare(&out, stub.name, body)
			if stub.name == "Interface" {
				fmt.Fprintf(&functions, "%q,\n", "nvml"+m.Name)
			}
		}
	}
	fmt.Fprintf(&out, `
// Functions has the C name of each method of nvml.Interface. They are not found by reflection, because
// the linker would then keep all methods of all types.
var Functions = []string{
%s}

// Unfakeable are the C functions that go-nvml reaches through concrete structs
// (GetGpuFabricInfoV().V2() and the like): a Go value cannot stand in for them.
var Unfakeable = map[string]bool{
%s}
`, &functions, &concrete)
	return format.Source(out.Bytes())
}

// forwarded is the call of a handle's method that a function of the library stands for.
func forwarded(s signature) string {
	for _, stub := range stubs {
		// GPM's function names do not begin with the handle's name.
		name := strings.TrimPrefix(s.name, stub.prefix)
		if _, exists := stub.implements.MethodByName(name); exists && stub.prefix != "" && s.code && s.handle == stub.implements {
			return fmt.Sprintf("a0.%s(%s)", name, strings.Join(s.arguments[1:], ", "))
		}
	}
	return ""
}

// generateCalls makes the methods of fakegpu's handles from its sources.
func generateCalls(dir string) ([]byte, error) {
	names, err := filepath.Glob(filepath.Join(dir, "[^z]*.go"))
	if err != nil {
		return nil, err
	}
	methods := map[string][]*ast.FuncDecl{}
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv != nil && f.Name.IsExported() {
				answer := strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")
				methods[answer] = append(methods[answer], f)
			}
		}
	}
	var out bytes.Buffer
	out.WriteString(notice + "package fakegpu\n\nimport \"github.com/NVIDIA/go-nvml/pkg/nvml\"\n")
	for _, a := range answers {
		for _, f := range methods[a.answer] {
			s := signature{name: f.Name.Name}
			s.params, s.arguments = fields("a", f.Type.Params)
			results, values := fields("r", f.Type.Results)
			if last := len(results) - 1; strings.HasSuffix(results[last], " nvml.Return") {
				results[last], values[last] = "ret nvml.Return", "ret"
				s.results = results
			} else {
				s.results = append(results, "ret nvml.Return")
			}
			s.declare(&out, "h "+a.handle, fmt.Sprintf("\nv, ret := h.read(%q)\nif ret == nvml.SUCCESS {\n%s = v.%s(%s)\n}\nreturn\n",
				a.prefix+s.name, strings.Join(values, ", "), s.name, strings.Join(s.arguments, ", ")))
		}
	}
	return format.Source(out.Bytes())
}

// fields are parameters or results with names of our own, and these names.
func fields(prefix string, list *ast.FieldList) (declared, names []string) {
	if list == nil {
		return nil, nil
	}
	for _, f := range list.List {
		for range max(1, len(f.Names)) {
			name := fmt.Sprintf("%s%d", prefix, len(names))
			names = append(names, name)
			declared = append(declared, name+" "+types.ExprString(f.Type))
		}
	}
	return declared, names
}
