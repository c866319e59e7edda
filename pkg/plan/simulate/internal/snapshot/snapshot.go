// Package snapshot reads the planner's input into nodes and pods, and says whether one pod fits on one
// node. [Filter] has the rules, and [State.TryNode] adds other pods and devices. It does not know which
// nodes could be made, or in which order pods are placed.
package snapshot

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/quota"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
	"apportion.dev/apportion/pkg/plan/simulate/internal/volumes"
	"apportion.dev/apportion/pkg/protocol/memoryquota"
	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// Snapshot is the input, read once for all plans that are made of it.
type Snapshot struct {
	// Input is a copy of the input, without the nodes that are drained and with the claims of DaemonSets.
	Input    *model.Input
	Settings model.Options
	Rules    allocator.Rules
	Claims   *podclaims.Index
	Volumes  *volumes.Index
	// Nodes are by name.
	Nodes  []*NodeInfo
	labels *sieve.Labels
	// Pending are the pods to be placed, in order.
	Pending  []*PodInfo
	classes  map[digest]*Class
	families map[digest]*Family
	Daemons  []*Daemon
	// selectorChecks are by the text of the selectors.
	selectorChecks map[string]*selectorCheck
	// NamedKeys are the labels of nodes that pods name.
	NamedKeys sets.Set[string]
	// labelKeys are the same by namespace.
	labelKeys map[string]sets.Set[string]
	// TopologyKeys are the labels, other than the hostname, by which pods spread, attract or repel.
	TopologyKeys []string
	// slices are the slices to search, with taint rules applied; starting are the slices that
	// templates stand in for.
	slices, starting []*resourceapi.ResourceSlice
	// NetworkDevices are the devices that do not belong to a single node.
	NetworkDevices *deviceset.Set
	hardware       map[hardwareKey]*Hardware
	// departing are the pods whose resources count as free.
	departing map[types.UID]bool
	// overMemory has the refusal for each pending pod that holdBackOverMemory holds back.
	overMemory map[types.NamespacedName]string
	memory     quota.Memory
	claimRule  quota.ClaimRule
	stopwatch  stopwatch
	// Work counts how often a pod was compared with a node.
	Work     int
	Warnings []string
}

// PendingPods says whether pending pods count against the quota on GPU memory of those after them.
type PendingPods int

// With InOrder they count, and with EachAlone only the stored claims do.
const (
	InOrder PendingPods = iota
	EachAlone
)

// Read reads an input. An error means that it is wrong as a whole, or that the context has ended.
func Read(ctx context.Context, in *model.Input, settings model.Options, pending PendingPods) (_ *Snapshot, err error) {
	if err := in.Validate(); err != nil {
		return nil, err
	}
	if settings.Policy, err = policyOf(settings); err != nil {
		return nil, err
	}
	if settings.Cache == nil {
		settings.Cache = allocator.NewCache()
	}
	s := newSnapshot(in, settings)
	s.Warnings = warningsOf(in)
	for _, pod := range in.Pods {
		stays := settings.KeepTerminating || (settings.KeepStuck && podstatus.StuckTerminating(pod, settings.Now))
		if pod.DeletionTimestamp != nil && !stays {
			s.departing[pod.UID] = true
		}
	}
	if s.Rules, err = model.RulesOf(in); err != nil {
		return nil, err
	}
	if err := s.drain(); err != nil {
		return nil, err
	}
	s.Input.Claims = boundedClaims(s.Input.Claims)
	if err := s.readNodes(ctx); err != nil {
		return nil, err
	}
	if err := s.freeStranded(ctx); err != nil {
		return nil, err
	}
	s.Claims = podclaims.NewIndex(s.Input.Pods, s.Input.Claims, s.Input.ClaimTemplates, s.Input.Classes)
	for _, pod := range s.Input.Pods {
		if pod.Spec.NodeName != "" && !s.departing[pod.UID] && !podstatus.Ended(pod) {
			s.Volumes.Reserve(pod)
		}
	}
	for _, pod := range pendingPods(s.Input) {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if pending == InOrder && len(pod.Spec.SchedulingGates) == 0 {
			s.Volumes.Reserve(pod)
		}
		s.Pending = append(s.Pending, s.NewPod(pod))
	}
	s.holdBackOverMemory(pending)
	s.readDaemonSets()
	if err := s.NewDaemonPlacer().addToNodes(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

func newSnapshot(in *model.Input, settings model.Options) *Snapshot {
	return &Snapshot{
		Input: new(*in), Settings: settings, Volumes: volumes.NewIndex(in.VolumeClaims, in.Volumes, in.StorageClasses),
		families: map[digest]*Family{}, selectorChecks: map[string]*selectorCheck{}, labelKeys: map[string]sets.Set[string]{},
		NamedKeys: sets.New[string](), stopwatch: stopwatch{namespaces: map[string]time.Duration{}},
		classes: map[digest]*Class{}, hardware: map[hardwareKey]*Hardware{}, departing: map[types.UID]bool{},
		TopologyKeys: []string{corev1.LabelTopologyZone}, claimRule: quota.ClaimRuleOf(in),
	}
}

// policyOf returns the chosen policy.
func policyOf(o model.Options) (allocator.Policy, error) {
	switch o.Policy {
	case "":
		return allocator.Predict, nil
	case allocator.Predict, allocator.BestFit:
		return o.Policy, nil
	}
	return "", fmt.Errorf("policy %q is unknown; valid values: %s, %s", o.Policy, allocator.Predict, allocator.BestFit)
}

// warningsOf says what in the input is not taken into account, in one line each.
func warningsOf(in *model.Input) []string {
	warnings := memoryquota.NotChecked(in.Quotas, in.Pods)
	nodes := map[string]bool{}
	for _, n := range in.Nodes {
		nodes[n.Name] = true
	}
	var unknown []string
	for _, s := range in.Slices {
		if s.Spec.NodeName != nil && !nodes[*s.Spec.NodeName] {
			nodes[*s.Spec.NodeName] = true
			unknown = append(unknown, *s.Spec.NodeName)
		}
	}
	if len(unknown) > 0 {
		warnings = append(warnings, "Not used, as there are ResourceSlices but no Node objects: nodes "+display.Some(unknown, 3))
	}
	return warnings
}

// Report tells the caller how far the work is.
func (s *Snapshot) Report(stage model.Stage, done, total int) {
	if s.Settings.Progress != nil {
		s.Settings.Progress(model.Progress{Stage: stage, Done: done, Total: total})
	}
}
