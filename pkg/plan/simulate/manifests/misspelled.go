package manifests

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"apportion.dev/apportion/pkg/plan/simulate/manifests/internal/workloads"
	"apportion.dev/apportion/pkg/util/spelling"
)

// misspelled returns an error if a kind that is not known is a slip for one that is. A custom resource
// may have the name of a known kind, but then its group has a dot, and is not nearly a known one.
func misspelled(meta metav1.TypeMeta) error {
	given := meta.GroupVersionKind()
	if scheme.Recognizes(given) || len(given.Kind)+len(given.Group) > 500 {
		return nil
	}

	var meant []schema.GroupKind
	for _, gk := range slices.Concat(slices.Collect(maps.Keys(kinds)), workloads.Kinds()) {
		if isSlip(given.Kind, gk.Kind) && (isSlip(given.Group, gk.Group) || !strings.Contains(given.Group, ".")) {
			meant = append(meant, gk)
		}
	}
	if len(meant) == 0 {
		return nil
	}

	gk := slices.MinFunc(meant, func(a, b schema.GroupKind) int {
		return cmp.Or(cmp.Compare(spelling.Distance(given.Group, a.Group), spelling.Distance(given.Group, b.Group)), cmp.Compare(a.String(), b.String()))
	})
	version := given.Version
	if kinds[gk] {
		version = "v1"
	}
	right := gk.WithVersion(version).GroupVersion().String()
	if gk.Kind == given.Kind {
		return fmt.Errorf("the line %q is wrong: a %s has the apiVersion %s", "apiVersion: "+meta.APIVersion, gk.Kind, right)
	}
	return fmt.Errorf("the line %q is wrong: write %s, with the apiVersion %s", "kind: "+meta.Kind, gk.Kind, right)
}

// isSlip says whether two words differ at most in case, and in one letter or the order of two.
func isSlip(typed, word string) bool {
	a := []byte(strings.ToLower(typed))
	b := []byte(strings.ToLower(word))
	distance := spelling.Distance(string(a), string(b))
	slices.Sort(a)
	slices.Sort(b)
	return distance <= 1 || (distance == 2 && slices.Equal(a, b))
}
