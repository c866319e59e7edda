package simulate

import (
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/volumes"
)

// kind is a set of pods that are interchangeable, except for their rules on where other pods are.
type kind struct {
	number int
	// problem says why none of them can go anywhere.
	problem string
	// options are those on which one such pod fits alone. parts is the minimum fraction of each option
	// that the pod takes, in the dimension where it takes most.
	options []*option
	parts   map[*option]float64
	// least is one pod's minimum demand on any node, and cost is what that is worth at the lowest price.
	least, cost demand
	// size is the smallest of parts. value is one pod's lowest cost on capacity that is not reserved.
	size, value float64
}

// kindOf finds or makes a pod's kind.
func (s *shared) kindOf(pod *podState) *kind {
	alike := struct {
		Namespace, Problem string
		Requests           corev1.ResourceList
		Claims             []any
		Selectors          []*corev1.NodeSelector
		Tolerations        []corev1.Toleration
		Volumes            []volumes.Attachment
		Ports              []corev1.ContainerPort
	}{pod.name.Namespace, pod.problem, pod.load.requests, nil, pod.selectors, pod.pod.Spec.Tolerations, pod.load.volumes, pod.load.ports}
	for _, claim := range pod.claims {
		if claim.Status.Allocation != nil || s.book.isShared(claim) {
			alike.Claims = append(alike.Claims, claim.Name)
		} else {
			alike.Claims = append(alike.Claims, claim.Spec)
		}
	}
	if pod.extendedClaim != nil {
		alike.Claims = append(alike.Claims, pod.extendedClaim.Spec)
	}
	key, err := json.Marshal(alike)
	if err != nil {
		key = []byte(pod.name.String()) // Then it is like no other.
	}
	if s.kinds[string(key)] == nil {
		s.kinds[string(key)] = &kind{number: len(s.kinds)}
	}
	return s.kinds[string(key)]
}

// weigh fills in the kinds of the pending pods.
func (s *shared) weigh(ctx context.Context) error {
	for _, pod := range s.pending {
		if err := s.weighKind(ctx, pod); err != nil {
			return err
		}
	}
	return nil
}

func (s *shared) weighKind(ctx context.Context, pod *podState) (err error) {
	k, p := pod.kind, s.empty
	if k.parts != nil || pod.problem != "" {
		return nil
	}
	k.parts = map[*option]float64{}
	if k.problem, err = p.selectorFailure(ctx, pod); err != nil {
		return err
	}
	found, err := p.tryOptions(ctx, &question{podState: pod}, p.newNodeClaim(nil), s.options, nil)
	if found == nil {
		return err
	}
	k.options, k.size, k.value = found.options, 1, unknownPrice
	claims, requests := pod.claimsOn(nil, s.book)
	devices := map[*hardware]demand{}
	for _, o := range k.options {
		if devices[o.hardware] == nil {
			devices[o.hardware] = s.weigher.ofClaims(ctx, claims, o.hardware)
		}
		d := ofResources(requests, o.room)
		d.add(devices[o.hardware], 1)
		k.add(o, d)
	}
	if k.value == unknownPrice {
		k.value = 0
	}
	return nil
}

// add records a pod's demand on an option.
func (k *kind) add(o *option, d demand) {
	part := 0.0
	for _, of := range d {
		part = max(part, of)
	}
	k.parts[o] = part
	if o.offering.Unavailable {
		return
	}
	k.least, k.size = least(k.least, d), min(k.size, part)
	if price := o.price(); price != unknownPrice {
		cost := demand{}
		cost.add(d, price)
		k.cost = least(k.cost, cost)
		if o.offering.Count == nil {
			k.value = min(k.value, price*part)
		}
	}
}

// selectorFailure looks for a node on which a selector of the pod's claims fails. kube-scheduler
// then gives up on the pod for all nodes, so a new one would not help.
func (p *planner) selectorFailure(ctx context.Context, pod *podState) (string, error) {
	q := p.question(pod)
	for _, t := range p.nodes {
		why := refusals{}
		if _, err := p.try(ctx, q, t, why); err != nil {
			return "", err
		}
		if failed := why[nil].Expression; failed != "" && t.starting == nil {
			return fmt.Sprintf("the selector `%s` fails on a device of node %s, and kube-scheduler then tries no other node: "+
				"guard what a device may lack with has(), or write .?name.orValue(...)", failed, t.name), nil
		}
	}
	return "", nil
}
