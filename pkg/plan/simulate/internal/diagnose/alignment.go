package diagnose

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/dynamic-resource-allocation/deviceattribute"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/plan/simulate/internal/survey"
)

// locations are the standard attributes that say where a device is in its machine.
var locations = []resourceapi.FullyQualifiedName{
	resourceapi.FullyQualifiedName(deviceattribute.StandardDeviceAttributePCIeRoot), resourceapi.FullyQualifiedName(deviceattribute.StandardDeviceAttributeNUMANode),
}

// misalignment is nil unless the pod would fit without its constraints on a location, and one of those
// joins several requests.
func (d *diagnoser) misalignment(ctx context.Context, s site, all []allocator.Examination) (*diagnosis.Misalignment, error) {
	for i, claim := range s.claims {
		for _, c := range claim.Spec.Devices.Constraints {
			if c.MatchAttribute == nil || !slices.Contains(locations, *c.MatchAttribute) {
				continue
			}
			joined := slices.DeleteFunc(slices.Clone(all), func(e allocator.Examination) bool {
				// Alternatives are left out: only one of them has to match.
				return e.Claim != claim.Name || strings.Contains(e.Request, "/") || len(c.Requests) > 0 && !slices.Contains(c.Requests, e.Request)
			})
			if len(joined) < 2 {
				continue
			}
			if fits, err := d.fitsWithAttribute(ctx, s, i, *c.MatchAttribute, ""); err != nil || !fits {
				return nil, err
			}
			m := d.compare(s, joined, *c.MatchAttribute)
			if m.Kind == diagnosis.AttributeMissing || m.Kind == diagnosis.NoCommonValue {
				other := locations[1-slices.Index(locations, m.Attribute)]
				fits, err := d.fitsWithAttribute(ctx, s, i, m.Attribute, other)
				if fits {
					m.Instead = other
				}
				return m, err
			}
			return m, nil
		}
	}
	return nil, nil
}

// fitsWithAttribute says whether the site could meet the claims if one of them matched another attribute
// in place of one, or none for "".
func (d *diagnoser) fitsWithAttribute(ctx context.Context, s site, claim int, old, other resourceapi.FullyQualifiedName) (bool, error) {
	claims := slices.Clone(s.claims)
	claims[claim] = claims[claim].DeepCopy()
	devices := &claims[claim].Spec.Devices
	devices.Constraints = slices.DeleteFunc(devices.Constraints, func(c resourceapi.DeviceConstraint) bool {
		return other == "" && ptr.Deref(c.MatchAttribute, "") == old
	})
	for i, c := range devices.Constraints {
		if ptr.Deref(c.MatchAttribute, "") == old {
			devices.Constraints[i].MatchAttribute = &other
		}
	}
	result, err := d.Alloc.Allocate(ctx, s.on, claims)
	if err != nil {
		return false, fmt.Errorf("try other constraints for pod %s: %w", d.pod.Name, err)
	}
	return len(result.Survivors) > 0, nil
}

// compare looks at the values of all devices that the requests select, whoever holds them.
func (d *diagnoser) compare(s site, requests []allocator.Examination, attribute resourceapi.FullyQualifiedName) *diagnosis.Misalignment {
	m := &diagnosis.Misalignment{Kind: diagnosis.MatchesTaken, Attribute: attribute}
	var common sets.Set[string]
	for _, e := range requests {
		values := valuesOf(e, attribute)
		switch {
		case values.Len() > 0 && common == nil:
			common = values
		case values.Len() > 0:
			common = common.Intersection(values)
		case len(s.on.InstanceTypes) > 0 && isUnlocatedGPU(e):
			return &diagnosis.Misalignment{Kind: diagnosis.LayoutUnknown, Attribute: attribute}
		default:
			m.Kind, m.Class = diagnosis.AttributeMissing, d.alternativeOf(e).Class
		}
	}
	if m.Class == "" && common.Len() == 0 {
		m.Kind = diagnosis.NoCommonValue
	}
	return m
}

// valuesOf returns the values of a location among the devices that a request selects.
func valuesOf(e allocator.Examination, attribute resourceapi.FullyQualifiedName) sets.Set[string] {
	values := sets.New[string]()
	for _, device := range e.Devices {
		if device.Match != allocator.Matches {
			continue
		}
		a := device.Spec.Attributes[resourceapi.QualifiedName(attribute)]
		values.Insert(a.StringValues...).Insert(ptr.Deref(a.StringValue, ""))
		for _, n := range a.IntValues {
			values.Insert(strconv.FormatInt(n, 10))
		}
		if a.IntValue != nil {
			values.Insert(strconv.FormatInt(*a.IntValue, 10))
		}
	}
	return values.Delete("")
}

// isUnlocatedGPU says whether a request selects GPUs, none of which has any location.
func isUnlocatedGPU(e allocator.Examination) bool {
	return valuesOf(e, locations[0]).Len()+valuesOf(e, locations[1]).Len() == 0 && slices.ContainsFunc(e.Devices, func(device allocator.ExaminedDevice) bool {
		return device.Match == allocator.Matches && survey.ModelOf(device).Type != diagnosis.OtherDevice
	})
}
