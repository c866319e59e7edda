package v1alpha1

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/util/display"
)

// GPUNode reports whether a node can provide GPUs to claims and, if not, what is missing. A
// GPUNode has the same name as its Node, and is written by Apportion's kubelet plugin on that
// node.
//
// +kubebuilder:object:root=true
// +kubebuilder:resource:scope=Cluster
// +kubebuilder:metadata:annotations="apportion.dev/crd-revision=6"
// +kubebuilder:printcolumn:name=GPUs,type=integer,JSONPath=.status.gpus
// +kubebuilder:printcolumn:name=Free,type=integer,JSONPath=.status.usage.freeGPUs
// +kubebuilder:printcolumn:name=Used,type=string,JSONPath=.status.usage.usedGPUs
// +kubebuilder:printcolumn:name=Product,type=string,JSONPath=.status.product
// +kubebuilder:printcolumn:name=Driver,type=string,JSONPath=.status.driverVersion
// +kubebuilder:printcolumn:name=Stage,type=string,JSONPath=.status.stage
// +kubebuilder:printcolumn:name=Healthy,type=integer,JSONPath=.status.healthyGPUs
// +kubebuilder:printcolumn:name=Migration,type=string,JSONPath=.status.migration
// +kubebuilder:printcolumn:name=Blocked-By,type=string,JSONPath=.status.blockedBy
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=.metadata.creationTimestamp
type GPUNode struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// The node's current state.
	Status GPUNodeStatus `json:"status,omitempty"`
}

// GPUNodeList is a list of GPUNodes.
//
// +kubebuilder:object:root=true
type GPUNodeList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []GPUNode `json:"items"`
}

// GPUNodeStatus is what is true of a node now.
type GPUNodeStatus struct {
	// The first stage of the node's setup that is not healthy. The value is Ready if all stages are
	// healthy, and Unknown if Apportion's kubelet plugin is not running.
	// +kubebuilder:validation:Enum=Unknown;Hardware;Driver;Plugin;Slices;Probe;Exporter;Ready
	Stage string `json:"stage,omitempty"`
	// The reason why the current stage is not healthy. If all stages are healthy, this field names
	// any pods that the node is waiting for.
	BlockedBy string `json:"blockedBy,omitempty"`
	// One condition for each stage.
	// +listType=map
	// +listMapKey=type
	// +kubebuilder:validation:MaxItems=16
	Conditions []metav1.Condition `json:"conditions,omitempty"`

	// The number of physical GPUs that the NVIDIA driver lists.
	// +kubebuilder:validation:Minimum=0
	GPUs int32 `json:"gpus"`
	// The number of GPUs that are healthy enough for new claims.
	// +kubebuilder:validation:Minimum=0
	HealthyGPUs int32 `json:"healthyGPUs"`
	// How many GPUs are free and in use. The numbers can be 30 seconds old. This field is absent if
	// Apportion's kubelet plugin does not report them.
	Usage *GPUUsage `json:"usage,omitempty"`
	// The GPUs' product names, separated by commas.
	Product string `json:"product,omitempty"`
	// The version of the NVIDIA driver that Apportion's kubelet plugin uses.
	DriverVersion string `json:"driverVersion,omitempty"`
	// The NVIDIA driver version that both the loaded kernel module and the installed libraries have.
	// It is reported even while Apportion's kubelet plugin has released the NVIDIA driver.
	InstalledDriverVersion string `json:"installedDriverVersion,omitempty"`
	// The directory on the node in which Apportion's kubelet plugin found the NVIDIA driver.
	DriverRoot string `json:"driverRoot,omitempty"`
	// Apportion's version on the node.
	PluginVersion string `json:"pluginVersion,omitempty"`

	// The phase of the node's migration from NVIDIA's device plugin. This field is absent if the
	// fence, which keeps claims off the device plugin's GPUs, is disabled.
	// +kubebuilder:validation:Enum=Unknown;Fenced;Switching;Draining;Migrated;Returning
	Migration string `json:"migration,omitempty"`
	// Why the fence currently keeps claims off the node's GPUs: a device plugin is on the node
	// (DevicePlugin), NVIDIA's DRA driver for GPUs is on the node (DRADriver), or the node lacks the
	// label that keeps the device plugin away (MissingLabel). In all other cases, this field is
	// absent.
	// +kubebuilder:validation:Enum=DevicePlugin;DRADriver;MissingLabel
	FencedBy string `json:"fencedBy,omitempty"`
	// True while claims hold GPUs on a node that also runs a device plugin or NVIDIA's DRA driver.
	// These GPUs could be allocated twice.
	FencedWithClaims bool `json:"fencedWithClaims,omitempty"`
	// True while NVIDIA's MPS daemon is on the node and pods hold GPUs without a claim. Removing the
	// daemon would stop the GPU work of these pods, so the operator does not migrate the node.
	HasMPSClients bool `json:"hasMPSClients,omitempty"`
	// Whether any pods hold GPUs without a claim, such as pods that got GPUs from a device plugin.
	HeldWithoutClaims bool `json:"heldWithoutClaims,omitempty"`
	// The pods ("namespace/name") that hold GPUs without a claim. If listsClaims is true, pods with
	// claims are listed too. If the pod that holds a GPU is not known, the entry describes the holder
	// instead.
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	Blockers []string `json:"blockers,omitempty"`
	// The blockers that are known to be pods. Only these are evicted.
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	BlockingPods []PodReference `json:"blockingPods,omitempty"`
	// True while the node's GPUs are being drained, for an NVIDIA driver upgrade or for a return to
	// the device plugin. Only then does the blockers field include pods with claims, so that claims
	// do not cause updates of this object at other times.
	ListsClaims bool `json:"listsClaims,omitempty"`

	// The pods that currently use more GPU memory than their shares allow, and whose DeviceClass asks
	// for eviction. The operator evicts these pods.
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	Overruns []Overrun `json:"overruns,omitempty"`
	// The pods that have been unable to start for five minutes and need a different device. The
	// operator evicts such a pod if a controller will recreate it.
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	StuckPods []PodReference `json:"stuckPods,omitempty"`
	// The ComputeDomains that have pods on the node.
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=2048
	Channels []Channel `json:"channels,omitempty"`
}

// GPUUsage counts the GPUs of a node.
type GPUUsage struct {
	// The number of GPUs of which no claim holds any part, and which are available to new claims.
	// +kubebuilder:validation:Minimum=0
	FreeGPUs int32 `json:"freeGPUs"`
	// The number of GPUs that claims hold, such as "2.25". A share or a partition counts as its
	// fraction of a GPU. Unhealthy GPUs are not counted.
	// +kubebuilder:validation:MaxLength=16
	UsedGPUs string `json:"usedGPUs"`
}

// Channel is the IMEX channel of a ComputeDomain.
type Channel struct {
	// The channel's number.
	Number int32 `json:"number"`
	// The ComputeDomain's namespace.
	// +kubebuilder:validation:MaxLength=63
	Namespace string `json:"namespace"`
	// The ComputeDomain's name.
	// +kubebuilder:validation:MaxLength=253
	ComputeDomain string `json:"computeDomain"`
	// Whether the ComputeDomain's pods also have access to all other channels.
	All bool `json:"all,omitempty"`
}

// PodReference identifies a pod.
type PodReference struct {
	// The pod's namespace.
	// +kubebuilder:validation:MaxLength=63
	Namespace string `json:"namespace"`
	// The pod's name.
	// +kubebuilder:validation:MaxLength=253
	Name string `json:"name"`
	// The pod's UID, if known. The UID distinguishes the pod from a later pod with the same name.
	UID types.UID `json:"uid,omitempty"`
}

// MaxBlockers is how many blockers a GPUNode lists at most.
const MaxBlockers = 64

// Stages, which are the types of a GPUNode's conditions, and the two other values of its stage.
const (
	StageHardware = "Hardware"
	StageDriver   = "Driver"
	StagePlugin   = "Plugin"
	StageSlices   = "Slices"
	StageProbe    = "Probe"
	StageExporter = "Exporter"

	StageUnknown = "Unknown"
	StageReady   = "Ready"
)

// Types of the conditions that a GPUNode has while a feature is on. They do not decide its stage.
const (
	ConditionPassthrough = "Passthrough"
	ConditionChannels    = "Channels"
)

// ConditionFreeMemory is the type of a condition that a GPUNode has only while processes without a claim
// hold much memory of a free GPU. It does not decide the stage.
const ConditionFreeMemory = "FreeMemory"

// ConditionKernelLog is the type of a condition that a GPUNode has only while Xid errors may be missed, because
// the kernel's log cannot be read or has lost lines. It does not decide the stage.
const ConditionKernelLog = "KernelLog"

// ConditionScrapes is the type of a condition that a GPUNode has only while its exporter is scraped without the
// token. It does not decide the stage.
const ConditionScrapes = "Scrapes"

// ConditionPartitions is the type of a condition that a GPUNode has only while it offers no new partitions,
// because its NVIDIA driver can hang with them.
const ConditionPartitions = "Partitions"

// ConditionOutOfService is the type of a true condition that a GPUNode has only while GPUs are out of service.
// Its message lists the entries of the annotation apportion.dev/out-of-service that name a GPU of the node.
const ConditionOutOfService = "OutOfService"

// Stages are all values of a GPUNode's stage, the worst first.
var Stages = []string{StageUnknown, StageHardware, StageDriver, StagePlugin, StageSlices, StageProbe, StageExporter, StageReady}

// Phases of a migration. Switching and Returning are fenced too: the first while the device
// plugin leaves, the second while it is about to come back.
const (
	MigrationUnknown   = "Unknown"
	MigrationFenced    = "Fenced"
	MigrationSwitching = "Switching"
	MigrationDraining  = "Draining"
	MigrationMigrated  = "Migrated"
	MigrationReturning = "Returning"
)

// What keeps a fence closed.
const (
	FencedByDevicePlugin = "DevicePlugin"
	// FencedByDRADriver is NVIDIA's DRA driver for GPUs, which no label of the operator removes.
	FencedByDRADriver = "DRADriver"
	// FencedByMissingLabel is for a node without a device plugin, to which one may still come.
	FencedByMissingLabel = "MissingLabel"
)

// SetOwner names the object after a Node, and has it deleted with that Node.
func (n *GPUNode) SetOwner(node *corev1.Node) {
	n.Name = node.Name
	n.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID}}
}

// Problem is the condition that decides the node's stage, nil if the node is ready. A later stage
// never hides an earlier one, except that nothing is known without a plugin.
func (s *GPUNodeStatus) Problem() *metav1.Condition {
	if plugin := meta.FindStatusCondition(s.Conditions, StagePlugin); plugin != nil && plugin.Status == metav1.ConditionUnknown {
		return plugin
	}
	for _, stage := range Stages {
		if c := meta.FindStatusCondition(s.Conditions, stage); c != nil && c.Status != metav1.ConditionTrue {
			return c
		}
	}
	return nil
}

// Summarize sorts the conditions and sets Stage and BlockedBy, which follow from the other fields.
func (s *GPUNodeStatus) Summarize() {
	slices.SortStableFunc(s.Conditions, func(a, b metav1.Condition) int {
		return cmp.Compare(slices.Index(Stages, a.Type), slices.Index(Stages, b.Type))
	})
	switch problem := s.Problem(); {
	case problem == nil:
		s.Stage, s.BlockedBy = StageReady, display.Some(s.Blockers, 1)
	case problem.Type == StagePlugin && problem.Status == metav1.ConditionUnknown:
		s.Stage, s.BlockedBy = StageUnknown, problem.Reason
	default:
		s.Stage, s.BlockedBy = problem.Type, problem.Reason
	}
}
