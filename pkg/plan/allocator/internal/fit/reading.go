package fit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// Reading is how kube-scheduler reads the capacities that a request names.
type Reading uint8

const (
	// AsSpelled consumes the capacities whose names the device spells as the request does.
	AsSpelled Reading = iota
	// Qualified consumes them too, but a name without a domain is in the driver's domain.
	Qualified
	// AsMinimum finds them as Qualified does, and consumes nothing: the device must only have them.
	AsMinimum
)

// requested returns what the filter asks of each capacity of a device, nil where it asks nothing.
// found is false if the device lacks a capacity that the filter names.
func (f *Filter) requested(driver string, capacities []Capacity) (amounts []*resource.Quantity, found bool, err error) {
	short := func(name resourceapi.QualifiedName) string {
		if f.reading == AsSpelled {
			return string(name)
		}
		return strings.TrimPrefix(string(name), driver+"/")
	}
	amounts, found = make([]*resource.Quantity, len(capacities)), true
	for _, name := range slices.Sorted(maps.Keys(f.capacity)) {
		i := slices.IndexFunc(capacities, func(c Capacity) bool { return short(c.Name) == short(name) })
		switch {
		case i < 0:
			found = false
		case amounts[i] != nil:
			return nil, false, fmt.Errorf("capacity %q is requested both with and without the driver's name", short(name))
		default:
			amounts[i] = new(f.capacity[name])
		}
	}
	return amounts, found, nil
}

// hasAtLeast says whether each capacity is as large as the amount that is asked of it.
func hasAtLeast(amounts []*resource.Quantity, capacities []Capacity) (bool, error) {
	has := true
	for i, amount := range amounts {
		if amount == nil {
			continue
		}
		if amount.Sign() < 0 {
			return false, fmt.Errorf("capacity %q: %w", capacities[i].Name, errNegative)
		}
		has = has && !capacities[i].Value.Less(NewAmount(*amount))
	}
	return has, nil
}
