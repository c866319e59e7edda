package main

import (
	"fmt"
	"go/types"
	"maps"
	"regexp"
	"slices"

	"golang.org/x/exp/apidiff"
)

// These match parts of apidiff's messages.
var (
	// subject is the package-level name that a message is about.
	subject = regexp.MustCompile(`^[(*]*(\w*)`)
	// changedByNVIDIA are the methods whose results go-nvml 0.13.5 changed, which docs/compatibility.md names.
	changedByNVIDIA = regexp.MustCompile(`\.(Device)?GetSupported(Graphics|Memory)Clocks: changed from .*go-nvml`)
	typeChange      = regexp.MustCompile(`: changed from (.*) to (.*)$`)
	// typeName has a package's path unless the type is of the compared package.
	typeName = regexp.MustCompile(`\w[\w./-]*`)
)

// compare returns the changes that break a program written against old.
//
// apidiff takes a type that has moved for another type, even if an alias stays behind, and does
// not look into it. So such changes are dropped, and the type is compared where it now is.
func (r release) compare(old, current api) []string {
	var broken []string
	definitions, moves := current.definitions(), movedTypes(old, current)
	report := func(path string, was, now *types.Package, counts func(name string) bool) {
		for _, change := range apidiff.Changes(was, now).Changes {
			name := subject.FindStringSubmatch(change.Message)[1]
			if change.Compatible || !counts(name) || r.only[path] != nil && !r.only[path].MatchString(name) {
				continue
			}
			if changedByNVIDIA.MatchString(change.Message) {
				continue
			}
			if sides := typeChange.FindStringSubmatch(change.Message); sides != nil {
				before, hasMoved := moves.resolve(sides[1], was)
				after, _ := definitions.resolve(sides[2], now)
				if before, _ = definitions.resolve(before, now); hasMoved && before == after {
					continue
				}
			}
			broken = append(broken, fmt.Sprintf("%s: %s: %s", r.commit, path, change.Message))
		}
	}
	for _, path := range slices.Sorted(maps.Keys(old)) {
		was, now := old[path], current[path]
		if now == nil {
			broken = append(broken, fmt.Sprintf("%s: %s: package removed", r.commit, path))
			continue
		}
		report(path, was, now, func(string) bool { return true })
		for _, name := range was.Scope().Names() {
			if to := moves[was.Path()+"."+name]; to != nil {
				from := definition(was, name)
				report(path, from.Pkg(), to.Pkg(), func(name string) bool { return name == from.Name() })
			}
		}
	}
	return broken
}

// definition returns the defined type that an exported name stands for, or nil.
func definition(p *types.Package, name string) *types.TypeName {
	if object, ok := p.Scope().Lookup(name).(*types.TypeName); ok && object.Exported() {
		if named, ok := types.Unalias(object.Type()).(*types.Named); ok && named.Obj().Pkg() != nil {
			return named.Obj()
		}
	}
	return nil
}

// typeIndex has the current definition of types, by "path.Name".
type typeIndex map[string]*types.TypeName

func fullName(t *types.TypeName) string { return t.Pkg().Path() + "." + t.Name() }

func (a api) definitions() typeIndex {
	index := typeIndex{}
	for _, p := range a {
		for _, name := range p.Scope().Names() {
			index[p.Path()+"."+name] = definition(p, name)
		}
	}
	return index
}

// movedTypes returns the types of old whose definitions are now in another package.
func movedTypes(old, current api) typeIndex {
	index := typeIndex{}
	for path, was := range old {
		now := current[path]
		if now == nil {
			continue
		}
		for _, name := range was.Scope().Names() {
			from, to := definition(was, name), definition(now, name)
			if from != nil && to != nil && from.Pkg().Path() != to.Pkg().Path() {
				index[was.Path()+"."+name], index[fullName(from)] = to, to
			}
		}
	}
	return index
}

// resolve replaces the types in a text by their definitions, and says whether it knew any.
func (index typeIndex) resolve(text string, in *types.Package) (resolved string, known bool) {
	resolved = typeName.ReplaceAllStringFunc(text, func(name string) string {
		if in.Scope().Lookup(name) != nil {
			name = in.Path() + "." + name
		}
		if to := index[name]; to != nil {
			known = true
			return fullName(to)
		}
		return name
	})
	return resolved, known
}
