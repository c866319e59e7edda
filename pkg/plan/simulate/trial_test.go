package simulate_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

func TestTrialRemovesPlacesAndUndoes(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 2, CPU: "8"})
	whole := c.AddPod(plantest.Pod{Name: "whole", Node: "a", Wants: plantest.GPUs(1), CPU: "4"})
	share := c.AddPod(plantest.Pod{Name: "share", Node: "a", Wants: plantest.Share("10Gi"), CPU: "2"})
	small := c.AddPod(plantest.Pod{Name: "small", Wants: plantest.Partition("1g.10gb")})
	wide := c.AddPod(plantest.Pod{Name: "wide", CPU: "4"})
	huge := c.AddPod(plantest.Pod{Name: "huge", CPU: "9"})
	trial, err := simulate.NewTrial(t.Context(), c.Input(), simulate.TrialOptions{})
	if err != nil {
		t.Fatal(err)
	}
	try := func(pod *corev1.Pod, verdict simulate.Verdict, device string, closed ...schedulerapi.DeviceID) *simulate.Fit {
		t.Helper()
		fit, err := trial.Fit(t.Context(), pod, "a", closed...)
		if err != nil || fit.Verdict != verdict || device != "" && fit.Claims[0].Devices[0].Device != device {
			t.Fatalf("pod %s: got %+v, %v; want verdict %d and device %q", pod.Name, fit, err, verdict, device)
		}
		return fit
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	try(huge, simulate.Excluded, "")
	try(wide, simulate.Crowded, "")
	try(small, simulate.NoDevices, "")

	must(trial.Remove(whole))
	stale := try(wide, simulate.Fits, "")
	must(trial.Remove(share))
	if trial.Place(stale) == nil || trial.Remove(share) == nil {
		t.Error("a stale fit was placed, or a pod was removed twice")
	}
	again, emptied := trial.Replacement(share), trial.Mark()
	must(trial.Place(try(again, simulate.Fits, "gpu-00000001", schedulerapi.MakeDeviceID(plantest.Driver, "a", "gpu-00000000"))))
	must(trial.Place(try(small, simulate.Fits, "gpu-00000000-mig-1g-10gb-6")))
	try(trial.Replacement(whole), simulate.NoDevices, "")
	must(trial.Remove(again))
	try(trial.Replacement(whole), simulate.Fits, "gpu-00000001")

	trial.Undo(emptied)
	try(again, simulate.Fits, "gpu-00000000")
	trial.Undo(simulate.Mark{})
	try(wide, simulate.Crowded, "")
	try(small, simulate.NoDevices, "")
	if trial.Changed("a") || len(trial.Pods("a")) != 2 || len(trial.Claims("a")) != 2 {
		t.Errorf("after all is undone, the node has %d pods and %d claims", len(trial.Pods("a")), len(trial.Claims("a")))
	}
}
