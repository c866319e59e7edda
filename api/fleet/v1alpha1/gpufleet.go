package v1alpha1

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// FleetName is the name of a cluster's one GPUFleet.
const FleetName = "default"

// GPUFleet tells the operator where the driver runs and with which settings, and has it move nodes
// from the device plugin or to another NVIDIA driver. What it leaves out is as in the chart's
// values.
//
// +kubebuilder:object:root=true
// +kubebuilder:resource:scope=Cluster
// +kubebuilder:subresource:status
// +kubebuilder:validation:XValidation:rule="self.metadata.name == 'default'",message="a cluster has one GPUFleet, named default; use profiles for nodes that differ"
// +kubebuilder:printcolumn:name=Nodes,type=integer,JSONPath=.status.nodes
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Migrating,type=string,JSONPath=`.status.conditions[?(@.type=="Migrating")].status`
// +kubebuilder:printcolumn:name=Degraded,type=string,JSONPath=`.status.conditions[?(@.type=="Degraded")].message`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=.metadata.creationTimestamp
type GPUFleet struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// +optional
	Spec GPUFleetSpec `json:"spec"`
	// +optional
	Status GPUFleetStatus `json:"status,omitzero"`
}

// GPUFleetList is a list of GPUFleets.
//
// +kubebuilder:object:root=true
type GPUFleetList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []GPUFleet `json:"items"`
}

// GPUFleetSpec is what an administrator wants. All fields are optional.
type GPUFleetSpec struct {
	// NodeSelector has the labels of the nodes on which the driver runs. Nodes without an NVIDIA
	// GPU need no exception: they are not counted.
	NodeSelector map[string]string `json:"nodeSelector,omitempty"`
	// Tolerations replace those of the driver's pods.
	// +listType=atomic
	Tolerations []corev1.Toleration `json:"tolerations,omitempty"`
	// Image is that of the driver's pods, with its tag.
	Image string `json:"image,omitempty"`
	// +optional
	Driver Driver `json:"driver,omitzero"`
	// Profiles are settings for some nodes. A node has the first that matches.
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=32
	Profiles []Profile `json:"profiles,omitempty"`
	// Labels says whether nodes get the labels of GPU Feature Discovery. It can only turn off what
	// the chart has turned on.
	Labels *bool `json:"labels,omitempty"`
	// Exporter says whether the exporter runs. It can only turn off what the chart has turned on.
	Exporter *bool `json:"exporter,omitempty"`
	// +optional
	Health Health `json:"health,omitzero"`
	// +optional
	Migration Migration `json:"migration,omitzero"`
	// +optional
	Upgrade Upgrade `json:"upgrade,omitzero"`
}

// Driver is about the NVIDIA driver on the nodes.
type Driver struct {
	// Root is the folder under which it is installed, such as /run/nvidia/driver.
	// +kubebuilder:validation:Pattern=`^/`
	Root string `json:"root,omitempty"`
	// Version is the one that nodes are to have, such as 590.44.01. The operator empties each node
	// that has another and labels it apportion.dev/install-driver; it installs nothing itself.
	// +kubebuilder:validation:Pattern=`^[0-9]{1,5}(\.[0-9]{1,5}){1,2}$`
	Version string `json:"version,omitempty"`
}

// Profile is settings for the nodes with some labels.
type Profile struct {
	// Name ends the name of the profile's DaemonSet.
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:XValidation:rule="self != 'none'",message="none is the name for nodes without a profile"
	Name string `json:"name"`
	// NodeSelector has the labels of its nodes; without any it matches all.
	NodeSelector map[string]string `json:"nodeSelector,omitempty"`
	// +optional
	Config NodeConfig `json:"config,omitzero"`
}

// NodeConfig says how a node offers its GPUs.
type NodeConfig struct {
	// +optional
	Partitions Partitions `json:"partitions,omitzero"`
	// +optional
	Sharing Sharing `json:"sharing,omitzero"`
	// Exclude names more GPUs to leave alone: UUIDs, PCI addresses or product names.
	// +listType=atomic
	// +kubebuilder:validation:items:Pattern=`^[^,"]+$`
	Exclude []string `json:"exclude,omitempty"`
	// +optional
	Health Health `json:"health,omitzero"`
}

// Partitions is about MIG partitions that are made on demand.
type Partitions struct {
	// Enabled says whether they are offered.
	Enabled *bool `json:"enabled,omitempty"`
	// Profiles are the MIG profiles that are offered, such as 1g.10gb or 3g.*.
	// +listType=atomic
	// +kubebuilder:validation:items:Pattern=`^[-+.*?a-z0-9]+$`
	Profiles []string `json:"profiles,omitempty"`
}

// Sharing is about shares of GPUs and of partitions.
type Sharing struct {
	// Enabled says whether they are offered.
	Enabled *bool `json:"enabled,omitempty"`
	// MaxShares is how many one device has at most; 0 for as many as its memory allows.
	// +kubebuilder:validation:Minimum=0
	MaxShares *int32 `json:"maxShares,omitempty"`
	// MinMemory is the memory of the smallest share, such as 2Gi.
	// +kubebuilder:validation:Pattern=`^[0-9]+(Mi|Gi)$`
	MinMemory string `json:"minMemory,omitempty"`
	// ReservedMemory is the memory of each GPU that no share gets, such as 512Mi.
	// +kubebuilder:validation:Pattern=`^[0-9]+(Mi|Gi)$`
	ReservedMemory string `json:"reservedMemory,omitempty"`
}

// Health says what follows from faults of GPUs. A profile's settings are added to the fleet's.
type Health struct {
	// Effects are those of the health taint by its value, such as lost: NoExecute.
	Effects map[string]TaintEffect `json:"effects,omitempty"`
	// IgnoreXIDs are Xid errors after which a GPU is still used.
	// +listType=atomic
	IgnoreXIDs []int32 `json:"ignoreXIDs,omitempty"`
}

// TaintEffect is the effect of a device taint.
//
// +kubebuilder:validation:Enum=None;NoSchedule;NoExecute
type TaintEffect string

// Modes of a migration.
const (
	ModeOff     = "Off"
	ModeFence   = "Fence"
	ModeReplace = "Replace"
)

// Migration is about nodes that have a classic device plugin.
type Migration struct {
	// Mode is Fence (the default) to leave such nodes to the device plugin, Replace to take it off
	// them, or Off to ignore it, which can put a GPU into two pods.
	// +kubebuilder:validation:Enum="Off";Fence;Replace
	Mode string `json:"mode,omitempty"`
	// MaxParallel is how many nodes are switching or draining at most; 1 by default.
	// +kubebuilder:validation:Minimum=1
	MaxParallel int32 `json:"maxParallel,omitempty"`
	// Deadline is how long after a node was chosen its old pods are evicted, such as 24h. Without
	// one they run to their end.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:Pattern=`^([0-9]{1,5}[hms]){1,3}$`
	Deadline *metav1.Duration `json:"deadline,omitempty"`
	// Pause chooses no more nodes and evicts no pods.
	Pause bool `json:"pause,omitempty"`
}

// Upgrade is about moving nodes to driver.version.
type Upgrade struct {
	// MaxUnavailable is how many nodes are being upgraded at most; 1 by default.
	// +kubebuilder:validation:Minimum=1
	MaxUnavailable int32 `json:"maxUnavailable,omitempty"`
	// Deadline is how long each step of a node may take before the fleet is Degraded; 1h by
	// default.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:Pattern=`^([0-9]{1,5}[hms]){1,3}$`
	Deadline *metav1.Duration `json:"deadline,omitempty"`
	// Evict evicts the pods that still hold GPUs at the deadline.
	Evict bool `json:"evict,omitempty"`
	// Pause chooses no more nodes and evicts no pods.
	Pause bool `json:"pause,omitempty"`
}

// Types of a GPUFleet's conditions.
const (
	ConditionReady       = "Ready"
	ConditionProgressing = "Progressing"
	ConditionDegraded    = "Degraded"
	ConditionMigrating   = "Migrating"
)

// GPUFleetStatus sums up the GPUNodes.
type GPUFleetStatus struct {
	// Conditions are Ready, Progressing, Degraded and Migrating.
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
	// Nodes is how many nodes have NVIDIA GPUs, or may have.
	// +optional
	Nodes int32 `json:"nodes"`
	// Stages counts them by their stage.
	Stages map[string]int32 `json:"stages,omitempty"`
	// WorstNodes are at most 20 that are not ready, the worst first.
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=20
	WorstNodes []NodeProblem `json:"worstNodes,omitempty"`
}

// NodeProblem is why a node is not ready.
type NodeProblem struct {
	Name   string `json:"name"`
	Stage  string `json:"stage"`
	Reason string `json:"reason"`
}
