// Package volumes knows what a pod's persistent volumes require of its node: labels, and room
// within a CSI driver's attachment limit. It follows kube-scheduler's VolumeBinding, VolumeZone and
// NodeVolumeLimits plugins, and assumes that an unbound claim will be provisioned.
package volumes

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/util/podstatus"
)

// Index finds the volumes of pods.
type Index struct {
	claims  map[string]*corev1.PersistentVolumeClaim
	volumes map[string]*corev1.PersistentVolume
	classes map[string]*storagev1.StorageClass
	// soleUsers has the name of the pod that has each claim with the mode ReadWriteOncePod.
	soleUsers map[string]string
}

// NewIndex keeps the objects, which must not be changed.
func NewIndex(claims []*corev1.PersistentVolumeClaim, volumes []*corev1.PersistentVolume, classes []*storagev1.StorageClass) *Index {
	x := &Index{map[string]*corev1.PersistentVolumeClaim{}, map[string]*corev1.PersistentVolume{}, map[string]*storagev1.StorageClass{}, map[string]string{}}
	for _, c := range claims {
		x.claims[c.Namespace+"/"+c.Name] = c
	}
	for _, v := range volumes {
		x.volumes[v.Name] = v
	}
	for _, c := range classes {
		x.classes[c.Name] = c
	}
	return x
}

// Reserve gives a pod those of its claims that only one pod may use, unless another has them.
func (x *Index) Reserve(pod *corev1.Pod) {
	for _, v := range pod.Spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}

		id := pod.Namespace + "/" + v.PersistentVolumeClaim.ClaimName
		if claim := x.claims[id]; claim != nil && x.soleUsers[id] == "" && slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteOncePod) {
			x.soleUsers[id] = pod.Name
		}
	}
}

// Attachment is a volume of a CSI driver.
type Attachment struct{ Driver, ID string }

// Needs are what one pod's volumes require.
type Needs struct {
	// Selectors must all match its node.
	Selectors   []*corev1.NodeSelector
	Attachments []Attachment
	// Problem says why no node will do, empty if one may.
	Problem string
}

// Of looks up a pod's volumes.
func (x *Index) Of(pod *corev1.Pod) Needs {
	var n Needs
	for _, v := range pod.Spec.Volumes {
		name := claimName(pod, &v)
		if v.PersistentVolumeClaim == nil && v.Ephemeral == nil {
			continue
		}
		id := pod.Namespace + "/" + name
		claim := x.claims[id]
		if claim == nil && v.Ephemeral != nil && v.Ephemeral.VolumeClaimTemplate != nil {
			claim = &corev1.PersistentVolumeClaim{Spec: v.Ephemeral.VolumeClaimTemplate.Spec}
		}
		if problem := x.add(&n, id, claim); problem != "" && n.Problem == "" {
			n.Problem = "PersistentVolumeClaim " + name + " " + problem
		}
		if user := x.soleUsers[id]; user != "" && user != pod.Name && n.Problem == "" {
			n.Problem = "pod " + user + " uses its PersistentVolumeClaim " + name + ", whose access mode ReadWriteOncePod allows no other"
		}
	}
	return n
}

func (x *Index) add(n *Needs, id string, claim *corev1.PersistentVolumeClaim) (problem string) {
	switch {
	case claim == nil:
		return "is missing: create it in the pod's namespace"
	case claim.Spec.VolumeName != "":
		volume := x.volumes[claim.Spec.VolumeName]
		if volume == nil {
			return "names PersistentVolume " + claim.Spec.VolumeName + ", which is missing"
		}
		n.addBound(volume)
	default:
		class := x.classes[ptr.Deref(claim.Spec.StorageClassName, "")]
		if class != nil {
			n.addToCome(id, class)
		}
		waits := class != nil && ptr.Deref(class.VolumeBindingMode, "") == storagev1.VolumeBindingWaitForFirstConsumer
		// A claim from a file has no phase, and will be bound once it is applied.
		if !waits && claim.Status.Phase != "" {
			return "is not bound yet"
		}
	}
	if claim.DeletionTimestamp != nil {
		return "is being deleted"
	}
	return ""
}

func (n *Needs) addBound(volume *corev1.PersistentVolume) {
	if csi := volume.Spec.CSI; csi != nil {
		n.Attachments = append(n.Attachments, Attachment{csi.Driver, csi.VolumeHandle})
	}
	if a := volume.Spec.NodeAffinity; a != nil && a.Required != nil {
		n.require(a.Required.DeepCopy().NodeSelectorTerms)
	}
	for _, key := range []string{corev1.LabelTopologyZone, corev1.LabelFailureDomainBetaZone} {
		if zones := volume.Labels[key]; zones != "" {
			n.require([]corev1.NodeSelectorTerm{
				{MatchExpressions: []corev1.NodeSelectorRequirement{{Key: key, Operator: corev1.NodeSelectorOpIn, Values: strings.Split(zones, "__")}}},
				{MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelTopologyZone, Operator: corev1.NodeSelectorOpDoesNotExist}}},
			})
		}
	}
}

func (n *Needs) addToCome(id string, class *storagev1.StorageClass) {
	n.Attachments = append(n.Attachments, Attachment{class.Provisioner, "for " + id})
	var terms []corev1.NodeSelectorTerm
	for _, allowed := range class.AllowedTopologies {
		var term corev1.NodeSelectorTerm
		for _, e := range allowed.MatchLabelExpressions {
			term.MatchExpressions = append(term.MatchExpressions, corev1.NodeSelectorRequirement{Key: e.Key, Operator: corev1.NodeSelectorOpIn, Values: e.Values})
		}
		terms = append(terms, term)
	}
	if len(terms) > 0 {
		n.require(terms)
	}
}

// zoneKeys are other names for the zone label, which a node gets only once its CSI drivers run.
var zoneKeys = []string{corev1.LabelFailureDomainBetaZone, "topology.ebs.csi.aws.com/zone", "topology.gke.io/zone", "topology.disk.csi.azure.com/zone"}

func (n *Needs) require(terms []corev1.NodeSelectorTerm) {
	for _, term := range terms {
		for i, e := range term.MatchExpressions {
			if slices.Contains(zoneKeys, e.Key) && !slices.Contains(e.Values, "") { // Azure's disks without a zone
				term.MatchExpressions[i].Key = corev1.LabelTopologyZone
			}
		}
	}
	n.Selectors = append(n.Selectors, &corev1.NodeSelector{NodeSelectorTerms: terms})
}

// Limits is how many volumes each driver can attach to a node. Drivers not listed have no limit.
func Limits(node *storagev1.CSINode) map[string]int {
	limits := map[string]int{}
	for _, d := range node.Spec.Drivers {
		if d.Allocatable != nil && d.Allocatable.Count != nil {
			limits[d.Name] = int(*d.Allocatable.Count)
		}
	}
	return limits
}

// Refusal says why a node cannot attach more volumes, empty if it can. A volume that several pods
// use counts once.
func Refusal(more, attached []Attachment, limits map[string]int) string {
	for _, a := range more {
		limit, limited := limits[a.Driver]
		if !limited || slices.Contains(attached, a) {
			continue
		}
		all := map[string]bool{}
		for _, other := range slices.Concat(attached, more) {
			if other.Driver == a.Driver {
				all[other.ID] = true
			}
		}
		if len(all) > limit {
			return fmt.Sprintf("it can attach %d volumes of %s, and would need %d", limit, a.Driver, len(all))
		}
	}
	return ""
}

// Doubt says what [Index.Of] only assumes about a pod's volumes; empty if nothing. pods are all pods.
func (x *Index) Doubt(pod *corev1.Pod, pods []*corev1.Pod) string {
	for _, v := range pod.Spec.Volumes {
		if v.ISCSI != nil || v.RBD != nil || v.GCEPersistentDisk != nil || v.AWSElasticBlockStore != nil {
			return "its volume " + v.Name + " names a disk, and it is not known whether another pod has that"
		}
		name := claimName(pod, &v)
		if name == "" {
			continue
		}
		claim := x.claims[pod.Namespace+"/"+name]
		if claim == nil || claim.Spec.VolumeName == "" && !x.followsPod(claim) {
			return "its PersistentVolumeClaim " + name + " is not bound, and it is not known on which nodes it can be"
		}
		shared := slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteMany) || slices.Contains(claim.Spec.AccessModes, corev1.ReadOnlyMany)
		for _, other := range pods {
			if shared || other.Namespace != pod.Namespace || other.Spec.NodeName == "" || podstatus.Ended(other) {
				continue
			}
			if slices.ContainsFunc(other.Spec.Volumes, func(v corev1.Volume) bool { return claimName(other, &v) == name }) {
				return "pod " + other.Name + " uses its PersistentVolumeClaim " + name + ", whose access mode may allow no other"
			}
		}
	}
	return ""
}

// followsPod says whether a claim's volume is created wherever its pod goes. Whether the storage has
// room there is not known.
func (x *Index) followsPod(claim *corev1.PersistentVolumeClaim) bool {
	class := x.classes[ptr.Deref(claim.Spec.StorageClassName, "")]
	return class != nil && ptr.Deref(class.VolumeBindingMode, "") == storagev1.VolumeBindingWaitForFirstConsumer &&
		class.Provisioner != "" && class.Provisioner != "kubernetes.io/no-provisioner" && claim.Spec.Selector == nil
}

// claimName is empty for a volume without a claim.
func claimName(pod *corev1.Pod, v *corev1.Volume) string {
	switch {
	case v.PersistentVolumeClaim != nil:
		return v.PersistentVolumeClaim.ClaimName
	case v.Ephemeral != nil:
		return pod.Name + "-" + v.Name
	}
	return ""
}
