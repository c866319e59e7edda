package operator

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/util/flowcontrol"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

var stuckPod = map[reflect.Type]string{
	reflect.TypeFor[*fleet.GPUNode](): `{metadata: {name: node-a}, status: {stage: Hardware, stuckPods: [{namespace: team, name: pod, uid: p}]}}`,
	reflect.TypeFor[*corev1.Pod](): `
metadata: {name: pod, namespace: team, uid: p, ownerReferences: [{kind: ReplicaSet, controller: true}]}
spec: {nodeName: node-a, resourceClaims: [{name: gpu, resourceClaimTemplateName: gpu}]}
status: {phase: Running, containerStatuses: [{state: {waiting: {}}}]}`,
}

// evictsStuckPod reports whether the evictor evicts stuckPod, with some edits, at a time in seconds.
func evictsStuckPod(t *testing.T, rounds map[types.UID]round, second int64, edit ...string) (evicted bool) {
	cluster := oneOfEach{objects: stuckPod, edit: strings.NewReplacer(edit...)}
	e := overrunEvictor{
		cache: cluster, api: cluster, events: events.NewFakeRecorder(1), rounds: rounds,
		pauses: flowcontrol.NewFakeBackOff(firstPause, longestPause, clocktesting.NewFakeClock(time.Unix(second, 5e8))),
		evict:  func(context.Context, *corev1.Pod) error { evicted = true; return nil },
	}
	if _, err := e.Reconcile(t.Context(), reconcile.Request{Name: "node-a"}); err != nil {
		t.Fatal(err)
	}
	return evicted
}

func TestStuckReplacementsAreEvictedEverMoreSlowly(t *testing.T) {
	rounds := map[types.UID]round{}
	created := []int64{-600, -600}
	var minutes []int64
	for second := int64(0); second < 150*60; second += 30 {
		for replica := range created {
			stamp := time.Unix(created[replica], 0).UTC().Format(time.RFC3339)
			if evictsStuckPod(t, rounds, second, "ownerReferences", "creationTimestamp: '"+stamp+"', ownerReferences") {
				created[replica] = second
				minutes = append(minutes, second/60)
			}
		}
	}

	if want := []int64{0, 0, 1, 1, 3, 3, 7, 7, 15, 15, 31, 31, 63, 63, 123, 123}; !slices.Equal(minutes, want) {
		t.Errorf("two replicas were evicted at the minutes %v, want %v", minutes, want)
	}
}

func TestWhichStuckPodsTheOperatorEvicts(t *testing.T) {
	for name, edit := range map[string][]string{
		"":                             nil,
		"nothing replaces it":          {"controller: true", "controller: false"},
		"a container runs":             {"waiting", "running"},
		"an init container runs":       {"containerStatuses", "initContainerStatuses", "waiting", "running"},
		"one of three containers runs": {"{state: {waiting: {}}}", "{state: {waiting: {}}}, {state: {running: {}}}, {state: {waiting: {}}}"},
		"one of three claims is named": {"TemplateName: gpu}", "TemplateName: gpu}, {name: b, resourceClaimName: b}, {name: c, resourceClaimTemplateName: c}"},
		"its claim outlives it":        {"resourceClaimTemplateName", "resourceClaimName"},
		"it has ended":                 {"phase: Running", "phase: Succeeded"},
		"another node's pod":           {"nodeName: node-a", "nodeName: node-b"},
		"a later pod of the name":      {"uid: p}", "uid: earlier}"},
	} {
		if evicted := evictsStuckPod(t, map[types.UID]round{}, 0, edit...); evicted != (name == "") {
			t.Errorf("%s: evicted: %t", name, evicted)
		}
	}
}
