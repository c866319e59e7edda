package manifests

import (
	"cmp"
	"fmt"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	resourceapi "k8s.io/api/resource/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// keep puts an object where it belongs.
func (o *Objects) keep(object runtime.Object, where, namespace string) error {
	meta, ok := object.(metav1.Object)
	if !ok {
		return fmt.Errorf("%s: %T has no metadata", where, object)
	}
	namespaced := true
	kind := ""
	var workload *metav1.ObjectMeta
	var template *corev1.PodTemplateSpec
	switch object := object.(type) {
	case *corev1.Node:
		kind, namespaced, o.Nodes = "Node", false, append(o.Nodes, object)
	case *resourceapi.ResourceSlice:
		kind, namespaced = "ResourceSlice", false
		if isTemplate(object) {
			o.Templates = append(o.Templates, object)
		} else {
			o.Slices = append(o.Slices, object)
		}
	case *resourceapi.DeviceTaintRule:
		kind, namespaced, o.TaintRules = "DeviceTaintRule", false, append(o.TaintRules, object)
	case *resourceapi.DeviceClass:
		kind, namespaced, o.Classes = "DeviceClass", false, append(o.Classes, object)
	case *schedulingv1.PriorityClass:
		kind, namespaced, o.PriorityClasses = "PriorityClass", false, append(o.PriorityClasses, object)
	case *resourceapi.ResourceClaim:
		kind, o.Claims = "ResourceClaim", append(o.Claims, object)
	case *resourceapi.ResourceClaimTemplate:
		kind, o.ClaimTemplates = "ResourceClaimTemplate", append(o.ClaimTemplates, object)
	case *corev1.Namespace:
		kind, namespaced, o.Namespaces = "Namespace", false, append(o.Namespaces, object)
	case *appsv1.DaemonSet:
		kind, o.DaemonSets = "DaemonSet", append(o.DaemonSets, object)
		template = &object.Spec.Template
	case *corev1.PersistentVolumeClaim:
		kind, o.VolumeClaims = "PersistentVolumeClaim", append(o.VolumeClaims, object)
	case *corev1.PersistentVolume:
		kind, namespaced, o.Volumes = "PersistentVolume", false, append(o.Volumes, object)
	case *storagev1.StorageClass:
		kind, namespaced, o.StorageClasses = "StorageClass", false, append(o.StorageClasses, object)
	case *storagev1.CSINode:
		kind, namespaced, o.CSINodes = "CSINode", false, append(o.CSINodes, object)
	case *policyv1.PodDisruptionBudget:
		kind, o.DisruptionBudgets = "PodDisruptionBudget", append(o.DisruptionBudgets, object)
	case *corev1.ResourceQuota:
		kind, o.Quotas = "ResourceQuota", append(o.Quotas, object)
	case *corev1.Pod:
		kind, o.Pods = "Pod", append(o.Pods, object)
	case *appsv1.Deployment:
		kind, workload = "Deployment", &object.ObjectMeta
		template = &object.Spec.Template
	case *appsv1.ReplicaSet:
		kind, workload = "ReplicaSet", &object.ObjectMeta
		template = &object.Spec.Template
	case *appsv1.StatefulSet:
		kind, workload, o.StatefulSets = "StatefulSet", &object.ObjectMeta, append(o.StatefulSets, object)
		template = &object.Spec.Template
	case *batchv1.Job:
		kind, workload, o.Jobs = "Job", &object.ObjectMeta, append(o.Jobs, object)
		template = &object.Spec.Template
	case *batchv1.CronJob:
		kind, workload = "CronJob", &object.ObjectMeta
		template = &object.Spec.JobTemplate.Spec.Template
	case *corev1.ReplicationController:
		kind, workload = "ReplicationController", &object.ObjectMeta
		template = object.Spec.Template
	}
	// The API server validates these templates as they are written: a LimitRange completes only pods.
	if template != nil {
		if err := checkRequests(&template.Spec); err != nil {
			return fmt.Errorf("%s: the API server would reject %s %s: %w", where, kind, cmp.Or(meta.GetName(), meta.GetGenerateName()), err)
		}
	}
	if namespaced {
		o.inNamespace(meta, namespace)
	} else {
		meta.SetNamespace("") // The API server ignores it.
	}
	if err := o.register(meta, kind, where); err != nil || workload == nil {
		return err
	}
	return o.addWorkload(object, workload, where)
}

// inNamespace gives an object without a namespace the default one.
func (o *Objects) inNamespace(meta metav1.Object, byDefault string) {
	namespace := cmp.Or(meta.GetNamespace(), byDefault)
	meta.SetNamespace(namespace)
	if o.namespaces == nil {
		o.namespaces = map[string]bool{}
	}
	if !o.namespaces[namespace] {
		o.namespaces[namespace], o.UsedNamespaces = true, append(o.UsedNamespaces, namespace)
	}
}

// register makes sure that an object has a valid name of its own. One with generateName gets a name that
// the API server might give it.
func (o *Objects) register(meta metav1.Object, kind, where string) error {
	scope := kind + " " + meta.GetNamespace() + "/"
	if meta.GetName() == "" && meta.GetGenerateName() == "" {
		return fmt.Errorf("%s: %s without a name: set metadata.name", where, kind)
	}
	if err := checkName(meta); err != nil {
		return fmt.Errorf("%s: the API server would reject this %s: %w", where, kind, err)
	}
	if o.generated == nil {
		o.generated = map[string]int{}
	}
	for prefix := meta.GetGenerateName(); meta.GetName() == ""; o.generated[scope+prefix]++ {
		if name := prefix + strconv.Itoa(o.generated[scope+prefix]); o.seen[scope+name] == "" {
			meta.SetName(name)
		}
	}
	if twice, found := o.seen[scope+meta.GetName()]; found {
		return fmt.Errorf("%s: %s %s appears twice, first in %s: remove one of them", where, kind, meta.GetName(), twice)
	}
	o.seen[scope+meta.GetName()] = where
	return nil
}
