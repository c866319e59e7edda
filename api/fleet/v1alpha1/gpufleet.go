package v1alpha1

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// FleetName is the name of a cluster's one GPUFleet.
const FleetName = "default"

// GPUFleet tells Apportion's operator on which nodes to run Apportion, and with which settings.
// It also controls the migration from NVIDIA's device plugin and upgrades of the NVIDIA driver.
// Settings that you omit come from the Helm chart's values.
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
	// The labels of the nodes on which Apportion runs. You do not need to exclude nodes without an
	// NVIDIA GPU, because the fleet does not count them.
	// +nullable
	NodeSelector map[string]string `json:"nodeSelector,omitempty"`
	// Replaces the chart's tolerations for Apportion's DaemonSets. NoExecute taints and the taints
	// that the provisioner and preemption set are always tolerated.
	// +listType=atomic
	// +nullable
	Tolerations []corev1.Toleration `json:"tolerations,omitempty"`
	// The container image of Apportion's DaemonSets, including the tag.
	Image string `json:"image,omitempty"`
	// The NVIDIA driver on the nodes.
	// +optional
	// +nullable
	Driver Driver `json:"driver,omitzero"`
	// Settings for groups of nodes. Each node uses the first profile that matches its labels.
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=32
	// +nullable
	Profiles []Profile `json:"profiles,omitempty"`
	// Whether Apportion sets the node labels of GPU Feature Discovery. This field can disable the
	// labels, but cannot enable them if they are disabled in the chart.
	Labels *bool `json:"labels,omitempty"`
	// Whether the metrics exporter runs. This field can disable the exporter, but cannot enable it if
	// it is disabled in the chart.
	Exporter *bool `json:"exporter,omitempty"`
	// How Apportion responds to GPU faults. The health settings of the chart, the fleet and the
	// node's profile are merged.
	// +optional
	// +nullable
	Health Health `json:"health,omitzero"`
	// How Apportion treats nodes that run NVIDIA's device plugin.
	// +optional
	// +nullable
	Migration Migration `json:"migration,omitzero"`
	// How nodes are upgraded to the NVIDIA driver version in driver.version.
	// +optional
	// +nullable
	Upgrade Upgrade `json:"upgrade,omitzero"`
	// The SHA-256 checksum of the DaemonSet templates that the chart gives to the operator. The chart
	// sets this field. The fleet is not Ready until the operator has rolled out these templates.
	// +kubebuilder:validation:MaxLength=64
	TemplatesChecksum string `json:"templatesChecksum,omitempty"`
}

// Driver describes the NVIDIA driver on the nodes.
type Driver struct {
	// The directory under which the NVIDIA driver is installed, such as /run/nvidia/driver.
	// +kubebuilder:validation:Pattern=`^/`
	Root string `json:"root,omitempty"`
	// The desired version of the NVIDIA driver, such as 590.44.01. The operator drains the GPUs of
	// each node that has a different version, and then labels the node apportion.dev/install-driver.
	// The operator does not install the NVIDIA driver itself.
	// +kubebuilder:validation:Pattern=`^[0-9]{1,5}(\.[0-9]{1,5}){1,2}$`
	Version string `json:"version,omitempty"`
}

// Profile holds the settings for a group of nodes that is selected by labels.
type Profile struct {
	// The name of the profile. It is appended to the name of the profile's DaemonSet.
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:XValidation:rule="self != 'none'",message="none is the name for nodes without a profile"
	Name string `json:"name"`
	// The labels of the nodes that use this profile. An empty selector matches all nodes.
	// +nullable
	NodeSelector map[string]string `json:"nodeSelector,omitempty"`
	// How these nodes offer their GPUs.
	// +optional
	// +nullable
	Config NodeConfig `json:"config,omitzero"`
}

// NodeConfig says how a node offers its GPUs.
type NodeConfig struct {
	// Settings for Multi-Instance GPU (MIG) partitions that are created on demand.
	// +optional
	// +nullable
	Partitions Partitions `json:"partitions,omitzero"`
	// Settings for sharing a GPU or a partition between claims.
	// +optional
	// +nullable
	Sharing Sharing `json:"sharing,omitzero"`
	// Sharing settings for specific GPU products. This list replaces the chart's sharing.products. A
	// GPU uses the first entry that matches, and then ignores all settings in the sharing field.
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=32
	// +nullable
	Products []ProductSharing `json:"products,omitempty"`
	// Whether GPUs are also offered to virtual machines. Experimental.
	Passthrough *bool `json:"passthrough,omitempty"`
	// GPUs that Apportion does not offer, in addition to those that the chart excludes. Specify
	// UUIDs, PCI addresses or product names.
	// +listType=atomic
	// +kubebuilder:validation:items:Pattern=`^[^,"]+$`
	// +nullable
	Exclude []string `json:"exclude,omitempty"`
	// How Apportion responds to GPU faults. The health settings of the chart, the fleet and the
	// node's profile are merged.
	// +optional
	// +nullable
	Health Health `json:"health,omitzero"`
}

// Partitions configures MIG partitions that are created on demand.
type Partitions struct {
	// Whether nodes offer on-demand partitions.
	Enabled *bool `json:"enabled,omitempty"`
	// The MIG profiles that are offered, such as 1g.10gb or 3g.*.
	// +listType=atomic
	// +kubebuilder:validation:items:Pattern=`^[-+.*?a-z0-9]+$`
	// +nullable
	Profiles []string `json:"profiles,omitempty"`
	// The MIG strategy, as in NVIDIA's device plugin. With mixed, pods request partitions as
	// nvidia.com/mig-<profile>. With single, pods request partitions as nvidia.com/gpu, which
	// requires the chart value deviceClasses.extended.enabled.
	// +kubebuilder:validation:Enum=mixed;single
	Strategy string `json:"strategy,omitempty"`
	// Time-slicing settings for partitions, by MIG profile. The first entry that matches applies.
	// These settings do not apply to partitions that are offered as nvidia.com/gpu.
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
	// How many pods can share one partition if they do not request a specific amount, such as a
	// memory size.
	// +kubebuilder:validation:Minimum=1
	Replicas int32 `json:"replicas"`
	// If true, pods request these replicas as nvidia.com/mig-<profile>.shared.
	Rename bool `json:"rename,omitempty"`
}

// Sharing configures shares of GPUs and of partitions.
type Sharing struct {
	// Whether nodes offer shares of GPUs and of partitions.
	Enabled *bool `json:"enabled,omitempty"`
	// The maximum number of shares per device. 0 allows as many shares as fit in the device's memory.
	// +kubebuilder:validation:Minimum=0
	MaxShares *int32 `json:"maxShares,omitempty"`
	// The memory of the smallest share, such as 2Gi.
	// +kubebuilder:validation:Pattern=`^[0-9]+(Mi|Gi)$`
	MinMemory string `json:"minMemory,omitempty"`
	// The amount of memory on each GPU that is never allocated to shares, such as 512Mi.
	// +kubebuilder:validation:Pattern=`^[0-9]+(Mi|Gi)$`
	ReservedMemory string `json:"reservedMemory,omitempty"`
	// How many pods can share one GPU if they do not request a specific amount of memory or compute,
	// such as pods that request nvidia.com/gpu: 1. With 0 or 1, each such pod gets a whole GPU.
	// +kubebuilder:validation:Minimum=0
	Replicas *int32 `json:"replicas,omitempty"`
	// How replicas share a GPU. With time-slicing, replicas have no limits. With mps (NVIDIA's
	// Multi-Process Service), each replica gets an equal part of the GPU's memory and compute.
	// +kubebuilder:validation:Enum=time-slicing;mps
	Strategy string `json:"strategy,omitempty"`
	// If true, pods request replicas as nvidia.com/gpu.shared. This requires the chart value
	// deviceClasses.extended.enabled.
	Rename *bool `json:"rename,omitempty"`
}

// ProductSharing holds the sharing settings for specific GPU products.
type ProductSharing struct {
	// A product name or a pattern, such as NVIDIA L4*.
	// +kubebuilder:validation:MinLength=1
	Product string `json:"product"`
	Sharing `json:",inline"`
}

// Health configures the response to GPU faults. A profile's settings are merged with the fleet's.
type Health struct {
	// Maps a value of the health taint to the taint's effect, for example lost: NoExecute.
	// +nullable
	Effects map[string]TaintEffect `json:"effects,omitempty"`
	// The Xid errors to ignore. A GPU stays in use after these errors.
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

// Migration configures how Apportion treats nodes that run NVIDIA's device plugin.
type Migration struct {
	// With Fence (the default), claims cannot get the GPUs of a node that runs NVIDIA's device
	// plugin. With Replace, the operator removes the device plugin and migrates the nodes to
	// Apportion. With Off, Apportion ignores the device plugin, so a GPU can be given to two pods.
	// +kubebuilder:validation:Enum="Off";Fence;Replace
	Mode string `json:"mode,omitempty"`
	// The maximum number of nodes that are Switching or Draining at the same time. Defaults to 1.
	// +kubebuilder:validation:Minimum=1
	MaxParallel int32 `json:"maxParallel,omitempty"`
	// How long after the start of a node's migration the operator evicts the pods that got their GPUs
	// from the device plugin, such as 24h. Without a deadline, these pods run until they finish.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:Pattern=`^([0-9]{1,5}[hms]){1,3}$`
	Deadline *metav1.Duration `json:"deadline,omitempty"`
	// If true, the operator does not begin work on any more nodes and does not evict pods.
	Pause bool `json:"pause,omitempty"`
	// The node label that removes the device plugin from a node. The default is
	// nvidia.com/gpu.deploy.device-plugin=false, which the NVIDIA GPU Operator honors.
	// +nullable
	DevicePluginOffLabel *NodeLabel `json:"devicePluginOffLabel,omitempty"`
	// The checks that must pass before the operator migrates the first node in Replace mode.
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

// Preflight configures the checks that must pass before the first node is migrated.
type Preflight struct {
	// The names of checks that must not block the migration, as with apportion preflight --ignore.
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

// Upgrade configures how nodes are upgraded to the NVIDIA driver version in driver.version.
type Upgrade struct {
	// The maximum number of nodes that are upgraded at the same time. Defaults to 1.
	// +kubebuilder:validation:Minimum=1
	MaxUnavailable int32 `json:"maxUnavailable,omitempty"`
	// How long each step of a node's upgrade may take before the fleet is Degraded. Defaults to 1h.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:Pattern=`^([0-9]{1,5}[hms]){1,3}$`
	Deadline *metav1.Duration `json:"deadline,omitempty"`
	// If true, pods that still hold GPUs at the deadline are evicted.
	Evict bool `json:"evict,omitempty"`
	// If true, the operator does not begin work on any more nodes and does not evict pods.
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
	// The generation of the GPUFleet that this status describes. The value is -1 until the operator
	// has seen the GPUFleet.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// The conditions Ready, Healthy, Progressing, Degraded and Migrating. Stalled is present only
	// while an update is halted. PreflightPassed is present only in the migration mode Replace.
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
	// The number of nodes that have, or may have, NVIDIA GPUs.
	// +optional
	Nodes int32 `json:"nodes"`
	// The number of GPU nodes in each stage. See status.stage of a GPUNode.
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
