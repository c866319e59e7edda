package operator

import (
	"context"
	"reflect"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestWhichStuckPodsTheOperatorEvicts(t *testing.T) {
	objects := map[reflect.Type]string{
		reflect.TypeFor[*fleet.GPUNode](): `{metadata: {name: node-a}, status: {stage: Hardware, stuckPods: [{namespace: team, name: pod, uid: p}]}}`,
		reflect.TypeFor[*corev1.Pod](): `
metadata: {name: pod, namespace: team, uid: p, ownerReferences: [{kind: ReplicaSet, controller: true}]}
spec: {nodeName: node-a}
status: {phase: Running, containerStatuses: [{state: {waiting: {}}}]}`,
	}
	for name, edit := range map[string][]string{
		"":                        nil,
		"nothing replaces it":     {"controller: true", "controller: false"},
		"a container runs":        {"waiting", "running"},
		"it has ended":            {"phase: Running", "phase: Succeeded"},
		"another node's pod":      {"nodeName: node-a", "nodeName: node-b"},
		"a later pod of the name": {"uid: p}", "uid: earlier}"},
	} {
		cluster, evicted := oneOfEach{objects: objects, edit: strings.NewReplacer(edit...)}, false
		e := overrunEvictor{cache: cluster, api: cluster, events: events.NewFakeRecorder(1), evict: func(context.Context, *corev1.Pod) error { evicted = true; return nil }}
		if _, err := e.Reconcile(t.Context(), reconcile.Request{NamespacedName: client.ObjectKey{Name: "node-a"}}); err != nil || evicted != (name == "") {
			t.Errorf("%s: evicted: %t, %v", name, evicted, err)
		}
	}
}
