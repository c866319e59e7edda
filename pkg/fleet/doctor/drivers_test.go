package doctor

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"apportion.dev/apportion/pkg/protocol/drivername"
)

func TestDoctorNamesPodsOfTheDriverThatLeftTheirNode(t *testing.T) {
	const ours = "gpu-4f3a1b2c"
	const theirs = "gpu-0"
	plugin := corev1.Pod{Spec: corev1.PodSpec{NodeName: "with-plugin", Containers: []corev1.Container{{Name: "plugin", Args: []string{"--driver-name=" + drivername.NVIDIA}}}},
		OwnerReferences: []metav1.OwnerReference{{Kind: "DaemonSet", Controller: new(true)}}}

	for name, test := range map[string]struct{ node, published, driver, held, warning, problem string }{
		"NVIDIA's pod on our node": {"with-plugin", ours, drivername.NVIDIA, theirs, "team/train has a GPU of NVIDIA's DRA driver, so it cannot start again after a reboot; delete", ""},
		"our pod on NVIDIA's node": {"other", theirs, drivername.NVIDIA, ours, "", "delete these pods: team/train"},
		"our pod on our node":      {"with-plugin", ours, drivername.NVIDIA, ours, "", ""},
		"NVIDIA's pod on its node": {"other", theirs, drivername.NVIDIA, theirs, "", ""},
		"our plugin is restarting": {"other", ours, drivername.NVIDIA, ours, "", ""},
		"a network card":           {"other", theirs, "dra.net", "eth1", "", ""},
		"another vendor's GPU":     {"with-plugin", ours, "gpu.amd.com", theirs, "", ""},
	} {
		claim := &resourceapi.ResourceClaim{Namespace: "team", Name: "gpu"}
		claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: "train"}}
		claim.Status.Allocation = &resourceapi.AllocationResult{}
		claim.Status.Allocation.Devices.Results = []resourceapi.DeviceRequestAllocationResult{{Driver: test.driver, Pool: test.node, Device: test.held}}
		slice := &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{Driver: drivername.NVIDIA, NodeName: &test.node, Devices: []resourceapi.Device{{Name: test.published}}}}
		c := cluster{Client: fake.NewClientset(claim, slice), Driver: drivername.NVIDIA, plugins: []corev1.Pod{plugin, {Spec: corev1.PodSpec{NodeName: "other"}}}}

		found, err := c.checkLeftPods(t.Context())
		says := func(lines []string, want string) bool {
			return (len(lines) == 0) == (want == "") && strings.Contains(strings.Join(lines, ""), want)
		}
		if err != nil || !says(found.NodeWarnings[test.node], test.warning) || !says((&Result{Findings: found}).Report().Problems, test.problem) {
			t.Errorf("%s: the warnings are %q and the problems %q (%v)", name, found.NodeWarnings, found.Problems, err)
		}
	}
}

func TestDoctorReadsClaimsOnceAndInPages(t *testing.T) {
	api := fake.NewClientset()
	c := cluster{Client: api}
	for range 2 {
		if _, err := c.allClaims(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	if list, ok := api.Actions()[0].(clienttesting.ListActionImpl); !ok || list.ListOptions.Limit == 0 || len(api.Actions()) != 1 {
		t.Errorf("the requests are %+v", api.Actions())
	}
}
