package snapshot

import (
	"cmp"
	"context"
	"fmt"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
	"apportion.dev/apportion/pkg/protocol/drivername"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// selectorCheck is what is known of some device selectors, for all classes that have them.
type selectorCheck struct {
	// claims have nothing but the selectors.
	claims []*resourceapi.ResourceClaim
	// harmless are the nodes on whose devices none of them fails.
	harmless sieve.Set
	users    int
}

// claimFor returns a claim for one device.
func claimFor(class string, selectors []resourceapi.DeviceSelector) *resourceapi.ResourceClaim {
	claim := &resourceapi.ResourceClaim{}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Name: "device", Exactly: &resourceapi.ExactDeviceRequest{
		DeviceClassName: class, Selectors: selectors, AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: 1,
	}}}
	return claim
}

func (p *State) selectorCheckOf(pod *PodInfo) *selectorCheck {
	check, key := &selectorCheck{}, []byte(nil)
	claims, _ := pod.ClaimsOn(nil, p.Snapshot.Claims)
	for _, claim := range claims {
		if !p.IsOpen(claim) {
			continue
		}
		for _, r := range AlternativesOf(claim) {
			check.claims = append(check.claims, claimFor(r.DeviceClassName, r.Selectors))
			key = fmt.Appendf(key, "%q%v", r.DeviceClassName, len(r.Selectors))
			for _, selector := range r.Selectors {
				key = fmt.Appendf(key, "%q", selector.CEL)
			}
		}
	}
	if known := p.Snapshot.selectorChecks[string(key)]; known != nil {
		return known
	}
	p.Snapshot.selectorChecks[string(key)] = check
	return check
}

// SelectorFailure looks for a node on which a selector of the pod's claims fails. kube-scheduler
// then gives up on the pod for all nodes, so a new one would not help.
func (p *State) SelectorFailure(ctx context.Context, pod *PodInfo) (string, error) {
	s, check := p.Snapshot, p.selectorCheckOf(pod)
	others := p.Topology.Filter(pod.Topology, nil)
	check.users++
	var scan sieve.Scan
	scan.Skip(&check.harmless)
	s.labels.SkipOthers(&scan, p.RequiredValues(pod)...)
	for i := range scan.Below(len(s.Nodes)) {
		t := s.Nodes[i]
		// For a single class it is cheaper to see that the node is out of the question.
		if _, requests := pod.ClaimsOn(t.Node.Status.Allocatable, s.Claims); check.users == 1 && !NewFilter(pod, requests, t.Load).Allows(t.Site()) {
			continue
		}
		if err := p.WarmUp(ctx, t); err != nil {
			return "", err
		}
		s.Work++
		fails, err := p.Alloc.SelectorFails(ctx, t.Node, check.claims)
		if err != nil {
			return "", err
		}
		if !fails || t.Starting != nil {
			check.harmless.Add(i)
			continue
		}
		outcome, err := p.TryNode(ctx, pod, others, t, WithReasons)
		if err != nil {
			return "", err
		}
		if failed := outcome.Dropped.Expression; failed != "" {
			return fmt.Sprintf("the selector `%s` fails on a device of node %s, and kube-scheduler then tries no other node: %s", failed, t.Name, pod.selectorRemedy(failed)), nil
		}
	}
	return "", nil
}

func (p *PodInfo) selectorRemedy(failed string) string {
	for _, claim := range p.Claims {
		for _, request := range claim.Spec.Devices.Requests {
			for _, choice := range gpurequest.Choices(request) {
				if remedy := drivername.SelectorRemedy(choice.DeviceClassName, failed); remedy != "" {
					return remedy
				}
			}
		}
	}
	return cmp.Or(deviceset.AttributeRemedy(failed), "use has() to test for attributes that a device may lack, or write .?name.orValue(...)")
}
