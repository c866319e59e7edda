package simulate

import (
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
	"apportion.dev/apportion/pkg/plan/simulate/internal/volumes"
)

// podClass is a set of pods that are interchangeable, except for their rules on where other pods are.
type podClass struct {
	number int
	// problem says why none of them can go anywhere.
	problem string
	// options are those on which one such pod fits alone. fractions has the minimum fraction of each option
	// that the pod takes, in the dimension where it takes most.
	options   []*launchOption
	fractions map[*launchOption]float64
	// minDemand is one pod's minimum demand on any node, and cost is what that is worth at the lowest price.
	minDemand, cost demand.Demand
	// size is the smallest of fractions. value is one pod's lowest cost on capacity that is not reserved.
	size, value float64
	// requests and devices are what demandOn needs: one pod's requests, and the demand of its claims.
	requests corev1.ResourceList
	devices  map[*hardware]demand.Demand
	// cloud, unless empty, and fitsUsualType exclude some of the options that a pod fits on (clouds.go).
	// inAnyCloud are the options before a cloud is chosen.
	cloud         string
	fitsUsualType bool
	inAnyCloud    []*launchOption
}

// classOf finds or makes a pod's class.
func (c *cluster) classOf(pod *podState) *podClass {
	alike := struct {
		Namespace, Problem string
		Requests           corev1.ResourceList
		Claims             []any
		Selectors          []*corev1.NodeSelector
		Tolerations        []corev1.Toleration
		Volumes            []volumes.Attachment
		Ports              []corev1.ContainerPort
	}{pod.name.Namespace, pod.problem, pod.load.Requests, nil, pod.selectors, pod.pod.Spec.Tolerations, pod.load.Volumes, pod.load.Ports}
	for _, claim := range pod.claims {
		if claim.Status.Allocation != nil || c.claims.Users(claim) > 1 {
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
	if c.classes[string(key)] == nil {
		c.classes[string(key)] = &podClass{number: len(c.classes)}
	}
	return c.classes[string(key)]
}

// estimateClasses fills in the classes of the pending pods.
func (c *cluster) estimateClasses(ctx context.Context) error {
	for _, pod := range c.pending {
		if err := c.estimateClass(ctx, pod); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) estimateClass(ctx context.Context, pod *podState) (err error) {
	k, p := pod.class, c.empty
	if k.fractions != nil || pod.problem != "" {
		return nil
	}
	k.fractions = map[*launchOption]float64{}
	if k.problem, err = p.selectorFailure(ctx, pod); err != nil {
		return err
	}
	found, err := p.tryOptions(ctx, &currentPod{podState: pod}, p.newNodeClaim(nil), c.options, nil)
	if found == nil {
		return err
	}
	claims, requests := pod.claimsOn(nil, c.claims)
	k.requests, k.devices = requests, map[*hardware]demand.Demand{}
	for _, o := range found.options {
		if k.devices[o.hardware] == nil {
			k.devices[o.hardware] = c.estimator.OfClaims(ctx, claims, o.hardware.devices)
		}
	}
	k.setOptions(found.options)
	return nil
}

// add records a pod's demand on an option.
func (k *podClass) add(o *launchOption, d demand.Demand) {
	part := 0.0
	for _, of := range d {
		part = max(part, of)
	}
	k.fractions[o] = part
	if o.offering.Unavailable {
		return
	}
	k.minDemand, k.size = demand.Min(k.minDemand, d), min(k.size, part)
	if price := o.price(); price != unknownPrice {
		cost := demand.Demand{}
		cost.Add(d, price)
		k.cost = demand.Min(k.cost, cost)
		if o.offering.Count == nil {
			k.value = min(k.value, price*part)
		}
	}
}

// selectorFailure looks for a node on which a selector of the pod's claims fails. kube-scheduler
// then gives up on the pod for all nodes, so a new one would not help.
func (p *planner) selectorFailure(ctx context.Context, pod *podState) (string, error) {
	q := p.current(pod)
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
