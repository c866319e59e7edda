package pack

import (
	"cmp"
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// PendingPod is a pod that a plan has to place.
type PendingPod struct {
	*snapshot.PodInfo
	class *podClass
	// noNewNode keeps it on the nodes that exist.
	noNewNode bool
}

// podClass is a class of pods with what is known of the new nodes that suit it.
type podClass struct {
	*snapshot.Class
	family    *podFamily
	estimated bool
	// options are those on which one such pod fits alone. fractions has, by the index of each option, the
	// minimum fraction that the pod takes in the dimension where it takes most; it is empty if there is none.
	options   []*newnodes.Option
	fractions []float64
	// minDemand is one pod's minimum demand on any node, and cost is what that is worth at the lowest price.
	minDemand, cost demand.Demand
	// size is the smallest of fractions. value is one pod's lowest cost on capacity that is not reserved.
	size, value float64
	// need is nil until a search asks for it.
	need *need
	// requests are one pod's on a new node.
	requests corev1.ResourceList
	// cloud, unless empty, and fitsUsualType exclude some of the options that a pod fits on (clouds.go).
	// inAnyCloud are the options before a cloud is chosen.
	cloud         string
	fitsUsualType bool
	inAnyCloud    []*newnodes.Option
}

// podFamily is the same for a family of classes.
type podFamily struct {
	*snapshot.Family
	// devices is the demand of the claims on each hardware.
	devices map[*snapshot.Hardware]demand.Demand
	// options are those that suit it, by the set of options that are large enough for a class.
	options map[string][]*newnodes.Option
}

// pendingPod gives a pod what is known of its class.
func (c *Cluster) pendingPod(pod *snapshot.PodInfo) *PendingPod {
	class, family := pod.Class, pod.Class.Family
	if c.families[family] == nil {
		c.families[family] = &podFamily{Family: family, devices: map[*snapshot.Hardware]demand.Demand{}, options: map[string][]*newnodes.Option{}}
	}
	if c.classes[class] == nil {
		c.classes[class] = &podClass{Class: class, family: c.families[family]}
	}
	return &PendingPod{PodInfo: pod, class: c.classes[class]}
}

// estimateClasses fills in the classes of the pending pods. Those with short selectors come first, so
// that they are done when costly ones use up the time of their namespace.
func (c *Cluster) estimateClasses(ctx context.Context) error {
	if err := c.StartStopwatch(ctx); err != nil {
		return err
	}
	var firsts []*PendingPod
	length := map[*podClass]int{}
	for _, pod := range c.ToPlace {
		if _, seen := length[pod.class]; !seen {
			firsts, length[pod.class] = append(firsts, pod), selectorLength(pod)
		}
	}
	slices.SortStableFunc(firsts, func(a, b *PendingPod) int { return cmp.Compare(length[a.class], length[b.class]) })
	done := 0
	for _, pod := range firsts {
		c.Report(model.StageExamining, done, len(c.ToPlace))
		if err := c.EstimateClass(ctx, pod); err != nil {
			return err
		}
		done += pod.class.Pods
	}
	c.ResetNamespaces()
	return nil
}

func selectorLength(pod *PendingPod) (length int) {
	for _, claim := range pod.Claims {
		for _, r := range snapshot.AlternativesOf(claim) {
			for _, selector := range r.Selectors {
				length += selector.Size()
			}
		}
	}
	return length
}

func (c *Cluster) EstimateClass(ctx context.Context, pod *PendingPod) error {
	if pod.class.estimated || pod.Problem != "" {
		return nil
	}
	pod.class.estimated = true
	return c.Limited(ctx, pod.PodInfo, func(ctx context.Context) error { return c.estimate(ctx, pod) })
}

func (c *Cluster) estimate(ctx context.Context, pod *PendingPod) (err error) {
	k, p := pod.class, c.Empty
	if k.Problem, err = p.SelectorFailure(ctx, pod.PodInfo); err != nil {
		return err
	}
	options, err := c.optionsFor(ctx, pod)
	if len(options) == 0 {
		return err
	}
	_, k.requests = pod.ClaimsOn(nil, c.Claims)
	k.fractions = slices.Repeat([]float64{doesNotFit}, len(c.Options))
	k.setOptions(options)
	return nil
}

// optionsFor returns the options on which a pod fits alone, and notes its family's demand on them.
func (c *Cluster) optionsFor(ctx context.Context, pod *PendingPod) ([]*newnodes.Option, error) {
	family, t := pod.class.family, c.Empty.NewNodeClaim(nil)
	claims, requests := pod.ClaimsOn(nil, c.Claims)
	filter := snapshot.NewFilter(pod.PodInfo, requests, noderesources.Load{})
	// What tells the classes of a family apart only decides which options are large enough.
	var large []*newnodes.Option
	key := make([]byte, (len(c.Options)+7)/8)
	for _, o := range c.Options {
		if filter.HasRoom(&o.Site) {
			large = append(large, o)
			key[o.Index/8] |= 1 << (o.Index % 8)
		}
	}
	if known, is := family.options[string(key)]; is {
		return known, nil
	}
	found, err := c.Empty.tryOptions(ctx, &CurrentPod{PendingPod: pod}, t, large, nil)
	if err != nil {
		return nil, err
	}
	var options []*newnodes.Option
	if found != nil {
		options = found.options
	}
	for _, o := range options {
		if family.devices[o.Hardware] != nil {
			continue
		}
		d := c.estimator.OfClaims(ctx, claims, o.Hardware.Devices)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		family.devices[o.Hardware] = d
	}
	family.options[string(key)] = options
	return options, nil
}
