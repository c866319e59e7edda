package main

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"apportion.dev/apportion/pkg/fleet/doctor"
)

func TestDoctorNamesPodsOfTheDriverThatLeftTheirNode(t *testing.T) {
	const ours = "gpu-4f3a1b2c"
	const theirs = "gpu-0"
	plugin := corev1.Pod{Spec: corev1.PodSpec{NodeName: "with-plugin", Containers: []corev1.Container{{Name: "plugin", Args: []string{"--driver-name=" + nvidiaDriver}}}}}
	plugin.OwnerReferences = []metav1.OwnerReference{{Kind: "DaemonSet", Controller: new(true)}}

	for name, test := range map[string]struct{ node, published, driver, held, warning, problem string }{
		"NVIDIA's pod on our node": {"with-plugin", ours, nvidiaDriver, theirs, "team/train has a GPU of NVIDIA's DRA driver, so it cannot start again after a reboot; delete", ""},
		"our pod on NVIDIA's node": {"other", theirs, nvidiaDriver, ours, "", "delete these pods: team/train"},
		"our pod on our node":      {"with-plugin", ours, nvidiaDriver, ours, "", ""},
		"NVIDIA's pod on its node": {"other", theirs, nvidiaDriver, theirs, "", ""},
		"our plugin is restarting": {"other", ours, nvidiaDriver, ours, "", ""},
		"a network card":           {"other", theirs, "dra.net", "eth1", "", ""},
		"another vendor's GPU":     {"with-plugin", ours, "gpu.amd.com", theirs, "", ""},
	} {
		claim := &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: "gpu"}}
		claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: "train"}}
		claim.Status.Allocation = &resourceapi.AllocationResult{}
		claim.Status.Allocation.Devices.Results = []resourceapi.DeviceRequestAllocationResult{{Driver: test.driver, Pool: test.node, Device: test.held}}
		slice := &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{Driver: nvidiaDriver, NodeName: &test.node, Devices: []resourceapi.Device{{Name: test.published}}}}
		o := doctorOptions{neighbours: doctor.CheckNeighbours(nil, nil, nil)}
		o.driver.Name = nvidiaDriver

		err := o.checkLeftPods(t.Context(), &clients{typed: fake.NewClientset(claim, slice)}, nil, []corev1.Pod{plugin, {Spec: corev1.PodSpec{NodeName: "other"}}}, nil)
		says := func(lines []string, want string) bool {
			return (len(lines) == 0) == (want == "") && strings.Contains(strings.Join(lines, ""), want)
		}
		if err != nil || !says(o.neighbours[test.node], test.warning) || !says(o.problems, test.problem) {
			t.Errorf("%s: the warnings are %q and the problems %q (%v)", name, o.neighbours, o.problems, err)
		}
	}
}

func TestDoctorReadsClaimsOnceAndInPages(t *testing.T) {
	api := fake.NewClientset()
	var o doctorOptions
	for range 2 {
		if _, err := o.allClaims(t.Context(), &clients{typed: api}); err != nil {
			t.Fatal(err)
		}
	}

	if list, ok := api.Actions()[0].(clienttesting.ListActionImpl); !ok || list.ListOptions.Limit == 0 || len(api.Actions()) != 1 {
		t.Errorf("the requests are %+v", api.Actions())
	}
}

func TestDoctorNamesThePermissionThatAMemberLacks(t *testing.T) {
	kubeconfig := kubeconfigFor(t, map[string]string{"/apis/fleet.apportion.dev/v1alpha1/gpunodes": ""})

	code, said := asPlugin(t, "doctor", "--context", "gpus", "--kubeconfig", kubeconfig)
	if code != 1 || !strings.Contains(said, "you may not list gpunodes.fleet.apportion.dev") || strings.Contains(said, "installed") {
		t.Errorf("doctor ends with %d, and says: %s", code, said)
	}
}
