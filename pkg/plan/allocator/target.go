package allocator

import (
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator/internal/cells"
	"apportion.dev/apportion/pkg/plan/allocator/internal/solver"
)

// target is what was committed for one target.
type target struct {
	id string
	// node is the node if there is one.
	node *corev1.Node
	// alternatives are what the target may still become, in the order of its instance
	// types. They exclude each other.
	alternatives []*alternative
	// byType are the alternatives, sorted by the numbers of their instance types, and boxes the
	// labels that they have.
	byType []*alternative
	boxes  []*cells.Selector
	// claims are the claims placed on the target, in commit order.
	claims []types.NamespacedName
	// selectors are all selectors that its labels were required to match.
	selectors []*cells.Selector
	// shared is what it may take of devices that other targets reach, whichever of the
	// alternatives it becomes; nil if nothing.
	shared *solver.Usage
	// others is what the cluster's claims hold and other targets may take. It is nil if shared is
	// nil; the allocator's usage applies then.
	others func() *solver.Usage
}

// ofType returns the alternatives of one instance type.
func (t *target) ofType(of *instanceType) []*alternative {
	start, _ := slices.BinarySearchFunc(t.byType, of.number, func(a *alternative, number int) int { return a.instanceType.number - number })
	end := start
	for end < len(t.byType) && t.byType[end].instanceType.number == of.number {
		end++
	}
	return t.byType[start:end]
}

// ofName is ofType for a caller's name.
func (t *target) ofName(instanceType string) []*alternative {
	for _, of := range t.alternatives {
		if of.instanceType.name == instanceType {
			return t.ofType(of.instanceType)
		}
	}
	return nil
}

// alternative is an instance type, or the node, with certain labels. It is immutable, and targets
// may share it.
type alternative struct {
	instanceType *instanceType
	// box describes the labels, nil for any that the target may have; requirements are the same
	// labels as reported to the caller.
	box          *cells.Selector
	requirements []corev1.NodeSelectorRequirement
	taken        *taken
}

// taken is what the claims of a target got on alternatives with the same templates, one
// link for each commit. Its positions are those of the group: alternatives with the same
// group differ only in the names of template devices. It does not know the names of the claims,
// so targets may share it.
type taken struct {
	before *taken
	group  *group
	reach  *reach
	// devices are those of each claim of the commit.
	devices [][]DeviceAllocation

	once    sync.Once
	choices [][]solver.Choice
	all     *solver.Usage
}

// at identifies the state after the commit, by positions.
func (t *taken) at() *group {
	if t == nil {
		return nil
	}
	return t.group
}

func (t *taken) translate() {
	t.once.Do(func() {
		t.choices = solver.Translate(t.group.solution.Choices, t.group.reach.pools, t.reach.pools)
		t.all = t.before.usage().With(slices.Concat(t.choices...))
	})
}

// usage is all that was taken, nothing for nil.
func (t *taken) usage() *solver.Usage {
	if t == nil {
		return nothing
	}
	t.translate()
	return t.all
}

// nothing is the usage without devices.
var nothing *solver.Usage

// count is how many claims all commits have.
func (t *taken) count() (claims int) {
	for ; t != nil; t = t.before {
		claims += len(t.devices)
	}
	return claims
}

// choicesOf are the devices of one claim, by its position in the target's claims.
func (t *taken) choicesOf(claim int) []solver.Choice {
	for first := t.count(); t != nil; t = t.before {
		first -= len(t.devices)
		if claim >= first {
			t.translate()
			return t.choices[claim-first]
		}
	}
	return nil
}

// allDevices returns the devices of each claim of all commits.
func (t *taken) allDevices() [][]DeviceAllocation {
	first := t.count()
	all := make([][]DeviceAllocation, first)
	for ; t != nil; t = t.before {
		first -= len(t.devices)
		copy(all[first:], t.devices)
	}
	return all
}

// sharedUsage is what was taken of the cluster's devices that other targets reach, nil if
// nothing.
func (t *taken) sharedUsage(local map[poolKey]string) *solver.Usage {
	var choices []solver.Choice
	for ; t != nil; t = t.before {
		for _, choice := range slices.Concat(t.group.solution.Choices...) {
			id := choice.Device.ID
			if !choice.Device.Template && !choice.AdminAccess && local[poolKey{driver: id.Driver.String(), pool: id.Pool.String()}] == "" {
				choices = append(choices, choice)
			}
		}
	}
	if len(choices) == 0 {
		return nil
	}
	return nothing.With(choices)
}
