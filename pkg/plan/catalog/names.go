package catalog

import (
	"cmp"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/util/spelling"
)

// mostAlike is how many names an error suggests.
const mostAlike = 8

// namesAlike returns the names that a wrong one may have meant: names in the same family, names
// that contain it, and names a few characters away, nearest first.
func namesAlike(types []InstanceType, wrong string) []string {
	type candidate struct {
		name string
		// other is 0 for one of the same family ("p5" of "p5.48xlarge"), else 1.
		other, distance int
	}
	wrong = strings.ToLower(strings.TrimSpace(wrong))
	if wrong == "" {
		return nil
	}
	var candidates []candidate
	for _, t := range types {
		name := strings.ToLower(t.Name)
		c := candidate{name: t.Name, other: 1, distance: spelling.Distance(wrong, name)}
		if family, _, has := strings.Cut(name, "."); has && strings.HasPrefix(wrong, family+".") && family != "" {
			c.other = 0
		}
		if c.other == 0 || c.distance <= max(1, len(name)/5) || strings.Contains(name, wrong) {
			candidates = append(candidates, c)
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.other, b.other), cmp.Compare(a.distance, b.distance))
	})
	var names []string
	for _, c := range candidates[:min(len(candidates), mostAlike)] {
		names = append(names, c.name)
	}
	return names
}
