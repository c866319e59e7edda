// Package workload tells which pods and Events belong to a workload. It reads only pods, so it needs no
// permission to read the workloads themselves.
package workload

import (
	"regexp"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
)

// shortKinds are Kubernetes' kinds of workloads, by kubectl's names for them.
var shortKinds = map[string]string{
	"deploy": "deployment", "sts": "statefulset", "ds": "daemonset", "rs": "replicaset", "rc": "replicationcontroller", "job": "job", "cj": "cronjob",
}

// Name is KIND/NAME as the user has typed it. Its kind is empty if it names no workload.
type Name struct{ Kind, Name string }

// Parse reads KIND/NAME. Other kinds than Kubernetes' need their API group, as in
// pytorchjob.kubeflow.org: its dot tells them from a namespace.
func Parse(text string) Name {
	kind, name, _ := strings.Cut(text, "/")
	w := Name{Kind: kind, Name: name}
	known := strings.Contains(kind, ".")
	for _, long := range shortKinds {
		known = known || w.isKind(long)
	}
	if !known || name == "" || strings.Contains(name, "/") {
		return Name{}
	}
	return w
}

func (w Name) isKind(kind string) bool {
	typed, _, _ := strings.Cut(strings.ToLower(w.Kind), ".")
	kind = strings.ToLower(kind)
	return typed == kind || typed == kind+"s" || shortKinds[typed] == kind
}

// These are the patterns of what Kubernetes' controllers add to their own names.
const (
	// The hash of a template is a decimal number, with another character for each digit.
	templateHash = `-[4-9bcdf]{5,10}`
	randomSuffix = `-[bcdfghjklmnpqrstvwxz24-9]{5}`
	// A CronJob adds the minutes since 1970.
	schedule = `-\d{8,}`
)

// generated has those patterns for the objects that a workload creates, directly or not. The pods of an
// indexed Job are left out, because train-2-x7k2p can also be a pod of the Job train-2.
var generated = []struct{ owner, kind, suffix string }{
	{"Deployment", "ReplicaSet", templateHash},
	{"Deployment", "Pod", templateHash + randomSuffix},
	{"CronJob", "Job", schedule},
	{"CronJob", "Pod", schedule + randomSuffix},
	{"StatefulSet", "Pod", `-\d+`},
	{"Job", "Pod", randomSuffix},
	{"DaemonSet", "Pod", randomSuffix},
	{"ReplicaSet", "Pod", randomSuffix},
	{"ReplicationController", "Pod", randomSuffix},
}

// raySuffix is what KubeRay adds to the name of a RayJob or RayService for its cluster. Older releases add the longer form.
var raySuffix = regexp.MustCompile(`^(-raycluster)?-[a-z0-9]{5}$`)

// nameLabels has the pod label with the workload's name, for kinds that own their pods through other objects.
var nameLabels = map[string]string{
	"JobSet": "jobset.sigs.k8s.io/jobset-name", "TrainJob": "jobset.sigs.k8s.io/jobset-name",
	"LeaderWorkerSet": "leaderworkerset.sigs.k8s.io/name", "InferenceService": "serving.kserve.io/inferenceservice",
}

// Owns says whether the workload has created a pod, as far as the pod itself says. The kind Pod stands for that pod.
func (w Name) Owns(pod *corev1.Pod) bool {
	if w.isKind("Pod") {
		return pod.Name == w.Name
	}
	for kind, label := range nameLabels {
		if w.isKind(kind) && pod.Labels[label] == w.Name {
			return true
		}
	}

	controller := metav1.GetControllerOfNoCopy(pod)
	switch {
	case controller == nil:
		return false
	case controller.Kind == "RayCluster" && (w.isKind("RayJob") || w.isKind("RayService")):
		suffix, found := strings.CutPrefix(controller.Name, w.Name)
		return found && raySuffix.MatchString(suffix)
	case controller.Kind == "Job" && w.isKind("CronJob"):
		return w.names("Job", controller.Name)
	}
	return (w.isKind(controller.Kind) && controller.Name == w.Name) || (w.isKind("Deployment") && DeploymentOf(pod) == w.Name)
}

// Includes says whether the object of an Event is the workload, or one that it has created. The pods are
// all those of the namespace. Their owners decide, and the name only if no pod tells of the object.
func (w Name) Includes(object corev1.ObjectReference, pods []*corev1.Pod) bool {
	if w.isKind(object.Kind) {
		return object.Name == w.Name
	}

	for _, pod := range pods {
		controller := metav1.GetControllerOfNoCopy(pod)
		isPod := object.Kind == "Pod" && object.Name == pod.Name
		isController := controller != nil && object.Kind == controller.Kind && object.Name == controller.Name
		if isPod || isController {
			// A pod does not include its controller.
			return w.Owns(pod) && !w.isKind("Pod")
		}
	}
	return w.names(object.Kind, object.Name)
}

// names says whether the workload generates such a name for an object of the kind.
func (w Name) names(kind, name string) bool {
	suffix, found := strings.CutPrefix(name, w.Name)
	for _, g := range generated {
		if found && g.kind == kind && w.isKind(g.owner) {
			return regexp.MustCompile("^" + g.suffix + "$").MatchString(suffix)
		}
	}
	return false
}

var replicaSet = schema.GroupKind{Group: appsv1.GroupName, Kind: "ReplicaSet"}

// DeploymentOf returns the name of a pod's Deployment, or nothing. The name of a ReplicaSet is its
// Deployment's plus the hash that pods have as a label.
func DeploymentOf(pod *corev1.Pod) string {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil || schema.FromAPIVersionAndKind(owner.APIVersion, owner.Kind).GroupKind() != replicaSet {
		return ""
	}

	hash := pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
	name, found := strings.CutSuffix(owner.Name, "-"+hash)
	// The controller cuts a name that gets too long.
	if hash == "" || !found || len(owner.Name) >= validation.DNS1123SubdomainMaxLength {
		return ""
	}
	return name
}
