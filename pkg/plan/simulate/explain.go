package simulate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
)

// Explanation says where one pod fits, where it does not, and why.
type Explanation struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Reason is set where the pod cannot go anywhere, whatever the candidate.
	Reason string `json:"reason,omitempty"`
	// Nodes and InstanceTypes are all candidates: nodes by name, instance types with the
	// cheapest first.
	Nodes         []Candidate `json:"nodes"`
	InstanceTypes []Candidate `json:"instanceTypes"`
	Warnings      []string    `json:"warnings,omitempty"`
	// Diagnosis is for package why, if [Options.Diagnose] is set and Reason is not.
	Diagnosis *diagnosis.Pod `json:"-"`
}

// Fits says whether there is a place for the pod.
func (e *Explanation) Fits() bool {
	fits := func(c Candidate) bool { return c.Fits }
	return slices.ContainsFunc(e.Nodes, fits) || slices.ContainsFunc(e.InstanceTypes, fits)
}

// Explain checks every node and every instance type for pending pods of the input, treating each
// pod as if no other were pending.
func Explain(ctx context.Context, in *Input, options Options, pods ...*corev1.Pod) ([]*Explanation, error) {
	c, err := newCluster(ctx, in, options)
	if err != nil {
		return nil, err
	}
	if err := c.startStopwatch(ctx); err != nil {
		return nil, err
	}
	pending := map[types.NamespacedName]*podState{}
	for _, pod := range slices.Backward(c.pending) {
		pending[pod.name] = pod
	}
	var all []*Explanation
	for i, pod := range pods {
		c.report(StageExamining, i, len(pods))
		state := pending[podclaims.NameOf(pod)]
		if state == nil {
			return nil, fmt.Errorf("pod %s is not pending", podclaims.NameOf(pod))
		}
		e, err := c.explain(ctx, state)
		if err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	return all, nil
}

func (c *cluster) explain(ctx context.Context, pod *podState) (_ *Explanation, err error) {
	if err := c.estimateClass(ctx, pod); err != nil {
		return nil, err
	}
	p := c.empty
	e := &Explanation{
		Namespace: pod.name.Namespace, Name: pod.name.Name, Reason: brief(p.problem(pod)), Nodes: []Candidate{}, InstanceTypes: []Candidate{}, Warnings: c.warnings,
	}
	if e.Reason != "" {
		return e, nil
	}
	var nodes, instanceTypes []Candidate
	var found *diagnosis.Pod
	err = c.limited(ctx, pod, func(ctx context.Context) (err error) {
		q := p.current(pod)
		if nodes, err = p.candidates(ctx, q, p.nodes...); err != nil {
			return err
		}
		if instanceTypes, err = p.candidates(ctx, q, p.newNodeClaim(c.options)); err != nil {
			return err
		}
		found, err = p.diagnose(ctx, q)
		return err
	})
	if err != nil {
		return nil, err
	}
	if e.Reason = cmp.Or(pod.class.timedOut, nowhere(slices.Concat(nodes, instanceTypes))); e.Reason == "" {
		e.Nodes, e.InstanceTypes, e.Diagnosis = nodes, instanceTypes, found
	}
	return e, nil
}

// nowhere is the reason where there is nothing to try.
func nowhere(candidates []Candidate) string {
	if len(candidates) > 0 {
		return ""
	}
	return "there is no node, and no instance type was given"
}

// candidates says what a pod would get on each target, or why it does not fit.
func (p *planner) candidates(ctx context.Context, q *currentPod, targets ...*target) ([]Candidate, error) {
	all := []Candidate{}
	for _, t := range targets {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		p.cluster.work++
		why := refusals{}
		found, err := p.try(ctx, q, t, why)
		if err != nil {
			return nil, err
		}
		if t.node == nil {
			all = append(all, p.byInstanceType(t, found, why)...)
			continue
		}
		c := Candidate{Kind: KindNode, Name: t.name, Fits: found != nil, Reason: brief(why[nil].Reason), Unknown: why[nil].Unknown}
		if c.Fits {
			c.Claims = describeClaims(found.result.Survivors[0].Placements[0].Claims, t.devices, p.cluster.networkDevices)
		}
		all = append(all, c)
	}
	return all, nil
}

// byInstanceType merges all options of an instance type into one candidate: the first option that
// fits, or the reasons why none does.
func (p *planner) byInstanceType(t *target, found *attempt, why refusals) []Candidate {
	var all []Candidate
	index := map[string]int{}
	for _, o := range t.options {
		if _, seen := index[o.instanceType.Name]; !seen {
			index[o.instanceType.Name] = len(all)
			c := Candidate{Kind: KindInstanceType, Name: o.instanceType.Name, Price: o.offering.Price}
			if t.host != nil {
				c = Candidate{Kind: KindNodeClaim, Name: t.name, InstanceType: o.instanceType.Name}
			}
			all = append(all, c)
		}
		c := &all[index[o.instanceType.Name]]
		dropped, refused := why[o]
		reason := cmp.Or(brief(dropped.Reason), "it would cost more than was planned for it")
		switch {
		case c.Fits:
		case !refused && found != nil:
			c.Fits, c.Reason, c.Unknown, c.Price = true, "", false, o.offering.Price
			c.Claims = describeClaims(placementsOn(found.result, o.Name)[0].Claims, o.hardware.devices, p.cluster.networkDevices)
		case !strings.Contains(c.Reason, reason):
			c.Reason, c.Unknown = brief(strings.TrimPrefix(c.Reason+"; or "+reason, "; or ")), c.Unknown || dropped.Unknown
		}
	}
	return all
}
