package update

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/daemonsets"
	"apportion.dev/apportion/pkg/fleet/rollout"
	"apportion.dev/apportion/pkg/fleet/stranded"
)

const (
	// ValuesChecksumAnnotation has the checksum of the chart's value operator.fleet, on the GPUFleet.
	ValuesChecksumAnnotation = "apportion.dev/values-checksum"
	// originAnnotation holds an [origin], on the DaemonSet of the nodes without a profile.
	originAnnotation = "apportion.dev/origin"
)

// origin says where the wanted pods of the kubelet plugin come from. A change of the chart has passed its
// hook, which has asked about MPS pods, or is a rollback. A direct edit of the GPUFleet has not.
type origin struct {
	Version int `json:"version"`
	// Wanted is a hash of what decides on the pods, and Chart is [Cluster.Chart].
	Wanted string `json:"wanted"`
	Chart  string `json:"chart"`
	// Edited is true if Wanted changed last while Chart did not.
	Edited bool `json:"edited,omitempty"`
}

func (c Cluster) origin(now time.Time) (origin, error) {
	var wanted struct {
		Pods      []corev1.PodTemplateSpec
		Selectors []map[string]string
	}
	for _, set := range c.Asked {
		if c.isPlugin(set) {
			wanted.Pods = append(wanted.Pods, set.Spec.Template)
		}
	}
	for _, profile := range c.Profiles {
		wanted.Selectors = append(wanted.Selectors, profile.NodeSelector)
	}
	text, err := json.Marshal(wanted)
	if err != nil {
		return origin{}, fmt.Errorf("encode the pod templates: %w", err)
	}

	next := origin{Version: formatVersion, Wanted: fmt.Sprintf("%.8x", sha256.Sum256(text)), Chart: c.Chart}
	var last origin
	base := c.livePlugins()[daemonsets.NoProfile]
	if base == nil || json.Unmarshal([]byte(base.Annotations[originAnnotation]), &last) != nil || last.Version > formatVersion {
		return next, nil //nolint:nilerr // Without a record, the chart has just installed or upgraded the operator.
	}

	next.Edited = last.Edited
	if last.Wanted != next.Wanted {
		// An edit that corrects a halted update must reach all nodes.
		next.Edited = last.Chart == next.Chart && !c.isHalted(now)
	}
	return next, nil
}

func (o origin) noteIn(set *appsv1.DaemonSet) error {
	text, err := json.Marshal(o)
	metav1.SetMetaDataAnnotation(&set.ObjectMeta, originAnnotation, string(text))
	return err
}

// isHalted reports whether the last change of the pods, or of profiles, has made kubelet plugins crash.
func (c Cluster) isHalted(now time.Time) bool {
	for _, live := range c.livePlugins() {
		if verdict := new(state).follow(stateOf(live), live, c.Nodes, now); len(verdict.Failed)+len(verdict.Stalled) > 0 {
			return true
		}
	}
	return slices.ContainsFunc(c.Nodes, func(n Node) bool {
		return metav1.HasAnnotation(n.Object.ObjectMeta, fleet.AnnotationProfileChange) && anyCrashing(n.Pods, now)
	})
}

// mpsHold keeps an edit from the nodes whose pods use MPS. On nil, it holds nothing back.
type mpsHold struct {
	// list returns the pods with claims. It is called at most once, and only if a pod would be replaced.
	list func() ([]stranded.Pod, error)
	err  error
	// waitsFor are the MPS pods for which something is held back.
	waitsFor []stranded.Pod
}

// holds reports whether a node must keep its kubelet plugin's pod.
func (h *mpsHold) holds(n Node) bool {
	if h == nil {
		return false
	}

	pods, err := h.list()
	h.err = err
	before := len(h.waitsFor)
	for _, pod := range pods {
		if pod.MPS && pod.Node == n.Object.Name {
			h.waitsFor = append(h.waitsFor, pod)
		}
	}
	return err != nil || len(h.waitsFor) > before
}

// holdsUpdate reports whether the DaemonSet controller would replace a pod that must stay. wanted has
// the state of its update.
func (h *mpsHold) holdsUpdate(wanted, live *appsv1.DaemonSet, nodes []Node) bool {
	if live == nil || wanted.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType {
		return false
	}
	isApplied := stateOf(wanted).Template == stateOf(live).Template
	isCounted := live.Status.ObservedGeneration >= live.Generation
	if isApplied && isCounted && live.Status.UpdatedNumberScheduled >= live.Status.DesiredNumberScheduled {
		return false
	}

	held := false
	for _, n := range nodes {
		isOutdated := slices.ContainsFunc(n.podsOf(ProfileOf(live)), func(pod *corev1.Pod) bool { return !isApplied || !isCurrent(pod, live) })
		if isOutdated && h.holds(n) {
			held = true
		}
	}
	return held
}

// report adds the hold to a plan, and fails if the MPS pods could not be listed.
func (h *mpsHold) report(plan *Plan) error {
	if h == nil {
		return nil
	}
	if len(h.waitsFor) > 0 {
		plan.Problems = append(plan.Problems, rollout.Event{Reason: fleet.MPSPodsRemain, Message: "the edit of the GPUFleet is held back, because it would end the GPU work of these pods under MPS: " +
			stranded.Names(h.waitsFor) + "; delete them, or delete the kubelet plugin's pods on their nodes and then restart them"})
	}
	return h.err
}
