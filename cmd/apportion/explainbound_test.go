package main

import (
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
)

func TestExplainAnswersForABoundPodWithoutItsDevice(t *testing.T) {
	const driver = "gpu.apportion.dev"
	pod := &corev1.Pod{Namespace: "team", Name: "train", UID: "1", Spec: corev1.PodSpec{NodeName: "a"}}
	claim := &resourceapi.ResourceClaim{Namespace: "team", Status: resourceapi.ResourceClaimStatus{
		ReservedFor: []resourceapi.ResourceClaimConsumerReference{{Name: "train", UID: "1"}},
		Allocation: &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{
			Results: []resourceapi.DeviceRequestAllocationResult{{Driver: driver, Pool: "a", Device: "gpu-1"}},
		}},
	}}

	for _, test := range []struct {
		phase            corev1.PodPhase
		key, value, want string
	}{
		{corev1.PodPending, "not-ready", "NVMLNotAnswering", "gpu-1.*does not answer.*Delete the pod"},
		{corev1.PodPending, "not-ready", "PartitionsRefused", "gpu-1.*DCGM.*Delete the pod"},
		{corev1.PodPending, "health", "lost", "health=lost:NoSchedule.*apportion doctor a"},
		{corev1.PodPending, "cordoned", "", "^$"},
		{corev1.PodRunning, "not-ready", "NVMLNotAnswering", "^$"},
	} {
		pod.Status.Phase = test.phase
		slice := &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{Driver: driver, Pool: resourceapi.ResourcePool{Name: "a"}, Devices: []resourceapi.Device{{
			Name: "gpu-1", Taints: []resourceapi.DeviceTaint{{Key: driver + "/" + test.key, Value: test.value, Effect: resourceapi.DeviceTaintEffectNoSchedule}},
		}}}}

		bound, err := why.NewBoundPods(&simulate.Input{Claims: []*resourceapi.ResourceClaim{claim}, Slices: []*resourceapi.ResourceSlice{slice}}, func(*corev1.Pod) string { return "" })
		if got := bound.Problem(pod); err != nil || !regexp.MustCompile(test.want).MatchString(got) {
			t.Errorf("%+v: the answer is %q, %v", test, got, err)
		}
	}
}

func TestExplainQuotesTheContainerRuntime(t *testing.T) {
	const refused = `{"terminated":{"reason":"StartError","message":"no\u001b[2J"}}`
	for status, want := range map[string]bool{
		`"state":` + refused: true,
		`"state":{"waiting":{"reason":"CreateContainerError","message":"no\u001b[2J"}}`: true,
		`"state":{"waiting":{"reason":"CrashLoopBackOff"}},"lastState":` + refused:      true,
		`"state":{"running":{}},"lastState":` + refused:                                 false,
		`"state":{"terminated":{"reason":"Error"}},"lastState":` + refused:              false,
	} {
		kubeconfig := kubeconfigFor(t, map[string]string{"/api/v1/pods": `{"items":[{
			"metadata":{"namespace":"team","name":"serve-0","ownerReferences":[{"kind":"StatefulSet","name":"serve","controller":true}]},
			"spec":{"nodeName":"n"},"status":{"phase":"Running","containerStatuses":[{"name":"main",` + status + `}]}}]}`})

		for _, name := range []string{"serve-0", "sts/serve"} {
			_, answer := asPlugin(t, "explain", name, "--context", "gpus", "--kubeconfig", kubeconfig)
			if strings.Contains(answer, `runtime refused container main: "no\x1b[2J"`) != want {
				t.Errorf("with %s, the answer for %s is: %s", status, name, answer)
			}
		}
	}
}
