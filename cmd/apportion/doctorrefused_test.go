package main

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"
)

func TestDoctorReportsRefusedPods(t *testing.T) {
	const (
		gpuNodes = "/apis/fleet.apportion.dev/v1alpha1/gpunodes"
		sets     = "/apis/apps/v1/daemonsets"
		events   = "/api/v1/namespaces/gpu/events"
		pods     = "/api/v1/namespaces/gpu/pods"
		none     = `{"items":[]}`
		refusal  = `maximum memory usage per Container is 1Gi, but limit is 2Gi\x1b[2J. Change the rule that refuses the pods, or the chart's values; ` +
			"to remove the memory limit of 2Gi that the chart adds, set burstable: never"
		note = "Whether Apportion's DaemonSets can create their pods was not checked"
	)
	now := time.Now().Format(time.RFC3339)
	cluster := map[string]string{
		gpuNodes:        `{"items":[{"metadata":{"name":"n"},"status":{"gpus":2,"stage":"Ready"}}]}`,
		"/api/v1/nodes": "", // Without nodes, the missing plugin is not noticed.
		sets: `{"items":[{"metadata":{"namespace":"gpu","name":"plugin","uid":"1","labels":{"app.kubernetes.io/component":"kubelet-plugin"}},
			"spec":{"selector":{"matchLabels":{"a":"b"}},"template":{"spec":{"containers":[{"name":"plugin","args":["--driver-name=gpu.apportion.dev"],"resources":{"limits":{"memory":"2Gi"}}}]}}},
			"status":{"desiredNumberScheduled":3,"currentNumberScheduled":2,"updatedNumberScheduled":2}}]}`,
		events: fmt.Sprintf(`{"items":[{"lastTimestamp":%q,"message":"maximum memory usage per Container is 1Gi, but limit is 2Gi\u001b[2J"}]}`, now),
	}
	newPod := fmt.Sprintf(`{"items":[{"metadata":{"creationTimestamp":%q,"ownerReferences":[{"uid":"1","controller":true}]}}]}`, now)

	for _, test := range []struct {
		name, args string
		changes    map[string]string
		code       int
		want       string
	}{
		{"a new node", "", nil, 3, refusal},
		{"for a script", "-o json", nil, 3, `"problems": [ "DaemonSet gpu/plugin cannot create its pods, so 1 of 3 nodes`},
		{"no GPUNode at all", "", map[string]string{gpuNodes: none}, 3, refusal},
		{"the new node by name", "new", map[string]string{gpuNodes: none}, 3, refusal},
		{"a healthy node by name", "n", nil, 0, "Ready"},
		{"a pod was admitted since", "", map[string]string{pods: newPod}, 0, "Ready"},
		{"DaemonSets are forbidden", "", map[string]string{sets: ""}, 0, note},
		{"Events are forbidden", "", map[string]string{events: ""}, 0, note},
		{"pods are forbidden", "", map[string]string{pods: ""}, 0, note},
		{"DaemonSets are forbidden, and there is no GPUNode", "", map[string]string{sets: "", gpuNodes: none}, 1, note},
	} {
		answers := maps.Clone(cluster)
		maps.Copy(answers, test.changes)

		code, said := asPlugin(t, strings.Fields("doctor --context gpus --kubeconfig "+kubeconfigFor(t, answers)+" "+test.args)...)
		if code != test.code || !strings.Contains(said, test.want) {
			t.Errorf("%s: doctor ends with %d, want %d and %q in: %s", test.name, code, test.code, test.want, said)
		}
	}
}
