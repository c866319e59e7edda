package newnodes

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
)

// ValuesFor returns one value from each class that the requirements can tell apart: the values that
// they name, a word that they do not name, and integers next to their bounds.
func ValuesFor(key string, requirements []corev1.NodeSelectorRequirement) []string {
	var named, integers, padded []string
	requirements = slices.DeleteFunc(slices.Clone(requirements), func(r corev1.NodeSelectorRequirement) bool { return r.Key != key })
	steps := map[corev1.NodeSelectorOperator]int64{corev1.NodeSelectorOpGt: 1, corev1.NodeSelectorOpLt: -1}
	for _, r := range requirements {
		if steps[r.Operator] == 0 {
			named = append(named, r.Values...)
		}
	}
	isNamed := sets.New(named...)
	word := "true"
	for n := 2; isNamed.Has(word); n++ {
		word = "true-" + strconv.Itoa(n)
	}
	// spelled is the first integer from n on that has a spelling which is not named.
	spelled := func(n, step int64) string {
		for ; ; n += step {
			for text := strconv.FormatInt(n, 10); len(text) <= validation.LabelValueMaxLength; text = "0" + text {
				if !isNamed.Has(text) {
					return text
				}
			}
		}
	}
	for _, r := range requirements {
		step := steps[r.Operator]
		n, err := strconv.ParseInt(strings.Join(r.Values, ","), 10, 64)
		if step == 0 || err != nil {
			continue
		}
		// If every integer of a range is ruled out by name, "03" is still between 2 and 4.
		padded = append(padded, spelled(n+step, step))
		for n += step; isNamed.Has(strconv.FormatInt(n, 10)); {
			n += step
		}
		integers = append(integers, strconv.FormatInt(n, 10))
	}
	all := slices.Concat(named, []string{word}, integers, padded)
	return oneOfEachClass(slices.DeleteFunc(all, func(value string) bool { return len(validation.IsValidLabelValue(value)) > 0 }), requirements)
}

// oneOfEachClass keeps the first of the values that all requirements treat alike, so that a long
// list costs no more questions to the allocator than a short one.
func oneOfEachClass(values []string, requirements []corev1.NodeSelectorRequirement) []string {
	// The class of a value lists the requirements that name it, or whose bound it meets.
	classes := map[string][]byte{}
	for i, r := range requirements {
		members := r.Values
		if r.Operator == corev1.NodeSelectorOpGt || r.Operator == corev1.NodeSelectorOpLt {
			members = slices.DeleteFunc(slices.Clone(values), func(value string) bool { return !allowsValue(r, value) })
		}
		for _, value := range members {
			classes[value] = fmt.Appendf(classes[value], "%d,", i)
		}
	}
	var kept []string
	seen := sets.New[string]()
	for _, value := range values {
		if class := string(classes[value]); !seen.Has(class) {
			seen.Insert(class)
			kept = append(kept, value)
		}
	}
	return kept
}
