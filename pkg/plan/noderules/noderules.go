// Package noderules has a case for each rule that keeps a pod off a node. The planner's tests fail for
// a rule without one, and for a class, cache, kind of pods or comparison with live pods that loses what
// the rule reads.
package noderules

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// Case is a cluster of one node. The rule keeps Pod off it, and not Plain, unless that is nil.
type Case struct {
	simulate.Input
	Node       *corev1.Node
	Pod, Plain *corev1.Pod
}

// Cases has the changes that break each rule, by the name of its method in snapshot.Filter.
var Cases = map[string]func(*Case){
	"deleted": func(c *Case) {
		c.Node.DeletionTimestamp = new(metav1.Unix(1, 0))
		c.Plain = nil
	},
	"allocatable": func(c *Case) {
		c.Node.Status.Allocatable = nil
		c.Plain = nil
	},
	"taints": func(c *Case) {
		c.Node.Spec.Taints = []corev1.Taint{{Key: "team", Effect: corev1.TaintEffectNoSchedule}}
		c.Plain.Spec.Tolerations = []corev1.Toleration{{Key: "team"}}
	},
	"cordon": func(c *Case) {
		c.Node.Spec.Unschedulable = true
		c.Plain.Spec.Tolerations = []corev1.Toleration{{Key: corev1.TaintNodeUnschedulable}}
	},
	"labels":      func(c *Case) { c.Pod.Spec.NodeSelector = map[string]string{"pool": "other"} },
	"offered":     func(c *Case) { c.request("example.com/card") },
	"resources":   func(c *Case) { c.request(corev1.ResourceCPU) },
	"ports":       (*Case).takePort,
	"daemonPorts": (*Case).takePort, // It reads the same of a pod.
	"volumeZones": func(c *Case) {
		c.mountDisk().AllowedTopologies = []corev1.TopologySelectorTerm{{MatchLabelExpressions: []corev1.TopologySelectorLabelRequirement{{Key: "rack", Values: []string{"far"}}}}}
	},
	"volumeLimits": func(c *Case) {
		full := storagev1.CSINodeDriver{Name: c.mountDisk().Provisioner, Allocatable: &storagev1.VolumeNodeResources{Count: new(int32(0))}}
		c.CSINodes = []*storagev1.CSINode{{Name: c.Node.Name, Spec: storagev1.CSINodeSpec{Drivers: []storagev1.CSINodeDriver{full}}}}
	},
	"declaredFeatures": func(c *Case) {
		c.Node.Status.DeclaredFeatures = []string{"UserNamespacesHostNetworkSupport"}
		c.Plain.Spec.HostNetwork = true
		c.Plain.Spec.HostUsers = new(false)
		c.Pod.Spec.Containers[0].RestartPolicyRules = []corev1.ContainerRestartRule{{Action: corev1.ContainerRestartRuleActionRestartAllContainers}}
	},
}

// New returns the case of a rule. Pod is planned first, so that Plain would inherit its refusal.
func New(rule string) *Case {
	c := &Case{Node: &corev1.Node{Name: "node"}}
	c.Node.Status.Allocatable = corev1.ResourceList{corev1.ResourcePods: resource.MustParse("9")}
	c.Nodes = []*corev1.Node{c.Node}
	c.Pod = c.addPod("a-refused")
	c.Plain = c.addPod("b-plain")

	Cases[rule](c)
	return c
}

func (c *Case) addPod(name string) *corev1.Pod {
	pod := &corev1.Pod{Namespace: "default", Name: name, UID: types.UID(name), Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "work"}}}}
	c.Pods = append(c.Pods, pod)
	return pod
}

func (c *Case) request(name corev1.ResourceName) {
	c.Pod.Spec.Containers[0].Resources.Requests = corev1.ResourceList{name: resource.MustParse("1")}
}

func (c *Case) takePort() {
	holder := c.addPod(fmt.Sprint("holder-", len(c.Pods)))
	holder.Spec.NodeName = c.Node.Name
	holder.Spec.Containers[0].Ports = []corev1.ContainerPort{{HostPort: 80}}
	c.Pod.Spec.Containers[0].Ports = holder.Spec.Containers[0].Ports
}

func (c *Case) mountDisk() *storagev1.StorageClass {
	c.StorageClasses = []*storagev1.StorageClass{{Name: "disk", Provisioner: "disk.example.com"}}
	claim := &corev1.PersistentVolumeClaimTemplate{Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: new("disk")}}
	c.Pod.Spec.Volumes = []corev1.Volume{{Name: "disk", Ephemeral: &corev1.EphemeralVolumeSource{VolumeClaimTemplate: claim}}}
	return c.StorageClasses[0]
}
