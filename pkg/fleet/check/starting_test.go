package check

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// readyAt lists some GPUNodes until a time, and a ready one afterwards.
type readyAt struct {
	time   time.Time
	before []fleet.GPUNode
}

func (at readyAt) List(context.Context, metav1.ListOptions) (*fleet.GPUNodeList, error) {
	if time.Now().Before(at.time) {
		return &fleet.GPUNodeList{Items: at.before}, nil
	}
	return &fleet.GPUNodeList{Items: []fleet.GPUNode{gpuNode("a")}}, nil
}

func TestACheckRightAfterTheInstallation(t *testing.T) {
	notRunning := []fleet.GPUNode{gpuNode("a", fleet.PluginNotRunning.Condition(fleet.StagePlugin, metav1.ConditionUnknown, "its pod is not ready"))}

	for name, test := range map[string]struct {
		before                  []fleet.GPUNode
		podAge, readyIn, atMost time.Duration
		passes                  bool
	}{
		"a new pod is waited for":      {notRunning, time.Second, 5 * time.Second, 10 * time.Second, true},
		"a new pod without a GPUNode":  {nil, time.Second, 5 * time.Second, 10 * time.Second, true},
		"a new pod without slices":     {[]fleet.GPUNode{gpuNode("a")}, time.Second, 5 * time.Second, 10 * time.Second, true},
		"an old pod is not waited for": {notRunning, time.Hour, 5 * time.Second, 0, false},
		"an old pod without a GPUNode": {nil, time.Hour, 5 * time.Second, 0, false},
		"the cluster's clock is ahead": {notRunning, -time.Hour, time.Hour, time.Minute, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig()
			began := time.Now()
			plugin := daemonPods("a")[0]
			plugin.CreationTimestamp.Time = began.Add(-test.podAge)
			if _, err := r.CoreV1().Pods(plugin.Namespace).Update(t.Context(), &plugin, metav1.UpdateOptions{}); err != nil {
				t.Fatal(err)
			}

			r.PrependReactor("list", "resourceslices", func(clienttesting.Action) (bool, runtime.Object, error) {
				return time.Since(began) < time.Second, &resourceapi.ResourceSliceList{}, nil
			})

			result, err := Run(t.Context(), Options{Client: r.Clientset, GPUNodes: readyAt{began.Add(test.readyIn), test.before}})
			if took := time.Since(began); err != nil || result.Passed != test.passes || took > test.atMost {
				t.Errorf("%s: after %s: %v\n%s", name, took, err, result.Text())
			}
		})
	}
}

func TestACheckRightAfterTheLabelOfAMigration(t *testing.T) {
	for name, test := range map[string]struct {
		phase, node     string
		readyIn, atMost time.Duration
		passes          bool
	}{
		"the device plugin is leaving":     {fleet.MigrationSwitching, "a", 45 * time.Second, 50 * time.Second, true},
		"the label has not been seen yet":  {fleet.MigrationFenced, "a", 2 * time.Second, 10 * time.Second, true},
		"the node keeps the device plugin": {fleet.MigrationFenced, "a", time.Hour, 10 * time.Second, false},
		"the whole cluster does not wait":  {fleet.MigrationSwitching, "", time.Hour, time.Second, false},
		"the device plugin does not leave": {fleet.MigrationSwitching, "a", time.Hour, time.Minute, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			before := gpuNode("a")
			before.Status.Migration = test.phase

			r := newRig()
			r.PrependReactor("list", "resourceslices", func(clienttesting.Action) (bool, runtime.Object, error) {
				return time.Since(began) < test.readyIn, &resourceapi.ResourceSliceList{}, nil
			})

			result, err := Run(t.Context(), Options{Client: r.Clientset, Node: test.node, GPUNodes: readyAt{began.Add(test.readyIn), []fleet.GPUNode{before}}})
			if took := time.Since(began); err != nil || result.Passed != test.passes || took > test.atMost {
				t.Errorf("%s: after %s: %v\n%s", name, took, err, result.Text())
			}
		})
	}
}
