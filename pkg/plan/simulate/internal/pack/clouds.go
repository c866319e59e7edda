package pack

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/util/display"
)

// A pod does not get every instance type that it fits on. New nodes are in the cluster's cloud, or
// else in one cloud as far as pods allow, and a type that is a last resort is left to the pods that
// fit no other.

// exclusion says why pods of a class do not get an option on which they fit, empty if they may.
func (k *podClass) exclusion(o *newnodes.Option) string {
	switch it := o.Type; {
	case it.LastResort && k.fitsUsualType:
		return "it is a last resort, and the pod fits other instance types"
	case it.Cloud != "" && k.cloud != "" && it.Cloud != k.cloud:
		return "the plan stays in cloud " + k.cloud
	}
	return ""
}

// MustFollow says whether a pod may need the node of another, whatever its instance type.
func (c *Cluster) MustFollow(pod *PendingPod) bool {
	return pod.Topology.Attracted() || c.sharesClaim(pod)
}

// sharesClaim says whether other pods name one of the pod's claims.
func (c *Cluster) sharesClaim(pod *PendingPod) bool {
	for _, claim := range pod.Claims {
		if c.Claims.Users(claim) > 1 {
			return true
		}
	}
	return false
}

// classCount is a class with the number of its pending pods.
type classCount struct {
	*podClass
	// first is one of the pods.
	first *PendingPod
	pods  int
}

// countClasses returns the classes of the pending pods that may have a place, in the order of their
// first pods.
func (c *Cluster) countClasses() (all []classCount) {
	index := map[*podClass]int{}
	for _, pod := range c.ToPlace {
		if pod.Problem != "" || pod.class.TimedOut != "" || pod.noNewNode {
			continue
		}
		if _, known := index[pod.class]; !known {
			index[pod.class], all = len(all), append(all, classCount{podClass: pod.class, first: pod})
		}
		all[index[pod.class]].pods++
	}
	return all
}

// excludeTypes takes the types of foreign clouds from each class, and last resorts if others are left.
func excludeTypes(classes []classCount) {
	for _, k := range classes {
		k.fitsUsualType = slices.ContainsFunc(k.options, func(o *newnodes.Option) bool { return !o.Type.LastResort && o.Foreign == "" })
		k.narrowTo(k.options, func(o *newnodes.Option) bool { return o.Foreign == "" && k.exclusion(o) == "" })
		k.inAnyCloud = k.options
	}
}

// narrowTo gives a class the good ones among some options, and measures it again on those.
func (k *podClass) narrowTo(options []*newnodes.Option, good func(*newnodes.Option) bool) {
	bad := func(o *newnodes.Option) bool { return !good(o) }
	if slices.ContainsFunc(options, bad) {
		options = slices.DeleteFunc(slices.Clone(options), bad)
	}
	if !slices.Equal(options, k.options) {
		k.setOptions(options)
	}
}

// cloudRank estimates how well one cloud suits the pending pods.
type cloudRank struct {
	cloud string
	// unserved are the pods that it has no node for, and unpriced those without a known price.
	unserved, unpriced int
	// price is what the others cost on full nodes. position sums up where each pod's first option is in
	// the order of preference.
	price    float64
	position int
}

// rankClouds returns the clouds that pods can use, the most suitable first.
func rankClouds(classes []classCount) []cloudRank {
	clouds := map[string]bool{}
	for _, k := range classes {
		for _, o := range k.inAnyCloud {
			clouds[o.Type.Cloud] = true
		}
	}
	delete(clouds, "")
	var ranks []cloudRank
	for _, cloud := range slices.Sorted(maps.Keys(clouds)) {
		rank := cloudRank{cloud: cloud}
		for _, k := range classes {
			rank.add(k)
		}
		ranks = append(ranks, rank)
	}
	slices.SortStableFunc(ranks, func(a, b cloudRank) int {
		return cmp.Or(cmp.Compare(a.unserved, b.unserved), cmp.Compare(a.unpriced, b.unpriced),
			cmp.Compare(decimal(a.price), decimal(b.price)), cmp.Compare(a.position, b.position))
	})
	return ranks
}

func (r *cloudRank) add(k classCount) {
	first := slices.IndexFunc(k.inAnyCloud, func(o *newnodes.Option) bool { return o.OfferedIn(r.cloud) })
	if first < 0 {
		r.unserved += k.pods
		return
	}
	r.position += k.pods * k.inAnyCloud[first].Index
	lowest := newnodes.UnknownPrice
	for _, o := range k.inAnyCloud[first:] {
		if part, _ := k.fractionOf(o); o.OfferedIn(r.cloud) && o.Cost() != newnodes.UnknownPrice {
			lowest = min(lowest, o.Cost()*part)
		}
	}
	if lowest == newnodes.UnknownPrice {
		r.unpriced += k.pods
	} else {
		r.price += float64(k.pods) * lowest
	}
}

// stayIn gives each class the first of the clouds that has a node for it.
func stayIn(classes []classCount, clouds []cloudRank) {
	for _, k := range classes {
		k.cloud = ""
		for _, rank := range clouds {
			if slices.ContainsFunc(k.inAnyCloud, func(o *newnodes.Option) bool { return o.OfferedIn(rank.cloud) }) {
				k.cloud = rank.cloud
				break
			}
		}
		k.narrowTo(k.inAnyCloud, func(o *newnodes.Option) bool { return k.exclusion(o) == "" })
	}
}

// typeWarnings say what a user may not expect of the plan's instance types.
func (p *Planner) typeWarnings() (warnings []string) {
	var lastResorts []string
	pods, clouds, said := map[string][]string{}, map[string]string{}, map[string]bool{}
	for _, t := range p.NodeClaims {
		o, pod := t.Options[0], t.pods[0].pod.Name.String()
		for _, warning := range o.Daemons.Warnings {
			if !said[warning] {
				said[warning], warnings = true, append(warnings, warning)
			}
		}
		if cloud := o.Type.Cloud; cloud != "" && clouds[cloud] == "" {
			clouds[cloud] = cloud + " for " + pod
		}
		if !o.Type.LastResort {
			continue
		}
		what := o.Type.Name + " has a virtual GPU, which is a part of one and needs NVIDIA's vGPU driver"
		if o.Node.Labels[corev1.LabelArchStable] == "arm64" {
			what = o.Type.Name + " has Arm CPUs, which need images for arm64"
		} else if n := o.Type.AttachedGPUs; n > 0 {
			what = fmt.Sprintf("%s has GPUs only if its node pool attaches them: attach %d", o.Type.Name, n)
		}
		if pods[what] == nil {
			lastResorts = append(lastResorts, what)
		}
		for _, placed := range t.pods {
			pods[what] = append(pods[what], placed.pod.Name.String())
		}
	}
	if len(p.NodeClaims) > 0 && p.NodeClaims[0].Options[0].IsEstimate() && p.Cluster.pricesDiffer() {
		warnings = append(warnings, "No prices were given, so instance types are ranked by an estimate from their size")
	}
	for _, what := range lastResorts {
		warnings = append(warnings, fmt.Sprintf("Instance type %s. It is planned for pods that ask for it or fit no other: %s", what, display.Some(pods[what], 3)))
	}
	if len(clouds) > 1 && !p.Cluster.inCloud {
		warnings = append(warnings, "No single cloud has nodes for all pods: "+strings.Join(slices.Sorted(maps.Values(clouds)), ", "))
	}
	return warnings
}
