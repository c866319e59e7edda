package manifests

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// isTemplate says whether a ResourceSlice belongs to an instance type rather than a node, like the
// slices that "apportion templates" prints.
func isTemplate(slice *resourceapi.ResourceSlice) bool {
	spec := slice.Spec
	return spec.NodeName == nil && spec.NodeSelector == nil && spec.AllNodes == nil && spec.PerDeviceNodeSelection == nil &&
		slice.Labels[corev1.LabelInstanceTypeStable] != ""
}

// MergeInto adds the objects to a cluster's. If two objects have the same name, the one from the
// files wins, as if it were applied: a claim keeps its allocation, and a live pod stays where it is
// unless the planner's rules tell it from the given one.
func (o *Objects) MergeInto(in *simulate.Input) {
	cluster := *in
	in.Nodes = merge(in.Nodes, o.Nodes)
	in.Slices = merge(in.Slices, o.Slices)
	in.TaintRules = merge(in.TaintRules, o.TaintRules)
	in.Classes = mergeClasses(in.Classes, o.Classes)
	o.findUnplanned(in.Classes)
	o.noteEditedClaims(in.Claims)
	in.Claims = mergeKeeping(in.Claims, o.Claims, keepAllocation)
	in.ClaimTemplates = merge(o.domainTemplates, merge(in.ClaimTemplates, o.ClaimTemplates)) // A domain overwrites none.
	in.Namespaces = mergeKeeping(in.Namespaces, o.Namespaces, keepLabels)
	in.DaemonSets = merge(in.DaemonSets, o.DaemonSets)
	in.Volumes = merge(in.Volumes, o.Volumes)
	in.StorageClasses = merge(in.StorageClasses, o.StorageClasses)
	in.CSINodes = merge(in.CSINodes, o.CSINodes)
	in.DisruptionBudgets = merge(in.DisruptionBudgets, o.DisruptionBudgets)
	// Only the cluster's have a status.
	in.Quotas, in.Jobs, in.StatefulSets = merge(o.Quotas, in.Quotas), merge(o.Jobs, in.Jobs), merge(o.StatefulSets, in.StatefulSets)
	in.VolumeClaims = merge(o.VolumeClaims, in.VolumeClaims) // Applying one does not unbind it.

	standIns := o.applyUpdates(&cluster, in)
	counted := o.checkNodeNames(in, cluster.Nodes, standIns)
	in.Pods = merge(in.Pods, o.Pods) // A pod whose node is missing can still be explained.
	o.Pods = counted
}

// mergeClasses gives classes from the files the creation times that applying them would: of two
// classes with one extended resource, the newer one serves it.
func mergeClasses(cluster, files []*resourceapi.DeviceClass) []*resourceapi.DeviceClass {
	var newest time.Time
	created := map[string]metav1.Time{}
	for _, class := range slices.Concat(files, cluster) {
		created[class.Name] = class.CreationTimestamp
		if class.CreationTimestamp.After(newest) {
			newest = class.CreationTimestamp.Time
		}
	}
	var applied []*resourceapi.DeviceClass
	for _, class := range files {
		class = class.DeepCopy()
		if class.CreationTimestamp = created[class.Name]; class.CreationTimestamp.IsZero() && !newest.IsZero() {
			class.CreationTimestamp = metav1.NewTime(newest.Add(time.Second))
		}
		applied = append(applied, class)
	}
	return merge(cluster, applied)
}

// keepAllocation gives a claim from the files the devices that it has in the cluster.
func keepAllocation(claim, cluster *resourceapi.ResourceClaim) {
	if claim.Status.Allocation == nil {
		claim.UID, claim.Status = cluster.UID, cluster.Status
	}
}

// keepLabels leaves a namespace from the files the labels that an administrator has given it.
func keepLabels(namespace, cluster *corev1.Namespace) {
	namespace.Labels = labels.Merge(cluster.Labels, namespace.Labels)
}

func merge[T metav1.Object](old, more []T) []T { return mergeKeeping(old, more, func(_, _ T) {}) }

// mergeKeeping is like merge, but calls keep to carry state over from the old object of the same name.
func mergeKeeping[T metav1.Object](old, more []T, keep func(object, old T)) []T {
	type name struct{ namespace, name string }
	newer := map[name]T{}
	for _, object := range more {
		newer[name{object.GetNamespace(), object.GetName()}] = object
	}
	kept := slices.DeleteFunc(slices.Clone(old), func(object T) bool {
		newest, replaced := newer[name{object.GetNamespace(), object.GetName()}]
		if replaced {
			keep(newest, object)
		}
		return replaced
	})
	return append(kept, more...)
}

// AddClasses adds DeviceClasses that are not among the files.
func (o *Objects) AddClasses(classes []*resourceapi.DeviceClass) {
	o.Classes = merge(classes, o.Classes)
}

// DriverClasses are the DeviceClasses that the chart makes with its default values, for
// a driver's name.
func DriverClasses(driver string) []*resourceapi.DeviceClass {
	extended := "nvidia.com/gpu"
	_, domain, _ := strings.Cut(driver, ".")
	gpus := classOfType(driver, driver, "gpu", &extended)
	gpus.Annotations = map[string]string{gpurequest.SettingsAnnotation: "{}"}
	return []*resourceapi.DeviceClass{gpus, classOfType(driver, "mig."+domain, "mig", nil)}
}

func classOfType(driver, name, deviceType string, extended *string) *resourceapi.DeviceClass {
	return &resourceapi.DeviceClass{
		Name: name,
		Spec: resourceapi.DeviceClassSpec{
			Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{
				Expression: `device.driver == "` + driver + `" && device.attributes["` + driver + `"].type == "` + deviceType + `"`,
			}}},
			ExtendedResourceName: extended,
		},
	}
}
