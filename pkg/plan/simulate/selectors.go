package simulate

import (
	"context"
	"fmt"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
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

func (p *planner) selectorCheckOf(pod *podState) *selectorCheck {
	check, key := &selectorCheck{}, []byte(nil)
	claims, _ := pod.claimsOn(nil, p.cluster.claims)
	for _, claim := range claims {
		if !p.isOpen(claim) {
			continue
		}
		for _, r := range alternativesOf(claim) {
			check.claims = append(check.claims, claimFor(r.DeviceClassName, r.Selectors))
			key = fmt.Appendf(key, "%q%v", r.DeviceClassName, len(r.Selectors))
			for _, selector := range r.Selectors {
				key = fmt.Appendf(key, "%q", selector.CEL)
			}
		}
	}
	if known := p.cluster.selectorChecks[string(key)]; known != nil {
		return known
	}
	p.cluster.selectorChecks[string(key)] = check
	return check
}

// selectorFailure looks for a node on which a selector of the pod's claims fails. kube-scheduler
// then gives up on the pod for all nodes, so a new one would not help.
func (p *planner) selectorFailure(ctx context.Context, pod *podState) (string, error) {
	q, check, nodes := p.current(pod), p.selectorCheckOf(pod), p.nodeIndex()
	check.users++
	var scan sieve.Scan
	scan.Skip(&check.harmless)
	p.skipByLabels(&scan, q, nodes)
	for i := range scan.Below(len(nodes.targets)) {
		t := nodes.targets[i]
		// For a single class it is cheaper to see that the node is out of the question.
		if _, requests := q.claimsOn(t.node.Status.Allocatable, p.cluster.claims); check.users == 1 && t.refusal(pod, requests) != "" {
			continue
		}
		if err := p.readDevices(ctx, t); err != nil {
			return "", err
		}
		p.cluster.work++
		fails, err := p.alloc.SelectorFails(ctx, t.node, check.claims)
		if err != nil {
			return "", err
		}
		if !fails || t.starting != nil {
			check.harmless.Add(i)
			continue
		}
		why := refusals{}
		if _, err := p.try(ctx, q, t, why); err != nil {
			return "", err
		}
		if failed := why[nil].Expression; failed != "" {
			return fmt.Sprintf("the selector `%s` fails on a device of node %s, and kube-scheduler then tries no other node: "+
				"guard what a device may lack with has(), or write .?name.orValue(...)", failed, t.name), nil
		}
	}
	return "", nil
}
