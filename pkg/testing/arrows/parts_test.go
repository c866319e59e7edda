package arrows

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// maxMethods is how many methods a type of the kubelet plugin may have. Config is exempt: it has no
// state, and its methods derive paths and hooks from the settings.
const maxMethods = 25

// wholes are the types that reach most of the kubelet plugin, each with the one type that may hold it.
var wholes = map[string]string{"Driver": "", "active": "Driver", "core": "active", "inputs": ""}

// mentioned returns the names of this package's identifiers in a type.
func mentioned(typ ast.Node) (names []string) {
	ast.Inspect(typ, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.SelectorExpr:
			return false // It belongs to another package.
		case *ast.Field:
			names = append(names, mentioned(node.Type)...)
			return false
		case *ast.Ident:
			names = append(names, node.Name)
		}
		return true
	})
	return names
}

// handsOnReceiver reports whether a method uses its receiver other than to select a field or a method.
// Only the kubelet's helper library may get it.
func handsOnReceiver(method *ast.FuncDecl) (found bool) {
	receiver := method.Recv.List[0].Names
	ast.Inspect(method.Body, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.SelectorExpr:
			_, plain := node.X.(*ast.Ident)
			return !plain
		case *ast.CallExpr:
			function, qualified := node.Fun.(*ast.SelectorExpr)
			return !qualified || !slices.Equal(mentioned(function.X), []string{"kubeletplugin"})
		case *ast.Ident:
			found = found || (len(receiver) == 1 && node.Name == receiver[0].Name)
		}
		return true
	})
	return found
}

// wrongParts says where the files of the kubelet plugin let a part reach, or become, the whole plugin.
func wrongParts(files []*ast.File) (wrong []string) {
	methods := map[string]int{}
	for _, file := range files {
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.TypeSpec:
				for _, name := range mentioned(node.Type) {
					if holder, whole := wholes[name]; whole && holder != node.Name.Name {
						wrong = append(wrong, fmt.Sprintf("%s holds %s", node.Name, name))
					}
				}
			case *ast.FuncDecl:
				if node.Recv == nil {
					continue
				}
				typ := mentioned(node.Recv.List[0].Type)[0]
				methods[typ]++
				if methods[typ] == maxMethods+1 && typ != "Config" {
					wrong = append(wrong, fmt.Sprintf("%s has more than %d methods", typ, maxMethods))
				}
				if _, whole := wholes[typ]; whole && handsOnReceiver(node) {
					wrong = append(wrong, fmt.Sprintf("%s hands on all of %s", node.Name, typ))
				}
			}
		}
	}
	return wrong
}

func TestNoPartOfTheKubeletPluginHoldsAllOfIt(t *testing.T) {
	paths, err := filepath.Glob("../../../pkg/node/driver/*.go")
	if err != nil || len(paths) == 0 {
		t.Fatalf("the plugin's files are %v, %v", paths, err)
	}

	var files []*ast.File
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}

	for _, wrong := range wrongParts(files) {
		t.Errorf("%s; give each part only what it uses, as docs/development/architecture.md describes", wrong)
	}
}

func TestAPartThatHoldsTheWholePluginIsSeen(t *testing.T) {
	for source, want := range map[string]string{
		"type notifier struct{ *Driver }":                           "notifier holds Driver",
		"type notifier struct{ plugin func() *active }":             "notifier holds active",
		"type notifier struct{ parts core }":                        "notifier holds core",
		"type notifier struct{ active bool; d control.Driver }":     "",
		"type Driver struct{ active atomic.Pointer[active] }":       "",
		"func (d *Driver) serve() { control.Handler(d) }":           "serve hands on all of Driver",
		"func (a *active) list() { _ = notifier{plugin: a} }":       "list hands on all of active",
		"func (d *Driver) listen() { kubeletplugin.Start(d, d.x) }": "",
		strings.Repeat("func (l loop) step() {}\n", 25):             "",
		strings.Repeat("func (l loop) step() {}\n", 26):             "loop has more than 25 methods",
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "part.go", "package driver\n"+source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(wrongParts([]*ast.File{file}), "; "); got != want {
			t.Errorf("%s: got %q, want %q", source, got, want)
		}
	}
}
