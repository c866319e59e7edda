//go:build linux && cgo

package gpunode

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/node/fence"
)

func TestOnlyBlockersThatArePodsAreBlockingPods(t *testing.T) {
	facts := Facts{
		Object: &corev1.Node{Annotations: map[string]string{fleet.AnnotationUpgrade: "{}"}},
		Fence:  &fence.State{Phase: fence.Draining, Holders: fence.Holders{"team/old": nil, "team/unlisted": nil, "4f3a1b2c": nil}},
		Claimants: func() []string {
			return []string{"team/new", "team/new", "claim team/idle", "a claim that is being prepared"}
		},
		Pods: []*corev1.Pod{
			{Namespace: "team", Name: "old", UID: "1"},
			{Namespace: "team", Name: "new", UID: "2"},
			{Namespace: "team", Name: "idle", UID: "3"},
		},
	}
	var got fleet.GPUNodeStatus
	facts.migration(&got)
	want := []fleet.PodReference{{Namespace: "team", Name: "new", UID: "2"}, {Namespace: "team", Name: "old", UID: "1"}, {Namespace: "team", Name: "unlisted"}}
	if diff := cmp.Diff(want, got.BlockingPods); diff != "" || len(got.Blockers) != 6 {
		t.Errorf("blockers are %q; pods (-want +got):\n%s", got.Blockers, diff)
	}
}

func TestAFencedNodeIsSwitchingOnlyIfItsLabelRemovesWhatFencesIt(t *testing.T) {
	off := map[string]string{fleet.LabelDevicePlugin: "false"}
	for _, test := range []struct {
		labels             map[string]string
		offLabel, by, want string
	}{
		{nil, "", "DevicePlugin", "Fenced"},
		{off, "", "DevicePlugin", "Switching"},
		{off, "", "DRADriver", "Fenced"},
		{off, "example.com/plugin=off", "MissingLabel", "Fenced"},
		{map[string]string{"example.com/plugin": "off"}, "example.com/plugin=off", "DevicePlugin", "Switching"},
	} {
		var got fleet.GPUNodeStatus
		Facts{
			Object: &corev1.Node{Labels: test.labels}, OffLabel: test.offLabel,
			Fence: &fence.State{Phase: fence.Fenced, By: test.by},
		}.migration(&got)
		if got.Migration != test.want || got.FencedBy != test.by {
			t.Errorf("%+v: it is %s by %s", test, got.Migration, got.FencedBy)
		}
	}
}
