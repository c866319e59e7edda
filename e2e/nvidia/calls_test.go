package nvidia

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"apportion.dev/apportion/build/image"
)

const goNVML = "github.com/NVIDIA/go-nvml/pkg/nvml"

// binding is go-nvml as a graph of what uses what. Its leaves are NVML's C functions.
type binding struct {
	uses map[types.Object][]types.Object
	// versions are the values of a variable that go-nvml sets to the newest version of a function
	// that the library has.
	versions map[types.Object][]types.Object
	// functions are all C functions, by name.
	functions map[string]bool
}

// cFunction is the name of the NVML function for which cgo generated an object.
func cFunction(o types.Object) (string, bool) {
	name, ok := strings.CutPrefix(o.Name(), "_Cfunc_")
	return name, ok && strings.HasPrefix(name, "nvml")
}

// usedIn are the functions and variables of go-nvml that a piece of code names.
func usedIn(p *packages.Package, code ast.Node) (used []types.Object) {
	for node := range ast.Preorder(code) {
		name, _ := node.(*ast.Ident)
		o := p.TypesInfo.Uses[name]
		if o == nil || o.Pkg() == nil || o.Pkg().Path() != goNVML {
			continue
		}
		if _, isFunction := o.Type().(*types.Signature); isFunction {
			used = append(used, o)
		}
	}
	return used
}

func newBinding(p *packages.Package) binding {
	b := binding{uses: map[types.Object][]types.Object{}, versions: map[types.Object][]types.Object{}, functions: map[string]bool{}}
	for _, file := range p.Syntax {
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.FuncDecl:
				b.addFunction(p, n)
			case *ast.ValueSpec:
				for i, value := range n.Values {
					o := p.TypesInfo.Defs[n.Names[i]]
					b.versions[o] = append(b.versions[o], usedIn(p, value)...)
				}
			}
		}
	}
	b.addInterfaces(p.Types)
	return b
}

func (b binding) addFunction(p *packages.Package, f *ast.FuncDecl) {
	o := p.TypesInfo.Defs[f.Name]
	if name, ok := cFunction(o); ok {
		b.functions[name] = true
	}
	if f.Name.Name != "updateVersionedSymbols" {
		b.uses[o] = usedIn(p, f)
		return
	}
	for node := range ast.Preorder(f) {
		if set, ok := node.(*ast.AssignStmt); ok {
			for _, variable := range usedIn(p, set.Lhs[0]) {
				b.versions[variable] = append(b.versions[variable], usedIn(p, set.Rhs[0])...)
			}
		}
	}
}

// addInterfaces makes each method of an interface use those that implement it.
func (b binding) addInterfaces(p *types.Package) {
	var all []types.Type
	for _, name := range p.Scope().Names() {
		if t, ok := p.Scope().Lookup(name).(*types.TypeName); ok {
			all = append(all, t.Type())
		}
	}
	for _, abstract := range all {
		methods, ok := abstract.Underlying().(*types.Interface)
		for _, concrete := range all {
			if !ok || !types.Implements(types.NewPointer(concrete), methods) {
				continue
			}
			for m := range methods.Methods() {
				implementation, _, _ := types.LookupFieldOrMethod(concrete, true, p, m.Name())
				b.uses[m] = append(b.uses[m], implementation)
			}
		}
	}
}

// missing are the C functions that a call needs and a library lacks. Callers are those on the way.
func (b binding) missing(call types.Object, has func(string) bool, callers ...types.Object) (missing []string) {
	if name, ok := cFunction(call); ok && !has(name) {
		return []string{name}
	}
	if slices.Contains(callers, call) {
		return nil
	}
	callers = append(callers, call)
	for _, version := range b.versions[call] {
		lacks := b.missing(version, has, callers...)
		if len(lacks) == 0 {
			return nil
		}
		missing = append(missing, lacks...)
	}
	for _, used := range b.uses[call] {
		missing = append(missing, b.missing(used, has, callers...)...)
	}
	return missing
}

// user is one of our packages that uses NVML.
type user struct {
	path  string
	calls []types.Object
	// asks are the functions that it names in strings, to ask whether the library has them.
	asks []string
}

var symbolNames = regexp.MustCompile(`^"nvml[A-Z]\w+(\|nvml\w+)*"$`)

func newUser(p *packages.Package) user {
	u := user{path: p.PkgPath}
	for _, file := range p.Syntax {
		u.calls = append(u.calls, usedIn(p, file)...)
		for node := range ast.Preorder(file) {
			if text, ok := node.(*ast.BasicLit); ok && text.Kind == token.STRING && symbolNames.MatchString(text.Value) {
				u.asks = append(u.asks, strings.Split(strings.Trim(text.Value, `"`), "|")...)
			}
		}
	}
	return u
}

// readCalls reads from the source how the product, without the fake, uses NVML.
func readCalls(t *testing.T) (b binding, users []user) {
	t.Helper()
	repository, err := image.FindRepository()
	noError(t, err)
	config := &packages.Config{Context: t.Context(), Dir: repository, Mode: packages.NeedName | packages.NeedImports}
	all, err := packages.Load(config, "./cmd/...", "./pkg/...")
	noError(t, err)
	paths := []string{goNVML}
	for _, p := range all {
		// Package nvmlcalls forwards every function, but calls only those that its users call.
		if p.Imports[goNVML] != nil && !strings.Contains(p.PkgPath, "/pkg/fake/") && !strings.HasSuffix(p.PkgPath, "/nvmlcalls") {
			paths = append(paths, p.PkgPath)
		}
	}
	config.Mode = packages.LoadSyntax
	loaded, err := packages.Load(config, paths...)
	noError(t, err)
	for _, p := range loaded {
		switch {
		case len(p.Errors) > 0:
			t.Fatal(p.Errors)
		case p.PkgPath == goNVML:
			b = newBinding(p)
		default:
			users = append(users, newUser(p))
		}
	}
	return b, users
}
