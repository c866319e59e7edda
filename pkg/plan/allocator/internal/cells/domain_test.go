package cells

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/validation"
)

// An example becomes a value in a selector, which fails to parse if it is no label's value.
func TestExamplesAreValidHoweverManyValuesAreMentioned(t *testing.T) {
	var mentioned []string
	for i := range 63 {
		mentioned = append(mentioned, strings.Repeat("0", i)+"3", "other-"+strconv.Itoa(i))
	}
	for i := range 10 {
		mentioned = append(mentioned, "other"+strings.Repeat("-other", i))
	}
	for _, test := range []struct {
		key        string
		thresholds []int64
		integers   []string
	}{
		{"k", nil, nil},
		{"kubernetes.io/hostname", []int64{0}, []string{"0", "1"}},
		{"k", []int64{2, 4}, []string{"0", "2", "4", "5"}}, // No spelling of 3 is left.
		{"k", []int64{2, 5}, []string{"0", "2", "4", "5", "6"}},
		{"k", []int64{math.MaxInt64}, []string{"0"}},
	} {
		a := &axis{key: test.key, mentioned: slices.Clone(mentioned), thresholds: test.thresholds}
		var integers []string
		for _, p := range a.openPoints() {
			if p.kind == between {
				integers = append(integers, p.text)
			}
			if len(validation.IsValidLabelValue(p.text)) > 0 || p.kind != value && slices.Contains(mentioned, p.text) {
				t.Errorf("thresholds %v: the example %q is not valid, or is mentioned", test.thresholds, p.text)
			}
		}
		if !slices.Equal(integers, test.integers) {
			t.Errorf("thresholds %v: integers %v, want %v", test.thresholds, integers, test.integers)
		}
	}
}
