package doctor

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// It showed two Ready nodes, and no word of the halt.
func TestAHaltedUpdateIsReported(t *testing.T) {
	pod := func(node, revision string, created int64, restarts int32) corev1.Pod {
		return corev1.Pod{
			Name: revision, CreationTimestamp: metav1.Unix(created, 0), Labels: map[string]string{"controller-revision-hash": revision},
			OwnerReferences: []metav1.OwnerReference{{Kind: "DaemonSet", Controller: new(true)}},
			Spec:            corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Name: "plugin"}}},
			Status:          corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{RestartCount: restarts}}},
		}
	}
	besideOld := func(created int64, yamlFields string) []corev1.Pod {
		next := pod("a", "new", created, 0)
		if err := yaml.UnmarshalStrict([]byte(yamlFields), &next); err != nil {
			t.Fatal(err)
		}
		return []corev1.Pod{pod("a", "old", 1, 0), next}
	}
	const slow = `status: {containerStatuses: [{name: plugin, state: {running: {}}}]}`
	const unscheduled = `spec: {nodeName: "", affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchFields: [{values: [a]}]}]}}}}`

	for name, test := range map[string]struct {
		pods []corev1.Pod
		want bool
	}{
		"a lost timer":            {besideOld(400, `status: {conditions: [{type: Ready, status: "True", lastTransitionTime: "1970-01-01T00:07:00Z"}]}`), true},
		"ready for a minute":      {besideOld(2, `status: {conditions: [{type: Ready, status: "True", lastTransitionTime: "1970-01-01T00:09:00Z"}]}`), false},
		"never ready":             {besideOld(2, ""), true},
		"slow":                    {besideOld(2, slow), false},
		"never scheduled":         {besideOld(2, unscheduled), true},
		"starting":                {besideOld(400, ""), false},
		"behind a sidecar":        {besideOld(2, "spec: {containers: [{name: proxy}, {name: plugin, env: [{name: UPDATE_TRIAL, value: 600s}]}]}"), false},
		"a long trial":            {besideOld(2, "spec: {containers: [{name: plugin, env: [{name: UPDATE_TRIAL, value: 600s}]}]}"), false},
		"before the takeover":     {[]corev1.Pod{pod("a", "old", 1, 0), pod("a", "new", 2, 3)}, true},
		"after the takeover":      {[]corev1.Pod{pod("b", "old", 1, 0), pod("a", "new", 2, 3)}, true},
		"an update that goes on":  {[]corev1.Pod{pod("b", "old", 1, 0), pod("a", "new", 2, 0)}, false},
		"the old plugin crashes":  {[]corev1.Pod{pod("a", "old", 1, 3), pod("b", "new", 2, 0)}, false},
		"a crash outside updates": {[]corev1.Pod{pod("b", "old", 1, 0), pod("a", "old", 2, 3)}, false},
	} {
		c := cluster{Now: time.Unix(600, 0), plugins: test.pods}
		found, err := c.checkUpdates(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		w := found.NodeWarnings
		if got := found.Halted; got != test.want || strings.HasPrefix(strings.Join(w["a"], ""), "UpdateHalted") != test.want {
			t.Errorf("%s: halted: %t, with %q", name, got, w)
		}
		if says := strings.Join(w["a"], ""); strings.Contains(says, "resources.requests.cpu to 50m") != (name == "slow") {
			t.Errorf("%s: the warning is %q", name, says)
		}
	}
}
