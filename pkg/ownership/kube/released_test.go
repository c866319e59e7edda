package kube

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/testing/samples"
)

func TestReleasedPodsLoadWhole(t *testing.T) {
	pods, err := decodePods(samples.Read(t, "first/pods.pb"))
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, samples.Read(t, "first/pods.json"), pods)

	// After a rollback, a release that knows no version reads the file as a PodList.
	again, err := encodePods(pods)
	if err != nil {
		t.Fatal(err)
	}
	var list corev1.PodList
	if err := list.Unmarshal(again); err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, samples.Read(t, "first/pods.json"), list.Items)
}

func TestReleasedPodsKeepTheirPriorityClass(t *testing.T) {
	pods, err := decodePods(samples.Read(t, "fe353940/pods.pb"))
	if err != nil || len(pods) != 2 {
		t.Fatalf("got %d pods and %v", len(pods), err)
	}
	for _, pod := range pods {
		if pod.Spec.PriorityClassName != "owned" {
			t.Errorf("pod %s has the priority class %q", pod.Name, pod.Spec.PriorityClassName)
		}
	}
}

func TestNewerPodsAreRefused(t *testing.T) {
	// Field 1000, a varint, is 2.
	newer := append(samples.Read(t, "first/pods.pb"), 0xc0, 0x3e, 2)
	if _, err := decodePods(newer); err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("got %v", err)
	}
}
