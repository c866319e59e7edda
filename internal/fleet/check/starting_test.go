package check

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// readyAt is a GPUNode in which the operator says, until a time, that the plugin is not running.
type readyAt time.Time

func (at readyAt) List(context.Context, metav1.ListOptions) (*fleet.GPUNodeList, error) {
	n := gpuNode("a")
	if time.Now().Before(time.Time(at)) {
		n = gpuNode("a", fleet.PluginNotRunning.Condition(fleet.StagePlugin, metav1.ConditionUnknown, "its pod is not ready"))
	}
	return &fleet.GPUNodeList{Items: []fleet.GPUNode{n}}, nil
}

func TestACheckRightAfterTheInstallation(t *testing.T) {
	for name, test := range map[string]struct {
		podAge, readyIn, atMost time.Duration
		passes                  bool
	}{
		"a new pod is waited for":      {time.Second, 5 * time.Second, 10 * time.Second, true},
		"an old pod is not":            {time.Hour, 5 * time.Second, 0, false},
		"the cluster's clock is ahead": {-time.Hour, time.Hour, time.Minute, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig()
			began := time.Now()
			plugin := daemonPods("a")[0]
			plugin.CreationTimestamp.Time = began.Add(-test.podAge)
			if _, err := r.CoreV1().Pods(plugin.Namespace).Update(t.Context(), &plugin, metav1.UpdateOptions{}); err != nil {
				t.Fatal(err)
			}

			result, err := Run(t.Context(), Options{Client: r.Clientset, GPUNodes: readyAt(began.Add(test.readyIn))})
			if took := time.Since(began); err != nil || result.Passed != test.passes || took > test.atMost {
				t.Errorf("%s: after %s: %v\n%s", name, took, err, result.Text())
			}
		})
	}
}
