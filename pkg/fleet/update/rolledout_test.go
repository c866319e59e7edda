package update

import (
	"fmt"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestWhenADaemonSetIsRolledOut(t *testing.T) {
	for name, test := range map[string]struct {
		// nodes has a letter for each: r runs, s starts, c crashes, t terminates, d is down.
		nodes              string
		updated, available int32
		want               bool
	}{
		"all run":                           {"rr", 2, 2, true},
		"no nodes":                          {"", 0, 0, true},
		"one is outdated":                   {"rr", 1, 2, false},
		"the last one starts":               {"rs", 2, 1, false},
		"the last old pod terminates":       {"rt", 2, 1, false},
		"a node is down":                    {"rd", 1, 1, true},
		"it crashes on one node":            {"rc", 2, 1, true},
		"it crashes on all":                 {"cc", 2, 0, false},
		"it crashes before it reaches more": {"rc", 1, 1, false},
	} {
		set := &appsv1.DaemonSet{Status: appsv1.DaemonSetStatus{
			DesiredNumberScheduled: int32(len(test.nodes)), UpdatedNumberScheduled: test.updated, NumberAvailable: test.available,
		}}
		nodes, pods := make([]corev1.Node, len(test.nodes)), make([]corev1.Pod, len(test.nodes))
		for i, state := range test.nodes {
			nodes[i].Name = fmt.Sprint(i)
			pods[i].Spec.NodeName, pods[i].OwnerReferences = nodes[i].Name, []metav1.OwnerReference{{Controller: new(true)}}
			if state != 'd' {
				nodes[i].Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
			}
			if state == 't' {
				pods[i].DeletionTimestamp = &metav1.Time{}
			}
			if state == 'c' || state == 't' {
				pods[i].Status.ContainerStatuses = []corev1.ContainerStatus{{RestartCount: 3}}
			}
		}
		if got := RolledOut(set, pods, nodes, time.Now()); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
