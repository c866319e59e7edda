package image

import (
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"
)

// bom is a software bill of materials in CycloneDX 1.5. It has no time and no serial number,
// which are optional, so that the same image has the same one.
type bom struct {
	Format      string `json:"bomFormat"`
	SpecVersion string `json:"specVersion"`
	Version     int    `json:"version"`
	Metadata    struct {
		Component component `json:"component"`
	} `json:"metadata"`
	Components []component `json:"components"`
}

type component struct {
	Type    string `json:"type"`
	Name    string `json:"name"`
	Version string `json:"version"`
	PURL    string `json:"purl,omitempty"`
}

// writeSBOM lists the system's packages and the Go modules that the programs say they were
// linked from.
func writeSBOM(path, version string, s *system, programs []File) error {
	modules, err := goModules(version, programs)
	if err != nil {
		return err
	}
	b := bom{Format: "CycloneDX", SpecVersion: "1.5", Version: 1}
	b.Metadata.Component = component{Type: "container", Name: "apportion", Version: version}
	b.Components = slices.Concat(s.components(), modules)
	text, err := json.MarshalIndent(b, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}

func (s *system) components() []component {
	if s.distribution == "" { // The base image has its own.
		return nil
	}
	list := []component{{Type: "operating-system", Name: s.distribution, Version: s.release}}
	for _, record := range s.packages {
		name, version := record.Get("Package"), record.Get("Version")
		qualifiers := url.Values{"arch": {record.Get("Architecture")}, "distro": {s.distribution + "-" + s.release}}
		// Advisories name the source package: "glibc", or "busybox (1:1.35.0-4)".
		if source, _, _ := strings.Cut(record.Get("Source"), " "); source != "" {
			qualifiers.Set("upstream", source)
		}
		purl := fmt.Sprintf("pkg:deb/%s/%s@%s?%s", s.distribution, name, url.QueryEscape(version), qualifiers.Encode())
		list = append(list, component{Type: "library", Name: name, Version: version, PURL: purl})
	}
	return list
}

// goModules are sorted and listed once. A module without a version is the repository's own.
func goModules(ownVersion string, programs []File) ([]component, error) {
	found := map[string]component{}
	add := func(name, version string) {
		if version == "" || version == "(devel)" {
			version = ownVersion
		}
		purl := "pkg:golang/" + name + "@" + url.QueryEscape(version)
		found[purl] = component{Type: "library", Name: name, Version: version, PURL: purl}
	}
	for _, program := range programs {
		info, err := buildinfo.ReadFile(program.Source)
		if err != nil {
			return nil, fmt.Errorf("list the modules of %s: %w", program.Path, err)
		}
		goVersion, _, _ := strings.Cut(strings.TrimPrefix(info.GoVersion, "go"), " ")
		add("stdlib", goVersion)
		for _, module := range append(info.Deps, &info.Main) {
			if module.Replace != nil && module.Replace.Version != "(devel)" {
				module = module.Replace
			}
			add(module.Path, module.Version)
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b component) int { return strings.Compare(a.PURL, b.PURL) }), nil
}
