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
// +kubebuilder:metadata:annotations="apportion.dev/crd-revision=6"
// +kubebuilder:subresource:status
// +kubebuilder:validation:XValidation:rule="self.metadata.name == 'default'",message="a cluster has one GPUFleet, named default; use profiles for nodes that differ"
// +kubebuilder:printcolumn:name=Nodes,type=integer,JSONPath=.status.nodes
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Healthy,type=string,JSONPath=`.status.conditions[?(@.type=="Healthy")].status`
// +kubebuilder:printcolumn:name=Migrating,type=string,JSONPath=`.status.conditions[?(@.type=="Migrating")].status`
// +kubebuilder:printcolumn:name=Degraded,type=string,JSONPath=`.status.conditions[?(@.type=="Degraded")].message`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=.metadata.creationTimestamp
type GPUFleet struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// The desired state. All fields are optional.
	// +optional
	// +nullable
	Spec GPUFleetSpec `json:"spec"`
	// A summary of the GPUNodes.
	// +kubebuilder:default={"observedGeneration":-1}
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
	// The labels of the nodes on which the driver runs. Nodes without an NVIDIA
	// GPU need no exception: they are not counted.
	// +nullable
	NodeSelector map[string]string `json:"nodeSelector,omitempty"`
	// Replaces the tolerations of the driver's pods. Those for NoExecute taints in general and for
	// the provisioner's taints are kept.
	// +listType=atomic
	// +nullable
	Tolerations []corev1.Toleration `json:"tolerations,omitempty"`
	// The image of the driver's pods, with its tag.
	Image string `json:"image,omitempty"`
	// The NVIDIA driver on the nodes.
	// +optional
	// +nullable
	Driver Driver `json:"driver,omitzero"`
	// Settings for some nodes. A node has the first that matches.
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=32
	// +nullable
	Profiles []Profile `json:"profiles,omitempty"`
	// Whether nodes get the labels of GPU Feature Discovery. It can only turn off what
	// the chart has turned on.
	Labels *bool `json:"labels,omitempty"`
	// Whether the exporter runs. It can only turn off what the chart has turned on.
	Exporter *bool `json:"exporter,omitempty"`
	// What follows from GPU faults. Merged with the chart's settings; a profile's are merged with the fleet's.
	// +optional
	// +nullable
	Health Health `json:"health,omitzero"`
	// How nodes that have a classic device plugin are treated.
	// +optional
	// +nullable
	Migration Migration `json:"migration,omitzero"`
	// How nodes are moved to driver.version.
	// +optional
	// +nullable
	Upgrade Upgrade `json:"upgrade,omitzero"`
	// Set by the chart: the SHA-256 of the DaemonSets that it gives to the operator. The fleet is
	// not Ready until an operator with these has rolled them out.
	// +kubebuilder:validation:MaxLength=64
	TemplatesChecksum string `json:"templatesChecksum,omitempty"`
}

// Driver is about the NVIDIA driver on the nodes.
type Driver struct {
	// The directory under which it is installed, such as /run/nvidia/driver.
	// +kubebuilder:validation:Pattern=`^/`
	Root string `json:"root,omitempty"`
	// The version that nodes are to have, such as 590.44.01. The operator empties each node
	// that has another and labels it apportion.dev/install-driver; it installs nothing itself.
	// +kubebuilder:validation:Pattern=`^[0-9]{1,5}(\.[0-9]{1,5}){1,2}$`
	Version string `json:"version,omitempty"`
}

// Profile is settings for the nodes with some labels.
type Profile struct {
	// The suffix of the name of the profile's DaemonSet.
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:XValidation:rule="self != 'none'",message="none is the name for nodes without a profile"
	Name string `json:"name"`
	// The labels of its nodes; without any it matches all.
	// +nullable
	NodeSelector map[string]string `json:"nodeSelector,omitempty"`
	// How these nodes offer their GPUs.
	// +optional
	// +nullable
	Config NodeConfig `json:"config,omitzero"`
}

// NodeConfig says how a node offers its GPUs.
type NodeConfig struct {
	// MIG partitions that are created on demand.
	// +optional
	// +nullable
	Partitions Partitions `json:"partitions,omitzero"`
	// Shares of GPUs and of partitions.
	// +optional
	// +nullable
	Sharing Sharing `json:"sharing,omitzero"`
	// Sharing for some GPU products, in place of the chart's sharing.products. The first entry that
	// matches replaces sharing as a whole.
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=32
	// +nullable
	Products []ProductSharing `json:"products,omitempty"`
	// Whether GPUs are also offered to virtual machines. Experimental.
	Passthrough *bool `json:"passthrough,omitempty"`
	// More GPUs to exclude: UUIDs, PCI addresses or product names.
	// +listType=atomic
	// +kubebuilder:validation:items:Pattern=`^[^,"]+$`
	// +nullable
	Exclude []string `json:"exclude,omitempty"`
	// What follows from GPU faults. Merged with the chart's settings; a profile's are merged with the fleet's.
	// +optional
	// +nullable
	Health Health `json:"health,omitzero"`
}

// Partitions is about MIG partitions that are created on demand.
type Partitions struct {
	// Whether they are offered.
	Enabled *bool `json:"enabled,omitempty"`
	// The MIG profiles that are offered, such as 1g.10gb or 3g.*.
	// +listType=atomic
	// +kubebuilder:validation:items:Pattern=`^[-+.*?a-z0-9]+$`
	// +nullable
	Profiles []string `json:"profiles,omitempty"`
	// The device plugin's MIG strategy: with mixed, partitions serve nvidia.com/mig-<profile>; with
	// single, nvidia.com/gpu. single needs the chart's deviceClasses.extended.enabled.
	// +kubebuilder:validation:Enum=mixed;single
	Strategy string `json:"strategy,omitempty"`
	// Time-slicing of the partitions of some profiles, unless they serve nvidia.com/gpu. The first
	// entry that matches applies.
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=32
	// +nullable
	Replicas []PartitionReplicas `json:"replicas,omitempty"`
	// Whether a node's whole GPUs are published before its partitions, which saves kube-scheduler
	// time. A request that matches both then gets a whole GPU.
	WholeGPUsFirst *bool `json:"wholeGPUsFirst,omitempty"`
}

// PartitionReplicas is the time-slicing of the partitions of one MIG profile.
type PartitionReplicas struct {
	// The MIG profile, such as 1g.10gb or 1g.*.
	// +kubebuilder:validation:Pattern=`^[-+.*?a-z0-9]+$`
	Profile string `json:"profile"`
	// How many pods that name no amounts share one partition.
	// +kubebuilder:validation:Minimum=1
	Replicas int32 `json:"replicas"`
	// Whether they ask for nvidia.com/mig-<profile>.shared.
	Rename bool `json:"rename,omitempty"`
}

// Sharing is about shares of GPUs and of partitions.
type Sharing struct {
	// Whether they are offered.
	Enabled *bool `json:"enabled,omitempty"`
	// How many one device has at most; 0 for as many as its memory allows.
	// +kubebuilder:validation:Minimum=0
	MaxShares *int32 `json:"maxShares,omitempty"`
	// The memory of the smallest share, such as 2Gi.
	// +kubebuilder:validation:Pattern=`^[0-9]+(Mi|Gi)$`
	MinMemory string `json:"minMemory,omitempty"`
	// The memory of each GPU that no share gets, such as 512Mi.
	// +kubebuilder:validation:Pattern=`^[0-9]+(Mi|Gi)$`
	ReservedMemory string `json:"reservedMemory,omitempty"`
	// How many pods that name no amounts, such as those with nvidia.com/gpu: 1, share a GPU; with 0
	// or 1 each gets a whole GPU.
	// +kubebuilder:validation:Minimum=0
	Replicas *int32 `json:"replicas,omitempty"`
	// How replicas share a GPU: time-slicing, without limits, or mps, with equal parts of its memory
	// and compute.
	// +kubebuilder:validation:Enum=time-slicing;mps
	Strategy string `json:"strategy,omitempty"`
	// Whether pods ask for replicas as nvidia.com/gpu.shared. It needs the chart's
	// deviceClasses.extended.enabled.
	Rename *bool `json:"rename,omitempty"`
}

// ProductSharing is about shares of some GPU products.
type ProductSharing struct {
	// A product name or a pattern, such as NVIDIA L4*.
	// +kubebuilder:validation:MinLength=1
	Product string `json:"product"`
	Sharing `json:",inline"`
}

// Health says what follows from faults of GPUs. A profile's settings are added to the fleet's.
type Health struct {
	// The effects of the health taint by its value, such as lost: NoExecute.
	// +nullable
	Effects map[string]TaintEffect `json:"effects,omitempty"`
	// Xid errors after which a GPU is still used.
	// +listType=atomic
	// +nullable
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
	// Fence (the default) to leave such nodes to the device plugin, Replace to take it off
	// them, or Off to ignore it, which can put a GPU into two pods.
	// +kubebuilder:validation:Enum="Off";Fence;Replace
	Mode string `json:"mode,omitempty"`
	// How many nodes are switching or draining at most; 1 by default.
	// +kubebuilder:validation:Minimum=1
	MaxParallel int32 `json:"maxParallel,omitempty"`
	// How long after a node was chosen its old pods are evicted, such as 24h. Without
	// one they run to their end.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:Pattern=`^([0-9]{1,5}[hms]){1,3}$`
	Deadline *metav1.Duration `json:"deadline,omitempty"`
	// If true, no more nodes are started and no pods are evicted.
	Pause bool `json:"pause,omitempty"`
	// The node label that removes the device plugin from a node. The default is
	// nvidia.com/gpu.deploy.device-plugin=false, which the NVIDIA GPU Operator honors.
	// +nullable
	DevicePluginOffLabel *NodeLabel `json:"devicePluginOffLabel,omitempty"`
	// The checks that must pass before Replace moves the first node.
	// +nullable
	Preflight *Preflight `json:"preflight,omitempty"`
}

// OffLabel is the node label that removes the device plugin.
func (m Migration) OffLabel() NodeLabel {
	if m.DevicePluginOffLabel != nil {
		return *m.DevicePluginOffLabel
	}
	return NodeLabel{Key: LabelDevicePlugin, Value: "false"}
}

// Preflight is about the checks that must pass before the first node is moved.
type Preflight struct {
	// The names of checks whose blockers are accepted, as for apportion preflight --ignore.
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=63
	// +nullable
	Ignore []string `json:"ignore,omitempty"`
}

// NodeLabel is a label of a Node.
type NodeLabel struct {
	// The label's key.
	// +kubebuilder:validation:MaxLength=317
	// +kubebuilder:validation:Pattern=`^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$`
	Key string `json:"key"`
	// The label's value.
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$`
	Value string `json:"value"`
}

// Upgrade is about moving nodes to driver.version.
type Upgrade struct {
	// How many nodes are being upgraded at most; 1 by default.
	// +kubebuilder:validation:Minimum=1
	MaxUnavailable int32 `json:"maxUnavailable,omitempty"`
	// How long each step of a node may take before the fleet is Degraded; 1h by
	// default.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:Pattern=`^([0-9]{1,5}[hms]){1,3}$`
	Deadline *metav1.Duration `json:"deadline,omitempty"`
	// If true, pods that still hold GPUs at the deadline are evicted.
	Evict bool `json:"evict,omitempty"`
	// If true, no more nodes are started and no pods are evicted.
	Pause bool `json:"pause,omitempty"`
}

// Types of a GPUFleet's conditions.
const (
	// ConditionReady says that the spec is rolled out, and ConditionStalled that it will not be
	// without a change. They follow kstatus, by which Helm 4 and Flux wait. The second is absent
	// unless it is true.
	ConditionReady   = "Ready"
	ConditionStalled = "Stalled"
	// ConditionHealthy says that all nodes and their GPUs are in order.
	ConditionHealthy     = "Healthy"
	ConditionProgressing = "Progressing"
	ConditionDegraded    = "Degraded"
	ConditionMigrating   = "Migrating"
	// ConditionPreflightPassed is present only in the migration mode Replace.
	ConditionPreflightPassed = "PreflightPassed"
)

// GPUFleetStatus sums up the GPUNodes.
type GPUFleetStatus struct {
	// The generation that the status is about; -1 until the operator has seen the GPUFleet.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Ready, Healthy, Progressing, Degraded and Migrating; Stalled while an update has halted; in the
	// migration mode Replace also PreflightPassed.
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
	// How many nodes have NVIDIA GPUs, or may have.
	// +optional
	Nodes int32 `json:"nodes"`
	// The number of those nodes in each stage.
	Stages map[string]int32 `json:"stages,omitempty"`
	// At most 20 nodes that are not ready, the worst first.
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
