// Package packing is how nodes say what their partly used GPUs have left, and how a pod prefers the node
// with the tightest such remainder that suffices. It is pure.
//
// A node has a label for each size that some remainder has room for, and its value is the size of the
// smallest of these: "packing.apportion.dev/share-16: 24". So a pod needs one label only, and a
// comparison of its value tells nodes apart.
//
// The package also gives each node a fixed place in the fill order, so that the last nodes stay free for
// large pods. The chart's admission policy makes pods prefer low numbers.
package packing

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
)

// LabelPrefix begins the keys of all labels.
const LabelPrefix = "packing.apportion.dev/"

// OptOutAnnotation, with the value "false", keeps preferences off a pod.
const OptOutAnnotation = "apportion.dev/packing"

// Kind is what is left or needed.
type Kind string

// The kinds. A share's size is in GiB, and a partition's is the GB in its profile's name.
const (
	Share     Kind = "share"
	Partition Kind = "partition"
)

// sizes are the classes. They are the amounts that people ask for, as a need between two is rounded
// up and then misses the remainders in between.
var sizes = []int64{1, 2, 4, 6, 8, 10, 12, 16, 20, 24, 32, 40, 48, 64, 80, 96, 128}

const gibibyte = 1 << 30

// within returns how many classes an amount has room for.
func within(amount int64) int {
	n, _ := slices.BinarySearch(sizes, amount+1)
	return n
}

func key(kind Kind, class int) string {
	return LabelPrefix + string(kind) + "-" + strconv.FormatInt(sizes[class], 10)
}

var profileName = regexp.MustCompile(`\b\d+g\.(\d{1,4})gb\b`)

// sizesIn returns those of the MIG profiles that a text names.
func sizesIn(text string) (found []int64) {
	for _, match := range profileName.FindAllStringSubmatch(text, -1) {
		if size, err := strconv.ParseInt(match[1], 10, 64); err == nil && size > 0 {
			found = append(found, size)
		}
	}
	return found
}

// Labels are those of a node whose GPUs with shares have some bytes free, and whose partitioned GPUs
// have room for some profiles.
func Labels(shares []int64, profiles []string) map[string]string {
	left := map[Kind][]int64{}
	for _, bytes := range shares {
		left[Share] = append(left[Share], bytes/gibibyte)
	}
	for _, profile := range profiles {
		left[Partition] = append(left[Partition], sizesIn(profile)...)
	}
	labels := map[string]string{}
	for kind, amounts := range left {
		slices.Sort(amounts)
		for _, amount := range slices.Backward(amounts) {
			n := within(amount)
			for class := range n {
				labels[key(kind, class)] = strconv.FormatInt(sizes[n-1], 10)
			}
		}
	}
	return labels
}

// Need is the size of what a pod asks for.
type Need struct {
	kind  Kind
	class int
}

// NeedOfBytes is false for no memory, and for more than any remainder has.
func NeedOfBytes(kind Kind, bytes int64) (Need, bool) {
	class := within((bytes - 1) / gibibyte)
	return Need{kind, class}, bytes > 0 && class < len(sizes)
}

// NeedOfProfile is that of a partition, if a text such as a selector names profiles of one size. It is
// rounded down as the remainders are, among which it is if it fits.
func NeedOfProfile(text string) (Need, bool) {
	found := slices.Compact(sizesIn(text))
	if len(found) != 1 {
		return Need{}, false
	}
	return Need{Partition, within(found[0]) - 1}, true
}

// leastSize finds the lower bound in a selector by memory, and in that of a translated request.
var leastSize = regexp.MustCompile(`quantity\(.(\d{1,4})Gi?.\)\) *>|isGreaterThan\(quantity\(.(\d{1,4})G|\bgb >= (\d{1,4})\b`)

// NeedOfPartition goes by what its selectors say, or else by the bytes that it asks for. With neither,
// any partitioned GPU with room will do.
func NeedOfPartition(selectors string, bytes int64) (Need, bool) {
	if need, named := NeedOfProfile(selectors); named {
		return need, true
	}
	if match := leastSize.FindStringSubmatch(selectors); match != nil {
		if size, err := strconv.ParseInt(cmp.Or(match[1:]...), 10, 64); err == nil {
			bytes = max(bytes, size*gibibyte)
		}
	}
	return NeedOfBytes(Partition, max(bytes, 1))
}

// kube-scheduler adds the weights of the terms that match, and scales the sums so that the best node
// has 200 points. Its default spreading of a Deployment's pods has as many, so any remainder must have
// most of them.
const (
	anyRemainder = 100
	tighter      = 15
)

// Preferences are the terms for a pod: one for any remainder that suffices, and more for the tighter.
func (n Need) Preferences() []corev1.PreferredSchedulingTerm {
	term := func(weight int32, operator corev1.NodeSelectorOperator, values ...string) corev1.PreferredSchedulingTerm {
		return corev1.PreferredSchedulingTerm{Weight: weight, Preference: corev1.NodeSelectorTerm{
			MatchExpressions: []corev1.NodeSelectorRequirement{{Key: key(n.kind, n.class), Operator: operator, Values: values}},
		}}
	}
	terms := []corev1.PreferredSchedulingTerm{term(anyRemainder, corev1.NodeSelectorOpExists)}
	for _, above := range []int{1, 2, 4, 6} {
		if class := n.class + above; class < len(sizes) {
			terms = append(terms, term(tighter, corev1.NodeSelectorOpLt, strconv.FormatInt(sizes[class], 10)))
		}
	}
	return terms
}
