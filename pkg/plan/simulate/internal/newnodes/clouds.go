package newnodes

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
)

// Clouds are those of an input. Both are empty unless the instance types are of several.
type Clouds struct {
	// OfNodes are empty if new nodes may be in any.
	OfNodes []string
	offered map[string]bool
}

// CloudsOf finds the clouds of the cluster's nodes. They do not count if no instance type is in
// one of them, since then the user has asked about another cloud.
func CloudsOf(in *model.Input) (c Clouds) {
	ofType, offered := map[string]string{}, map[string]bool{}
	for _, it := range in.InstanceTypes {
		if it.Cloud != "" {
			ofType[it.Name], offered[it.Cloud] = it.Cloud, true
		}
	}
	if len(offered) < 2 {
		return c
	}
	c.offered = offered
	for _, node := range in.Nodes {
		cloud := cmp.Or(catalog.CloudOfNode(node), ofType[node.Labels[corev1.LabelInstanceTypeStable]])
		if offered[cloud] && !slices.Contains(c.OfNodes, cloud) {
			c.OfNodes = append(c.OfNodes, cloud)
		}
	}
	slices.Sort(c.OfNodes)
	return c
}

// foreign says why no node of an option can be had for the cluster, empty if one can. Zones that are
// given for the types of several clouds count only for those of their own.
func (c Clouds) foreign(o *Option) string {
	cloud, zone := o.Type.Cloud, o.Node.Labels[corev1.LabelTopologyZone]
	switch {
	case c.offered[catalog.CloudOfPlace(zone)] && catalog.InOtherCloud(cloud, zone):
		return "zone " + zone + " is in another cloud"
	case len(c.OfNodes) > 0 && cloud != "" && !slices.Contains(c.OfNodes, cloud):
		return "it is in another cloud than the cluster's nodes (" + strings.Join(c.OfNodes, ", ") + ")"
	}
	return ""
}

// OfferedIn says whether an option can be had now by a plan that stays in a cloud.
func (o *Option) OfferedIn(cloud string) bool {
	return !o.Offering.Unavailable && (o.Type.Cloud == "" || o.Type.Cloud == cloud)
}
