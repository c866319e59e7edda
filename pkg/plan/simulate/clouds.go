package simulate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/internal/display"
	"apportion.dev/apportion/pkg/plan/catalog"
)

// A pod does not get every instance type that it fits on. New nodes are in the cluster's cloud, or
// else in one cloud as far as pods allow, and a type that is a last resort is left to the pods that
// fit no other.

// readClouds finds the clouds of the cluster's nodes. They do not count if no instance type is in
// one of them, since then the user has asked about another cloud.
func (c *cluster) readClouds() {
	ofType, offered := map[string]string{}, map[string]bool{}
	for _, it := range c.in.InstanceTypes {
		if it.Cloud != "" {
			ofType[it.Name], offered[it.Cloud] = it.Cloud, true
		}
	}
	if len(offered) < 2 {
		return
	}
	c.offeredClouds = offered
	for _, node := range c.in.Nodes {
		cloud := cmp.Or(catalog.CloudOfNode(node), ofType[node.Labels[corev1.LabelInstanceTypeStable]])
		if offered[cloud] && !slices.Contains(c.clouds, cloud) {
			c.clouds = append(c.clouds, cloud)
		}
	}
	slices.Sort(c.clouds)
}

// foreign says why no node of an option can be had for the cluster, empty if one can. Zones that are
// given for the types of several clouds count only for those of their own.
func (c *cluster) foreign(o *launchOption) string {
	cloud, zone := o.instanceType.Cloud, o.node.Labels[corev1.LabelTopologyZone]
	switch {
	case c.offeredClouds[catalog.CloudOfPlace(zone)] && catalog.InOtherCloud(cloud, zone):
		return "zone " + zone + " is in another cloud"
	case len(c.clouds) > 0 && cloud != "" && !slices.Contains(c.clouds, cloud):
		return "it is in another cloud than the cluster's nodes (" + strings.Join(c.clouds, ", ") + ")"
	}
	return ""
}

// exclusion says why pods of a class do not get an option on which they fit, empty if they may.
func (k *podClass) exclusion(o *launchOption) string {
	switch it := o.instanceType; {
	case it.LastResort && k.fitsUsualType:
		return "it is a last resort, and the pod fits other instance types"
	case it.Cloud != "" && k.cloud != "" && it.Cloud != k.cloud:
		return "the plan stays in cloud " + k.cloud
	}
	return ""
}

// mustFollow says whether a pod may need the node of another, whatever its instance type.
func (c *cluster) mustFollow(pod *podState) bool {
	return pod.topology.Attracted() || c.sharesClaim(pod)
}

// sharesClaim says whether other pods name one of the pod's claims.
func (c *cluster) sharesClaim(pod *podState) bool {
	for _, claim := range pod.claims {
		if c.claims.Users(claim) > 1 {
			return true
		}
	}
	return false
}

// classCount is a class with the number of its pending pods.
type classCount struct {
	*podClass
	// first is one of the pods.
	first *podState
	pods  int
}

// countClasses returns the classes of the pending pods that may have a place, in the order of their
// first pods.
func (c *cluster) countClasses() (all []classCount) {
	index := map[*podClass]int{}
	for _, pod := range c.pending {
		if pod.problem != "" || pod.class.timedOut != "" {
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
		k.fitsUsualType = slices.ContainsFunc(k.options, func(o *launchOption) bool { return !o.instanceType.LastResort && o.foreign == "" })
		k.narrowTo(k.options, func(o *launchOption) bool { return o.foreign == "" && k.exclusion(o) == "" })
		k.inAnyCloud = k.options
	}
}

// narrowTo gives a class the good ones among some options, and measures it again on those.
func (k *podClass) narrowTo(options []*launchOption, good func(*launchOption) bool) {
	bad := func(o *launchOption) bool { return !good(o) }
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
			clouds[o.instanceType.Cloud] = true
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
	first := slices.IndexFunc(k.inAnyCloud, func(o *launchOption) bool { return o.offeredIn(r.cloud) })
	if first < 0 {
		r.unserved += k.pods
		return
	}
	r.position += k.pods * k.inAnyCloud[first].index
	lowest := unknownPrice
	for _, o := range k.inAnyCloud[first:] {
		if part, _ := k.fractionOf(o); o.offeredIn(r.cloud) && o.price() != unknownPrice {
			lowest = min(lowest, o.price()*part)
		}
	}
	if lowest == unknownPrice {
		r.unpriced += k.pods
	} else {
		r.price += float64(k.pods) * lowest
	}
}

// offeredIn says whether an option can be had now by a plan that stays in a cloud.
func (o *launchOption) offeredIn(cloud string) bool {
	return !o.offering.Unavailable && (o.instanceType.Cloud == "" || o.instanceType.Cloud == cloud)
}

// stayIn gives each class the first of the clouds that has a node for it.
func stayIn(classes []classCount, clouds []cloudRank) {
	for _, k := range classes {
		k.cloud = ""
		for _, rank := range clouds {
			if slices.ContainsFunc(k.inAnyCloud, func(o *launchOption) bool { return o.offeredIn(rank.cloud) }) {
				k.cloud = rank.cloud
				break
			}
		}
		k.narrowTo(k.inAnyCloud, func(o *launchOption) bool { return k.exclusion(o) == "" })
	}
}

// typeWarnings say what a user may not expect of the plan's instance types.
func (p *planner) typeWarnings() (warnings []string) {
	var lastResorts []string
	pods, clouds, said := map[string][]string{}, map[string]string{}, map[string]bool{}
	for _, t := range p.nodeClaims {
		o, pod := t.options[0], t.pods[0].pod.name.String()
		for _, warning := range o.daemons.warnings {
			if !said[warning] {
				said[warning], warnings = true, append(warnings, warning)
			}
		}
		if cloud := o.instanceType.Cloud; cloud != "" && clouds[cloud] == "" {
			clouds[cloud] = cloud + " for " + pod
		}
		if !o.instanceType.LastResort {
			continue
		}
		what := o.instanceType.Name + " has a virtual GPU, which is a part of one and needs NVIDIA's vGPU driver"
		if o.node.Labels[corev1.LabelArchStable] == "arm64" {
			what = o.instanceType.Name + " has Arm CPUs, which need images for arm64"
		}
		if pods[what] == nil {
			lastResorts = append(lastResorts, what)
		}
		for _, placed := range t.pods {
			pods[what] = append(pods[what], placed.pod.name.String())
		}
	}
	for _, what := range lastResorts {
		warnings = append(warnings, fmt.Sprintf("Instance type %s. It is planned for pods that ask for it or fit no other: %s", what, display.Some(pods[what], 3)))
	}
	if len(clouds) > 1 && len(p.cluster.clouds) == 0 {
		warnings = append(warnings, "No single cloud has nodes for all pods: "+strings.Join(slices.Sorted(maps.Values(clouds)), ", "))
	}
	return warnings
}
