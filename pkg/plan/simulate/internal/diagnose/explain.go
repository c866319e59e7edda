// Package diagnose says for each node and instance type whether a pod fits, and why not: in sentences, and
// as the values of package diagnosis. It changes no plan.
package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/pack"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// explainer says why pods fit, or do not fit, beside those that a plan has placed.
type explainer struct {
	*pack.Planner
	// withdrawals is nil until a diagnosis needs it.
	withdrawals *withdrawals
}

// Explain explains pending pods, each as if no other were pending.
func Explain(ctx context.Context, c *pack.Cluster, pods []*corev1.Pod) ([]*model.Explanation, error) {
	p := &explainer{Planner: c.Empty}
	if err := c.StartStopwatch(ctx); err != nil {
		return nil, err
	}
	pending := map[types.NamespacedName]*pack.PendingPod{}
	for _, pod := range slices.Backward(c.ToPlace) {
		pending[pod.Name] = pod
	}
	var all []*model.Explanation
	for i, pod := range pods {
		c.Report(model.StageExamining, i, len(pods))
		state := pending[podclaims.NameOf(pod)]
		if state == nil {
			return nil, fmt.Errorf("pod %s is not pending", podclaims.NameOf(pod))
		}
		e, err := p.explain(ctx, state)
		if err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	return all, nil
}

func (p *explainer) explain(ctx context.Context, pod *pack.PendingPod) (_ *model.Explanation, err error) {
	c := p.Cluster
	if err := c.EstimateClass(ctx, pod); err != nil {
		return nil, err
	}
	e := &model.Explanation{
		Namespace: pod.Name.Namespace, Name: pod.Name.Name, Reason: snapshot.Brief(p.Problem(pod.PodInfo)), Nodes: []model.Candidate{}, InstanceTypes: []model.Candidate{}, Warnings: c.Warnings,
	}
	if e.Reason != "" {
		return e, nil
	}
	e.Doubt = c.Doubt(pod.PodInfo)
	for _, condition := range pod.Pod.Status.Conditions {
		if condition.Type == corev1.PodScheduled && condition.Status == corev1.ConditionFalse {
			e.SchedulerMessage = condition.Message
		}
	}
	var nodes, instanceTypes []model.Candidate
	var found *diagnosis.Pod
	err = c.Limited(ctx, pod.PodInfo, func(ctx context.Context) (err error) {
		q := p.Current(pod)
		if nodes, err = p.candidates(ctx, q, p.Nodes...); err != nil {
			return err
		}
		if instanceTypes, err = p.candidates(ctx, q, p.NewNodeClaim(c.Options)); err != nil {
			return err
		}
		found, err = p.diagnose(ctx, q)
		return err
	})
	if err != nil {
		return nil, err
	}
	if e.Reason = cmp.Or(pod.Class.TimedOut, nowhere(slices.Concat(nodes, instanceTypes))); e.Reason == "" {
		e.Nodes, e.InstanceTypes, e.Diagnosis = nodes, instanceTypes, found
		e.Doubt = cmp.Or(e.Doubt, p.overMemory(pod, nodes))
	}
	return e, nil
}

// overMemory is empty unless a quota on GPU memory would refuse the pod on each node on which it fits.
func (p *explainer) overMemory(pod *pack.PendingPod, nodes []model.Candidate) (refusal string) {
	for _, node := range nodes {
		if !node.Fits {
			continue
		}
		refusal = p.Cluster.OverMemory(snapshot.Planned{Pod: pod.PodInfo, Claims: node.Claims})[pod.Name]
		if refusal == "" {
			break
		}
	}
	return refusal
}

// nowhere is the reason where there is nothing to try.
func nowhere(candidates []model.Candidate) string {
	if len(candidates) > 0 {
		return ""
	}
	return "there is no node, and no instance type was given"
}

// candidates says what a pod would get on each target, or why it does not fit.
func (p *explainer) candidates(ctx context.Context, q *pack.CurrentPod, targets ...*pack.Target) ([]model.Candidate, error) {
	all := []model.Candidate{}
	for _, t := range targets {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		p.Cluster.Work++
		why := pack.Refusals{}
		found, err := p.Try(ctx, q, t, why)
		if err != nil {
			return nil, err
		}
		if t.Node == nil {
			all = append(all, p.byInstanceType(t, found, why)...)
			continue
		}
		c := model.Candidate{Kind: model.KindNode, Name: t.Name, Fits: found != nil, Reason: snapshot.Brief(why[nil].Reason), Unknown: why[nil].Unknown}
		if c.Fits {
			c.Claims = snapshot.DescribeClaims(found.Result.Survivors[0].Placements[0].Claims, t.Devices, p.Cluster.NetworkDevices)
		}
		all = append(all, c)
	}
	return all, nil
}

// byInstanceType merges all options of an instance type into one candidate: the first option that
// fits, or the reasons why none does.
func (p *explainer) byInstanceType(t *pack.Target, found *pack.Attempt, why pack.Refusals) []model.Candidate {
	var all []model.Candidate
	index := map[string]int{}
	for _, o := range t.Options {
		if _, seen := index[o.Type.Name]; !seen {
			index[o.Type.Name] = len(all)
			c := model.Candidate{Kind: model.KindInstanceType, Name: o.Type.Name, Price: o.Offering.Price}
			if t.Host != nil {
				c = model.Candidate{Kind: model.KindNodeClaim, Name: t.Name, InstanceType: o.Type.Name}
			}
			all = append(all, c)
		}
		c := &all[index[o.Type.Name]]
		dropped, refused := why[o]
		reason := cmp.Or(snapshot.Brief(dropped.Reason), "it would cost more than was planned for it")
		switch {
		case c.Fits:
		case !refused && found != nil:
			c.Fits, c.Reason, c.Unknown, c.Price = true, "", false, o.Offering.Price
			c.Claims = snapshot.DescribeClaims(pack.PlacementsOn(found.Result, o.Name)[0].Claims, o.Hardware.Devices, p.Cluster.NetworkDevices)
		case !strings.Contains(c.Reason, reason):
			c.Reason, c.Unknown = snapshot.Brief(strings.TrimPrefix(c.Reason+"; or "+reason, "; or ")), c.Unknown || dropped.Unknown
		}
	}
	return all
}
