package manifests

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests/internal/workloads"
)

// Objects are what was read, each kind in the order of the files. The pods of one template share
// the slices and maps of their specs.
type Objects struct {
	simulate.Input
	// Templates are slices of instance types and not of nodes: those with the label
	// node.kubernetes.io/instance-type and without a node.
	Templates       []*resourceapi.ResourceSlice
	PriorityClasses []*schedulingv1.PriorityClass
	// NodePools are Karpenter's. They are also among Ignored, from which a caller that uses them removes them.
	NodePools []*karpenterv1.NodePool

	// UsedNamespaces are those that the objects are in.
	UsedNamespaces []string
	// Ignored are objects of other kinds.
	Ignored []Ignored
	// Unplanned are objects that ask for GPUs and whose pods cannot be predicted.
	// [Objects.MergeInto] adds those that ask for the extended resources of a cluster's classes.
	Unplanned []Unplanned

	workloads []*workloads.Object
	// made are the Pods that were made for workloads.
	made sets.Set[*corev1.Pod]
	// exported are the Pods that may have been read from the cluster, and count as new ones.
	exported sets.Set[*corev1.Pod]
	// workloadOf is nil until the pods are made.
	workloadOf func(*corev1.Pod) *workloads.Object
	// domainTemplates are those that the operator creates for the ComputeDomains.
	domainTemplates []*resourceapi.ResourceClaimTemplate
	// described are the kinds of [Options.WorkloadKinds].
	described []workloads.Description
	// harmless and skipped are sorted into Ignored and Unplanned.
	harmless []Ignored
	skipped  []skipped
	// aboutWorkloads are warnings.
	aboutWorkloads []string
	// namespaces are the used ones, and generated the next number for each generateName.
	namespaces map[string]bool
	generated  map[string]int
	// missingClasses are PriorityClasses that pods name.
	missingClasses []string
	// seen says where an object was first read.
	seen   map[string]string
	budget *budget
	// notPending counts the pods of the files that are on a node or finished.
	notPending int
	// notes are warnings about the files' text; moreNotes counts those beyond maxNotes.
	notes     []string
	moreNotes int
}

// Ignored is an object that does not matter here, or one that asks for no GPUs and whose pods cannot
// be predicted.
type Ignored struct {
	Kind, Name string
}

// Unplanned is an object that asks for GPUs and whose pods cannot be predicted.
type Unplanned = simulate.Unplanned

// Warnings say what else there is to know about the files, in one line each.
func (o *Objects) Warnings() []string {
	warnings := append(o.readingWarnings(), o.aboutWorkloads...)
	if ignored := o.ignored(); ignored != "" {
		warnings = append(warnings, ignored)
	}
	if len(o.DaemonSets) > 0 && len(o.Pods) == 0 {
		warnings = append(warnings, "A DaemonSet gets no nodes of its own, and its pods are not listed: they only take their part of each node. "+
			"Add a workload to see what is left for it")
	}
	if len(o.missingClasses) > 0 {
		warnings = append(warnings, "Not in the files, so treated as priority 0: PriorityClass "+strings.Join(o.missingClasses, ", "))
	}
	return warnings
}

// ignored lists the names of the ignored objects, by kind.
func (o *Objects) ignored() string {
	var kinds []string
	names := map[string][]string{}
	for _, i := range o.Ignored {
		if names[i.Kind] == nil {
			kinds = append(kinds, i.Kind)
		}
		names[i.Kind] = append(names[i.Kind], i.Name)
	}
	if len(kinds) == 0 {
		return ""
	}
	slices.Sort(kinds)
	for i, kind := range kinds {
		if all := names[kind]; len(all) > 3 {
			kinds[i] = fmt.Sprintf("%s (%d)", kind, len(all))
		} else {
			kinds[i] = kind + " " + strings.Join(all, ", ")
		}
	}

	// Harmless objects create no pods.
	if slices.Equal(o.Ignored, o.harmless) {
		return "Ignored: " + strings.Join(kinds, "; ")
	}
	return "Ignored, along with any pods they create (specify those as Pods): " + strings.Join(kinds, "; ")
}
