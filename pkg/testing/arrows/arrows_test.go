// Package arrows enforces the direction in which packages import each other. It has tests only.
package arrows

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "apportion.dev/apportion/"

// mayImport lists the areas, each with those that it may import besides itself and [shared].
var mayImport = map[string][]string{
	"gpu":       {},
	"ownership": {"gpu"},
	"node":      {"gpu", "ownership"},
	"metrics":   {"gpu", "ownership"},
	"plan":      {"gpu"},
	"admission": {},
	"fleet":     {"gpu", "ownership", "node"},
	"gpumap":    {"gpu", "node", "ownership", "plan"},
	"fake":      {"gpu"},
	"try":       {"gpu", "node", "plan", "fake"},
	"api":       {},
	"protocol":  {},
	"util":      {},
	"testing":   {},
}

// shared are the areas that every other may import.
var shared = []string{"api", "protocol", "util"}

// wiring is all that cmd/internal has. A feature belongs to an area.
var wiring = []string{"apiserver", "command", "service", "servicetest", "sharing", "nodeflags"}

// plannerParts lists the parts of simulate, each with the parts that it may import. The other packages
// beside them import none.
var plannerParts = map[string][]string{
	"model":    {},
	"quota":    {"model"},
	"eviction": {"model", "quota"},
	"snapshot": {"model", "quota", "eviction"},
	"trial":    {"model", "snapshot"},
	"newnodes": {"model", "snapshot"},
	"pack":     {"model", "eviction", "snapshot", "newnodes"},
	"diagnose": {"model", "snapshot", "newnodes", "pack"},
}

// wrongInPlanner is wrongArrow for the parts of simulate.
func wrongInPlanner(fromPath, toPath string) string {
	const parts = "pkg/plan/simulate/internal/"
	to, inside := strings.CutPrefix(toPath, parts)
	if _, isPart := plannerParts[to]; !inside || !isPart || fromPath == "pkg/plan/simulate" || slices.Contains(plannerParts[strings.TrimPrefix(fromPath, parts)], to) {
		return ""
	}
	return "only simulate and the parts above " + to + " may import it"
}

// private are the packages that only their own area may import: each is a part of that area's programs,
// and relies on their locks or their state.
var private = map[string][]string{
	"node":  {"channel", "computemode", "current", "handover", "nodewriter", "passthrough", "refusing", "vfio"},
	"fleet": {"schedulercost", "update"},
	"fake":  {"alive", "bell", "chassis", "clibrary", "condition", "generate", "notsupported", "ptx"},
	"plan":  {"bruteforce", "noderules"},
}

// facades are the packages below pkg that may have a directory internal.
var facades = []string{"pkg/plan/allocator", "pkg/plan/room", "pkg/plan/simulate", "pkg/plan/simulate/manifests"}

// programs are the daemons and the hook: what runs on real nodes.
var programs = []string{
	"cmd/apportion-cdi-hook", "cmd/apportion-exporter", "cmd/apportion-imex", "cmd/apportion-kubelet-plugin", "cmd/apportion-mps", "cmd/apportion-mps-hook", "cmd/apportion-operator", "cmd/apportion-provisioner", "cmd/apportion-webhook",
}

type goPackage struct {
	Doc        string
	GoFiles    []string
	ImportPath string
	Imports    []string
	Deps       []string
}

// list are the module's own packages, outside of tests.
func list(t *testing.T) []goPackage {
	t.Helper()
	output, err := exec.Command("go", "list", "-json=ImportPath,Doc,GoFiles,Imports,Deps", module+"...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var out []goPackage
	for decoder := json.NewDecoder(strings.NewReader(string(output))); ; {
		var p goPackage
		err := decoder.Decode(&p)
		if errors.Is(err, io.EOF) {
			return out
		}
		if err != nil {
			t.Fatalf("go list: %v", err)
		}
		out = append(out, p)
	}
}

// room is the room of a package of this module, and its path below the module.
func room(importPath string) (name, path string, ours bool) {
	path, ours = strings.CutPrefix(importPath, module)
	parts := strings.SplitN(path, "/", 3)
	if parts[0] == "pkg" && len(parts) > 1 {
		return parts[1], path, ours
	}
	return parts[0], path, ours
}

// wrongArrow says why a package of this module may not import another one; empty if it may.
func wrongArrow(from, to string) string {
	fromRoom, fromPath, _ := room(from)
	toRoom, toPath, ours := room(to)
	if !ours || fromRoom == toRoom && fromRoom != "cmd" {
		if ours && strings.HasPrefix(fromPath, "pkg/plan/allocator") && !strings.HasPrefix(toPath, "pkg/plan/allocator") {
			return "the allocator knows no GPU, catalog or simulation"
		}
		return wrongInPlanner(fromPath, toPath)
	}
	if slices.Contains(private[toRoom], strings.TrimPrefix(toPath, "pkg/"+toRoom+"/")) {
		return "it is private to the area " + toRoom
	}
	switch toRoom {
	case "cmd":
		if fromRoom == "cmd" && slices.Contains(wiring, strings.TrimPrefix(toPath, "cmd/internal/")) {
			return ""
		}
		return "nobody imports a program, and cmd/internal has only wiring"
	case "fake":
		if fromPath == "cmd/apportion" || fromRoom == "try" {
			return ""
		}
		return "only cmd/apportion, try, tests and the fake library know that a GPU may be fake"
	}
	if fromRoom == "cmd" || fromRoom == "hack" {
		return ""
	}
	allowed, known := mayImport[fromRoom]
	switch {
	case !known:
		return "the room " + fromRoom + " is not in this test's table"
	case strings.HasPrefix(fromPath, "pkg/plan/allocator"):
		return "the allocator imports no other room"
	case !slices.Contains(allowed, toRoom) && !slices.Contains(shared, toRoom):
		return fromRoom + " may import " + strings.Join(slices.Concat(allowed, shared), ", ")
	}
	return ""
}

func TestArrowsGoOneWay(t *testing.T) {
	packages := list(t)
	if len(packages) < 25 {
		t.Fatalf("go list gave %d packages, want all of the module", len(packages))
	}
	for _, p := range packages {
		for _, imported := range p.Imports {
			if why := wrongArrow(p.ImportPath, imported); why != "" {
				t.Errorf("%s imports %s: %s", p.ImportPath, imported, why)
			}
		}
	}
}

func TestNoProgramOfANodeHasAFakeInside(t *testing.T) {
	found := 0
	for _, p := range list(t) {
		_, path, _ := room(p.ImportPath)
		if !slices.Contains(programs, path) {
			continue
		}
		found++
		for _, dependency := range p.Deps {
			if name, _, ours := room(dependency); ours && name == "fake" {
				t.Errorf("%s links %s", path, dependency)
			}
		}
	}
	if found != len(programs) {
		t.Errorf("found %d of the programs %v", found, programs)
	}
}

func TestAnArrowThatIsTurnedIsSeen(t *testing.T) {
	for _, test := range []struct {
		from, to string
		wrong    bool
	}{
		{"pkg/node/driver", "pkg/gpu/inventory", false},
		{"pkg/gpu/inventory", "pkg/node/driver", true},
		{"pkg/node/driver", "pkg/ownership/server", false},
		{"pkg/ownership/server", "pkg/node/prepare", true},
		{"pkg/metrics/exporter", "pkg/ownership", false},
		{"pkg/ownership", "pkg/metrics/exporter", true},
		{"pkg/metrics/exporter", "pkg/node/prepare", true},
		{"pkg/plan/catalog", "pkg/plan/allocator", false},
		{"pkg/plan/catalog", "pkg/gpu/devicemodel", false},
		{"pkg/plan/allocator", "pkg/plan/catalog", true},
		{"pkg/plan/allocator/internal/solver", "pkg/gpu/inventory", true},
		{"pkg/plan/allocator", "pkg/plan/allocator/internal/solver", false},
		{"pkg/plan/simulate/internal/pack", "pkg/plan/simulate/internal/snapshot", false},
		{"pkg/plan/simulate/internal/trial", "pkg/plan/simulate/internal/pack", true},
		{"pkg/plan/simulate/internal/topology", "pkg/plan/simulate/internal/model", true},
		{"pkg/plan/simulate/report", "pkg/plan/simulate/internal/pack", true},
		{"pkg/gpu/inventory", "pkg/fake/fakegpu", true},
		{"pkg/admission", "api/resource", false},
		{"pkg/admission", "pkg/node/driver", true},
		{"cmd/apportion", "pkg/fake/fakegpu", false},
		{"cmd/apportion-webhook", "pkg/fake/fakegpu", true},
		{"cmd/apportion-exporter", "cmd/internal/command", false},
		{"cmd/apportion-exporter", "cmd/apportion", true},
		{"pkg/node/driver", "cmd/internal/command", true},
		{"pkg/fleet/check", "pkg/node/control", false},
		{"pkg/plan/room", "pkg/gpu/deviceset", false},
		{"pkg/gpu/inventory", "pkg/node/onhost", true},
		{"pkg/util/display", "pkg/gpu/inventory", true},
		{"pkg/node/driver", "pkg/testing/samples", true},
		{"pkg/plan/allocator", "pkg/util/display", true},
		{"cmd/apportion", "cmd/internal/feature", true},
		{"pkg/node/driver", "pkg/node/handover", false},
		{"pkg/fleet/doctor", "pkg/node/handover", true},
		{"cmd/apportion-kubelet-plugin", "pkg/node/nodewriter", true},
		{"cmd/apportion", "pkg/fake/bell", true},
		{"pkg/unknown", "pkg/gpu/inventory", true},
	} {
		if got := wrongArrow(module+test.from, module+test.to); (got != "") != test.wrong {
			t.Errorf("%s -> %s: got %q, want an objection: %v", test.from, test.to, got, test.wrong)
		}
	}
}

func TestEveryPackageHasAnAreaAndAPurpose(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/development/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range list(t) {
		area, path, _ := room(p.ImportPath)
		if p.Doc == "" && len(p.GoFiles) > 0 {
			t.Errorf("%s has no package comment", path)
		}
		if program, is := strings.CutPrefix(path, "cmd/apportion"); is {
			area = "apportion" + program
		}
		if !strings.Contains(string(manual), "`"+area+"`") {
			t.Errorf("docs/development/architecture.md does not name the area of %s", path)
		}
	}
}

func TestCodeLivesInAnAreaAndInternalOnlyBehindAFacade(t *testing.T) {
	paths := map[string]bool{}
	for _, p := range list(t) {
		_, path, _ := room(p.ImportPath)
		paths[path] = true

		owner, _, isInternal := strings.Cut("/"+path+"/", "/internal/")
		if isInternal && (owner == "" || (strings.HasPrefix(owner, "/pkg") && !slices.Contains(facades, owner[1:]))) {
			t.Errorf("%s is not behind a facade: move it to pkg/AREA/PACKAGE", path)
		}
	}

	for area, names := range private {
		for _, name := range names {
			if !paths["pkg/"+area+"/"+name] {
				t.Errorf("the private package %s is not in the area %s", name, area)
			}
		}
	}
}
