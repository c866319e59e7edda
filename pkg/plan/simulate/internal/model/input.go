// Package model has the input and the answers of package simulate, which has an alias for each type. A
// method or field that is exported here is public.
package model

import (
	"fmt"
	"maps"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	resourceapi "k8s.io/api/resource/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
)

// Input is what a plan depends on. It is never modified.
type Input struct {
	// KubernetesVersion is the control plane's, such as "1.38", for the rules by which kube-scheduler
	// allocates devices. If it is empty, the newest kubelet's counts, and without any, 1.37.
	KubernetesVersion string
	// Nodes are those that exist.
	Nodes []*corev1.Node
	// Slices are as published, DeviceTaintRules as written.
	Slices     []*resourceapi.ResourceSlice
	TaintRules []*resourceapi.DeviceTaintRule
	Classes    []*resourceapi.DeviceClass
	// Claims are all ResourceClaims; their status says what is allocated.
	Claims         []*resourceapi.ResourceClaim
	ClaimTemplates []*resourceapi.ResourceClaimTemplate
	// Pods are all pods. Those that have no node and are not finished are planned for;
	// those on nodes take what they request.
	Pods []*corev1.Pod
	// AllPods are for a caller who leaves some out of Pods, but not their claims. Only their priority
	// classes are read, which say in which quotas those claims count.
	AllPods []*corev1.Pod
	// Namespaces are for the selectors of affinity between pods, and say who may use claims.
	Namespaces []*corev1.Namespace
	// DaemonSets take their part of new nodes.
	DaemonSets     []*appsv1.DaemonSet
	VolumeClaims   []*corev1.PersistentVolumeClaim
	Volumes        []*corev1.PersistentVolume
	StorageClasses []*storagev1.StorageClass
	CSINodes       []*storagev1.CSINode
	// DisruptionBudgets keep pods from being evicted, and so nodes from being consolidated.
	DisruptionBudgets []*policyv1.PodDisruptionBudget
	// Quotas, Jobs and StatefulSets tell whether it is safe to evict for a pod, and whether an evicted
	// pod comes back. Of these, only an enforced quota on GPU memory changes a plan.
	Quotas       []*corev1.ResourceQuota
	Jobs         []*batchv1.Job
	StatefulSets []*appsv1.StatefulSet
	// InstanceTypes are what new nodes may become. Their names are unique within a pool.
	InstanceTypes []*InstanceType
	// Nominations are placed first, in their order.
	Nominations []Nomination
}

// Nomination says that a node was made for a pending pod, which goes there or nowhere.
type Nomination struct {
	Pod  types.UID
	Node string
}

// InstanceType is what a new node may become.
type InstanceType struct {
	allocator.InstanceType
	// Allocatable is what pods can use on its nodes. If cpu, memory, ephemeral-storage or pods is not
	// listed, it is unlimited; any other resource that is not listed is zero.
	Allocatable corev1.ResourceList
	// Taints are the taints of its nodes.
	Taints []corev1.Taint
	// VolumeLimits is how many volumes each CSI driver can attach to a node.
	VolumeLimits map[string]int
	// Offerings are the ways to get a node. Without any, all combinations of Labels are available.
	Offerings []Offering
	// Pool is nil if there is none. Nodes of a pool have only the labels named here, so pods cannot
	// make labels up. Such nodes are made only for pods that need their devices.
	Pool *NodePool
	// Capacity is what one node counts against the pool's limits.
	Capacity corev1.ResourceList
	// EstimatedCost stands in for its price if no instance type has one; 0 if there is no estimate.
	EstimatedCost float64
	// Cloud is the cloud that offers it, as in the catalog. A type without one goes with any cloud.
	Cloud string
	// LastResort marks a type that few would want unasked, and that the user did not name: one with a
	// virtual GPU, Arm processors or AttachedGPUs.
	LastResort bool
	// AttachedGPUs is how many GPUs its node pool has to attach, 0 if they come with the type.
	AttachedGPUs int
	// OtherMIGMode is nil unless its GPUs need a reset to change their MIG mode. It only serves reasons.
	OtherMIGMode *MIGMode
}

// MIGMode is what the nodes of an instance type would publish with their GPUs in or out of MIG mode.
type MIGMode struct {
	Enabled   bool
	Templates []allocator.Template
}

// Resources that an instance type's capacity has in addition to its allocatable.
const (
	ResourceNodes = "nodes"
	ResourceGPUs  = "gpus"
)

// CapacityTypeLabel is Karpenter's label for how a node is paid for.
const CapacityTypeLabel = "karpenter.sh/capacity-type"

// Offering is a way to get nodes of an instance type.
type Offering struct {
	Zone string `json:"zone,omitempty"`
	// CapacityType is on-demand, spot or reserved.
	CapacityType string `json:"capacityType,omitempty"`
	// Reservation names capacity that is set aside, and Count is how many of its nodes are left.
	Reservation string `json:"reservation,omitempty"`
	Count       *int   `json:"count,omitempty"`
	// Price defaults to the instance type's price if nil. 0 is for capacity that is already paid for.
	Price       *float64 `json:"price,omitempty"`
	Unavailable bool     `json:"unavailable,omitempty"`
}

// Labels returns the labels that the offering gives to a node.
func (o Offering) Labels() map[string]string {
	labels := map[string]string{corev1.LabelTopologyZone: o.Zone, CapacityTypeLabel: o.CapacityType}
	maps.DeleteFunc(labels, func(_, value string) bool { return value == "" })
	return labels
}

// NodePool is a set of instance types that are preferred and limited together.
type NodePool struct {
	Name string
	// Weight comes before price: a pod gets a new node from the heaviest pool that has one for it.
	Weight int32
	// Limits is how much the capacities of new nodes may add up to.
	Limits corev1.ResourceList
	// KeepDearTypes keeps instance types in the [Leeway] of its node claims whatever they cost.
	KeepDearTypes bool
}

// Options control how a plan is made.
type Options struct {
	// Policy is allocator.Predict if empty.
	Policy allocator.Policy
	// Budget limits a search, in search nodes; allocator.DefaultBudget if 0.
	Budget int
	// KeepTerminating counts the resources of pods that are being deleted as held. Otherwise they
	// count as free, as they soon will be.
	KeepTerminating bool
	// KeepStuck does so only for the pods that should have ended five minutes before Now.
	KeepStuck bool
	// Now tells which nodes are younger than [StartupTime]. All are if it is zero.
	Now time.Time
	// Starting says which of those may yet publish the devices of their instance type; nil for all.
	Starting func(*corev1.Node) bool
	// Drain names nodes that go. Their pods are planned for like pending ones.
	Drain []string
	// Consolidate says which nodes may go if their pods fit on others; nil for none.
	Consolidate func(*corev1.Node) bool
	// OnlyForDevices keeps pods that ask for no devices off new nodes, unless they select nodes by their
	// GPUs or instance type, or have an affinity with a pod that does get one. Those that fit on no node
	// that exists are in [Plan.WithoutDevices].
	OnlyForDevices bool
	// Cache makes later plans quicker; it may be nil.
	Cache *allocator.Cache
	// Progress is called before each pod of each stage, on the caller's goroutine; it may be nil.
	Progress func(Progress)
	// PodTimeLimit is how long the pods of one class, which ask for the same, may delay a plan beyond
	// what ordinary pods take; 0 for no limit. All classes of a namespace together get three times as
	// much to be examined, and again to be placed. Pods that exceed either are [NotPlaced] with
	// TimedOut, and the others are planned. With a limit, a plan depends on the clock.
	PodTimeLimit time.Duration
	// MaxCandidates is how many candidates a pod that is [NotPlaced] keeps, different reasons first.
	// With 0 it keeps all, until a plan has [CandidatesOfPlan]; later pods then keep a few.
	MaxCandidates int

	// Diagnose fills in the Diagnosis of an [Explanation], and of the first [Diagnoses] pods that are
	// [NotPlaced] and like no earlier one. DiagnoseInstanceTypes does the same without the nodes.
	Diagnose, DiagnoseInstanceTypes bool
}

// Validate reports mistakes that the caller could have avoided, as [Make] and [Explain] do.
func (in *Input) Validate() error {
	if _, err := RulesOf(in); err != nil {
		return err
	}
	type key struct {
		pool *NodePool
		name string
	}
	names := map[key]bool{}
	extended := podclaims.ExtendedResources(in.Classes)
	for _, t := range in.InstanceTypes {
		if t.Name == "" || names[key{t.Pool, t.Name}] {
			return fmt.Errorf("instance type %q appears twice or has no name: give each its own", t.Name)
		}
		names[key{t.Pool, t.Name}] = true
		for name := range t.Allocatable {
			if class := extended.GetDeviceClass(name); class != nil {
				return fmt.Errorf("instance type %s: its allocatable names %s, which comes from devices of DeviceClass %s: leave it out", t.Name, name, class.Name)
			}
		}
	}
	nodes := map[string]bool{}
	for _, n := range in.Nodes {
		if nodes[n.Name] {
			return fmt.Errorf("node %s appears twice: give each its own name", n.Name)
		}
		nodes[n.Name] = true
	}
	return nil
}

// RulesOf returns the rules of the cluster's kube-scheduler. Without a version the nodes tell, as no
// kubelet is newer than its control plane.
func RulesOf(in *Input) (allocator.Rules, error) {
	if in.KubernetesVersion != "" {
		return allocator.RulesOf(in.KubernetesVersion)
	}
	newest := allocator.Rules137
	for _, node := range in.Nodes {
		if rules, err := allocator.RulesOf(node.Status.NodeInfo.KubeletVersion); err == nil { // Nodes in files often have none.
			newest = max(newest, rules)
		}
	}
	return newest, nil
}

// ClaimSpec returns the spec of the claim or the template that a pod's entry names. It is nil if that is missing.
func (in *Input) ClaimSpec(namespace string, entry corev1.PodResourceClaim) *resourceapi.ResourceClaimSpec {
	for _, claim := range in.Claims {
		if claim.Namespace == namespace && claim.Name == ptr.Deref(entry.ResourceClaimName, "") {
			return &claim.Spec
		}
	}
	for _, template := range in.ClaimTemplates {
		if template.Namespace == namespace && template.Name == ptr.Deref(entry.ResourceClaimTemplateName, "") {
			return &template.Spec.Spec
		}
	}
	return nil
}

// WantsDevices returns a test for pods that have claims, or request a resource that a class serves.
func (in *Input) WantsDevices() func(*corev1.Pod) bool {
	classes := podclaims.ExtendedResources(in.Classes)
	return func(pod *corev1.Pod) bool {
		return len(pod.Spec.ResourceClaims) > 0 || len(podclaims.Served(noderesources.RequestsOf(pod), classes)) > 0
	}
}
