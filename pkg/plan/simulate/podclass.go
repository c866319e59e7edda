package simulate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/volumes"
)

// podClass is a set of pods that are interchangeable, except for their rules on where other pods are.
type podClass struct {
	number int
	family *podFamily
	// pods counts them.
	pods int
	// problem says why none of them can go anywhere, and timedOut why they were given up after they had
	// spent their time.
	problem, timedOut string
	spent             time.Duration
	estimated         bool
	// options are those on which one such pod fits alone. fractions has, by the index of each option, the
	// minimum fraction that the pod takes in the dimension where it takes most; it is empty if there is none.
	options   []*launchOption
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
	inAnyCloud    []*launchOption
}

// podFamily is the classes that differ only in their namespaces, their volumes and their requests for CPU,
// memory and the like.
type podFamily struct {
	number, classes int
	// devices is the demand of the claims on each hardware.
	devices map[*hardware]demand.Demand
	// options are those that suit it, by the set of options that are large enough for a class.
	options map[string][]*launchOption
}

// classOf finds or makes a pod's class.
func (c *cluster) classOf(pod *podState) *podClass {
	family := c.familyOf(pod)
	key := keyOf(pod, struct {
		Family             int
		Namespace, Problem string
		Requests           corev1.ResourceList
		Volumes            []volumes.Attachment
	}{family.number, pod.name.Namespace, pod.problem, pod.load.Requests, pod.load.Volumes})
	if c.classes[key] == nil {
		c.classes[key] = &podClass{number: len(c.classes), family: family}
		family.classes++
	}
	c.classes[key].pods++
	return c.classes[key]
}

func (c *cluster) familyOf(pod *podState) *podFamily {
	type claim struct {
		// Name is set for a claim that has devices or other users, and Spec for any other.
		Name string
		Spec *resourceapi.ResourceClaimSpec
	}
	alike := struct {
		Claims      []claim
		Extended    corev1.ResourceList
		Selectors   []*corev1.NodeSelector
		Tolerations []corev1.Toleration
		Ports       []corev1.ContainerPort
	}{nil, extendedRequests(pod), pod.selectors, pod.pod.Spec.Tolerations, pod.load.Ports}
	for _, own := range pod.claims {
		if own.Status.Allocation != nil || c.claims.Users(own) > 1 {
			alike.Claims = append(alike.Claims, claim{Name: podclaims.NameOf(own).String()})
		} else {
			alike.Claims = append(alike.Claims, claim{Spec: &own.Spec})
		}
	}
	if pod.extendedClaim != nil {
		alike.Claims = append(alike.Claims, claim{Spec: &pod.extendedClaim.Spec})
	}
	key := keyOf(pod, alike)
	if c.families[key] == nil {
		c.families[key] = &podFamily{number: len(c.families), devices: map[*hardware]demand.Demand{}, options: map[string][]*launchOption{}}
	}
	return c.families[key]
}

// extendedRequests are a pod's requests for the resources that DeviceClasses serve.
func extendedRequests(pod *podState) corev1.ResourceList {
	requests := corev1.ResourceList{}
	for _, name := range pod.extended {
		requests[name] = pod.load.Requests[name]
	}
	return requests
}

// digest stands for some of a pod's properties.
type digest [sha256.Size]byte

func keyOf[T any](pod *podState, properties T) digest {
	text, err := json.Marshal(properties)
	if err != nil {
		text = []byte(pod.name.String()) // Then it is like no other.
	}
	return sha256.Sum256(text)
}

// estimateClasses fills in the classes of the pending pods. Those with short selectors come first, so
// that they are done when costly ones use up the time of their namespace.
func (c *cluster) estimateClasses(ctx context.Context) error {
	if err := c.startStopwatch(ctx); err != nil {
		return err
	}
	var firsts []*podState
	length := map[*podClass]int{}
	for _, pod := range c.pending {
		if _, seen := length[pod.class]; !seen {
			firsts, length[pod.class] = append(firsts, pod), selectorLength(pod)
		}
	}
	slices.SortStableFunc(firsts, func(a, b *podState) int { return cmp.Compare(length[a.class], length[b.class]) })
	done := 0
	for _, pod := range firsts {
		c.report(StageExamining, done, len(c.pending))
		if err := c.estimateClass(ctx, pod); err != nil {
			return err
		}
		done += pod.class.pods
	}
	clear(c.stopwatch.namespaces)
	return nil
}

func selectorLength(pod *podState) (length int) {
	for _, claim := range pod.claims {
		for _, r := range alternativesOf(claim) {
			for _, selector := range r.Selectors {
				length += selector.Size()
			}
		}
	}
	return length
}

func (c *cluster) estimateClass(ctx context.Context, pod *podState) error {
	if pod.class.estimated || pod.problem != "" {
		return nil
	}
	pod.class.estimated = true
	return c.limited(ctx, pod, func(ctx context.Context) error { return c.estimate(ctx, pod) })
}

func (c *cluster) estimate(ctx context.Context, pod *podState) (err error) {
	k, p := pod.class, c.empty
	if k.problem, err = p.selectorFailure(ctx, pod); err != nil {
		return err
	}
	options, err := c.optionsFor(ctx, pod)
	if len(options) == 0 {
		return err
	}
	_, k.requests = pod.claimsOn(nil, c.claims)
	k.fractions = slices.Repeat([]float64{doesNotFit}, len(c.options))
	k.setOptions(options)
	return nil
}

// optionsFor returns the options on which a pod fits alone, and notes its family's demand on them.
func (c *cluster) optionsFor(ctx context.Context, pod *podState) ([]*launchOption, error) {
	family, t := pod.class.family, c.empty.newNodeClaim(nil)
	claims, requests := pod.claimsOn(nil, c.claims)
	needs := noderesources.NeedsOf(requests, nil)
	// What tells the classes of a family apart only decides which options are large enough.
	var large []*launchOption
	key := make([]byte, (len(c.options)+7)/8)
	for _, o := range c.options {
		if needs.Lacking(o.room, unlimited) == nil && o.daemonRefusal(pod, t) == "" {
			large = append(large, o)
			key[o.index/8] |= 1 << (o.index % 8)
		}
	}
	if known, is := family.options[string(key)]; is {
		return known, nil
	}
	found, err := c.empty.tryOptions(ctx, &currentPod{podState: pod}, t, large, nil)
	if err != nil {
		return nil, err
	}
	var options []*launchOption
	if found != nil {
		options = found.options
	}
	for _, o := range options {
		if family.devices[o.hardware] != nil {
			continue
		}
		d := c.estimator.OfClaims(ctx, claims, o.hardware.devices)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		family.devices[o.hardware] = d
	}
	family.options[string(key)] = options
	return options, nil
}
