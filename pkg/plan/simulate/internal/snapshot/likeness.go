package snapshot

import (
	"encoding/json"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
)

// Likeness is equal for pods that no rule tells apart, whatever their names, nodes and allocations are.
type Likeness digest

// Comparer reads pods as a plan would, without making one.
type Comparer struct {
	s     Snapshot
	nodes map[string]*NodeInfo
}

// NewComparer does not read the input's pods.
func NewComparer(in *model.Input) *Comparer {
	c := &Comparer{s: *newSnapshot(in, model.Options{}), nodes: map[string]*NodeInfo{}}
	for _, node := range in.Nodes {
		c.nodes[node.Name] = &NodeInfo{Node: node}
		c.s.Nodes = append(c.s.Nodes, c.nodes[node.Name])
	}
	return c.WithClaimsOf(in)
}

// WithClaimsOf returns a comparer that finds claims and templates in another input. The likenesses of the
// two can be compared, because they share their classes.
func (c Comparer) WithClaimsOf(in *model.Input) *Comparer {
	c.s.Claims = podclaims.NewIndex(nil, in.Claims, in.ClaimTemplates, c.s.Input.Classes)
	return &c
}

// containerIndex is in the names of converted requests. It changes if admission inserts a container.
var containerIndex = regexp.MustCompile(`container-\d+-request`)

// Likeness is made of the pod's class, so it follows each new rule. It is not known for a pod that the
// planner refuses to read.
func (c *Comparer) Likeness(pod *corev1.Pod) (likeness Likeness, known bool) {
	// No object has a name with a slash, so this pod has no claim or volume of its own yet.
	fresh := &corev1.Pod{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}
	fresh.Name += "/"
	info := c.s.ReadPod(fresh)
	if info.Topology == nil {
		return Likeness{}, false
	}

	// A class tells claims and volumes apart by names that differ between replicas, so those are added here.
	var claims []string
	for _, claim := range info.Claims {
		devices := claim.Spec.Devices
		devices.Config = nil
		text, err := json.Marshal(devices)
		if err != nil {
			return Likeness{}, false
		}
		claims = append(claims, containerIndex.ReplaceAllString(string(text), ""))
	}
	for _, name := range podclaims.Names(fresh) {
		claims = append(claims, name.Name)
	}
	for _, volume := range pod.Spec.Volumes {
		if volume.PersistentVolumeClaim != nil {
			claims = append(claims, "volume "+volume.PersistentVolumeClaim.ClaimName)
		}
	}
	for i := range info.Load.Volumes {
		info.Load.Volumes[i].ID = ""
	}
	info.Claims = nil
	info.ExtendedClaim = nil

	return Likeness(keyOf(info, struct {
		Class                         int
		Claims                        []string
		Topology, Node, PriorityClass string
	}{c.s.ClassOf(info).Number, claims, info.Topology.Key(), pod.Spec.NodeName, pod.Spec.PriorityClassName})), true
}

// SuitsAsWell reports whether a running pod's node refuses another pod for no reason that it lacks for the
// running one. A cordon, for example, is then no difference. It ignores what pods take together.
func (c *Comparer) SuitsAsWell(running, other *corev1.Pod) bool {
	node := c.nodes[running.Spec.NodeName]
	if node == nil {
		return true
	}

	before := NewFilter(c.s.ReadPod(running), nil, noderesources.Load{}).All(node.Site())
	for _, refusal := range NewFilter(c.s.ReadPod(other), nil, noderesources.Load{}).All(node.Site()) {
		if !slices.ContainsFunc(before, func(r Refusal) bool { return r.Reason == refusal.Reason }) {
			return false
		}
	}
	return true
}
