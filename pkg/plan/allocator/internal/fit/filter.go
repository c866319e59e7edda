package fit

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
)

// Filter is what a request asks of each single device: the selectors of its class and
// its own, its capacities, and the taints that it tolerates. Requests that ask the same
// have the same filter.
type Filter struct {
	selectors []*expression
	// OfClass is how many of the selectors belong to the class; they come first.
	OfClass     int
	capacity    map[resourceapi.QualifiedName]resource.Quantity
	reading     Reading
	tolerations []resourceapi.DeviceToleration
}

// Verdict is the result of a filter for a content.
type Verdict struct {
	// RejectedBy is the first selector that does not match or fails with SelectErr, -1
	// if all match.
	RejectedBy int
	SelectErr  error
	// Fits says that an empty device has the capacities that are asked for. If it is
	// set, Consumed is what the request takes of each, nil with [AsMinimum].
	Fits        bool
	Consumed    []Consumption
	CapacityErr error
}

// Filter interns what a request asks for: the selectors of its class and its own, which
// must have CEL expressions, the capacities (nil for none) and the tolerations.
func (c *Cache) Filter(class, own []resourceapi.DeviceSelector, capacity *resourceapi.CapacityRequirements, reading Reading, tolerations []resourceapi.DeviceToleration) *Filter {
	var requests map[resourceapi.QualifiedName]resource.Quantity
	if capacity != nil {
		requests = capacity.Requests
	}
	key := append(make([]byte, 0, 256), byte(reading))
	texts := make([]string, 0, len(class)+len(own))
	for _, selectors := range [][]resourceapi.DeviceSelector{class, own} {
		key = binary.AppendUvarint(key, uint64(len(selectors)))
		for _, s := range selectors {
			texts = append(texts, s.CEL.Expression)
			key = appendText(key, s.CEL.Expression)
		}
	}
	key = binary.AppendUvarint(key, uint64(len(requests)))
	for _, name := range slices.Sorted(maps.Keys(requests)) {
		key = appendText(key, string(name))
		q := requests[name]
		key = appendQuantity(key, &q)
	}
	for _, t := range tolerations {
		for _, text := range []string{t.Key, string(t.Operator), t.Value, string(t.Effect)} {
			key = appendText(key, text)
		}
	}
	expressions := make([]*expression, len(texts))
	for i, text := range texts {
		expressions[i] = c.expression(text)
	}
	return intern(c, &c.filters, cachedFilters, key, func() *Filter {
		return &Filter{selectors: expressions, OfClass: len(class), capacity: requests, reading: reading, tolerations: tolerations}
	})
}

// Selector is the text of a selector.
func (f *Filter) Selector(i int) string { return f.selectors[i].text }

// Judge returns the filter's verdict on a content, and caches it. The error is the context's.
func (f *Filter) Judge(ctx context.Context, c *Content) (*Verdict, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v, ok := c.verdicts[f]; ok {
		return v, nil
	}
	v, err := f.judgeAnew(ctx, c)
	if err != nil {
		return nil, err
	}
	c.grow()
	c.verdicts[f] = v
	return v, nil
}

func (f *Filter) judgeAnew(ctx context.Context, c *Content) (*Verdict, error) {
	for i, e := range f.selectors {
		s, err := c.selects(ctx, e)
		if err != nil {
			return nil, err
		}
		if !s.matches {
			return &Verdict{RejectedBy: i, SelectErr: s.err}, nil
		}
	}
	v := &Verdict{RejectedBy: -1}
	v.Consumed, v.Fits, v.CapacityErr = f.consume(c.input.Driver, c.Capacities)
	return v, nil
}

// Tolerates says whether the filter tolerates all of a device's taints, and if not,
// which is the first that it does not.
func (f *Filter) Tolerates(taints []resourceapi.DeviceTaint) (bool, *resourceapi.DeviceTaint) {
	for i := range taints {
		switch taints[i].Effect {
		case resourceapi.DeviceTaintEffectNoExecute, resourceapi.DeviceTaintEffectNoSchedule:
		default:
			// None and unknown effects keep no request away.
			continue
		}
		if !slices.ContainsFunc(f.tolerations, func(t resourceapi.DeviceToleration) bool {
			return resourceclaim.ToleratesTaint(t, taints[i])
		}) {
			return false, &taints[i]
		}
	}
	return true, nil
}
