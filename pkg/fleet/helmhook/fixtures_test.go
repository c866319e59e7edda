package helmhook

import (
	"encoding/json"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/daemonsets"
)

const (
	driver     = "gpu.apportion.dev"
	pluginName = "apportion-kubelet-plugin"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func ours(component string) labels.Set {
	return labels.Set{labelInstance: "apportion", labelComponent: component}
}

// plugin is the chart's DaemonSet, as far as the hooks read it.
func plugin(changes ...func(*appsv1.DaemonSet)) *appsv1.DaemonSet {
	set := &appsv1.DaemonSet{
		APIVersion: "apps/v1", Kind: "DaemonSet",
		Namespace: "system", Name: pluginName, Labels: ours(componentPlugin),
		Spec: appsv1.DaemonSetSpec{
			Selector: &metav1.LabelSelector{MatchLabels: ours(componentPlugin)},
			Template: corev1.PodTemplateSpec{Spec: corev1.PodSpec{
				Containers: []corev1.Container{{Name: "plugin", Args: []string{"--driver-name=" + driver}}},
				Volumes:    []corev1.Volume{{Name: "data", HostPath: &corev1.HostPathVolumeSource{Path: "/var/lib/kubelet"}}},
			}},
		},
	}
	for _, change := range changes {
		change(set)
	}
	return set
}

func selects(key, value string) func(*appsv1.DaemonSet) {
	return func(set *appsv1.DaemonSet) { set.Spec.Template.Spec.NodeSelector = map[string]string{key: value} }
}

func ofProfile(name string) func(*appsv1.DaemonSet) {
	return func(set *appsv1.DaemonSet) {
		set.Name += "-" + name
		set.Spec.Selector.MatchLabels[fleet.LabelProfile] = name
		selects(fleet.LabelProfile, name)(set)
	}
}

func plain(changes ...func(*appsv1.DaemonSet)) Target {
	return Target{Templates: daemonsets.Templates{Plugin: plugin(changes...)}}
}

func withFleet(spec fleet.GPUFleetSpec) Target {
	target := plain()
	target.Fleet = &spec
	return target
}

func gpuFleet() *fleet.GPUFleet {
	return &fleet.GPUFleet{Name: fleet.FleetName, Labels: ours("operator"), Finalizers: []string{fleetFinalizer}}
}

func node(name string) *corev1.Node {
	return &corev1.Node{Name: name, Labels: map[string]string{"name": name}}
}

// claim gives a pod of the namespace team a device on a node.
func claim(pod, node, driver string) *resourceapi.ResourceClaim {
	return &resourceapi.ResourceClaim{
		Namespace: "team", Name: pod + "-gpu",
		Status: resourceapi.ResourceClaimStatus{
			ReservedFor: []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: pod}},
			Allocation: &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{
				Results: []resourceapi.DeviceRequestAllocationResult{{Driver: driver, Pool: node, Device: "gpu-4f3a1b2c"}},
			}},
		},
	}
}

// newRelease is the release apportion in a cluster with the objects.
func newRelease(t *testing.T, funcs interceptor.Funcs, objects ...client.Object) Release {
	t.Helper()
	scheme, err := newScheme()
	must(t, err)
	scheme.AddKnownTypeWithName(karpenter.WithKind("NodeClaim"), &unstructured.Unstructured{})
	scheme.AddKnownTypeWithName(karpenter.WithKind("NodeClaimList"), &unstructured.UnstructuredList{})
	api := fake.NewClientBuilder().WithScheme(scheme).WithReturnManagedFields().WithObjects(objects...).WithInterceptorFuncs(funcs).Build()
	return Release{Name: "apportion", Namespace: "system", API: api}
}

// apply writes a DaemonSet as Helm or the operator does.
func apply(t *testing.T, r Release, manager string, set *appsv1.DaemonSet) {
	t.Helper()
	data, err := json.Marshal(set)
	must(t, err)
	var object unstructured.Unstructured
	must(t, object.UnmarshalJSON(data))
	must(t, r.API.Apply(t.Context(), client.ApplyConfigurationFromUnstructured(&object), client.FieldOwner(manager)))
}

func exists(t *testing.T, r Release, object client.Object) bool {
	t.Helper()
	err := r.API.Get(t.Context(), client.ObjectKeyFromObject(object), object)
	must(t, client.IgnoreNotFound(err))
	return err == nil
}
