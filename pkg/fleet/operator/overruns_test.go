package operator

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/util/flowcontrol"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// oneOfEach is a cluster with one object of each type, as YAML.
type oneOfEach struct {
	client.Reader
	objects map[reflect.Type]string
	edit    *strings.Replacer
}

func (c oneOfEach) Get(_ context.Context, key client.ObjectKey, object client.Object, _ ...client.GetOption) error {
	err := yaml.UnmarshalStrict([]byte(c.edit.Replace(c.objects[reflect.TypeOf(object)])), object)
	if err == nil && client.ObjectKeyFromObject(object) != key {
		return apierrors.NewNotFound(schema.GroupResource{}, key.Name)
	}
	return err
}

var overrunning = map[reflect.Type]string{
	reflect.TypeFor[*fleet.GPUNode](): `
metadata: {name: node-a}
status: {stage: Ready, overruns: [{pod: {namespace: team, name: pod, uid: p}, claimName: claim, claimUID: c}]}`,
	reflect.TypeFor[*corev1.Pod](): `
metadata: {name: pod, namespace: team, uid: p}
spec:
  nodeName: node-a
  resourceClaims: [{name: gpu, resourceClaimName: claim}]
  containers: [{name: main, resources: {claims: [{name: gpu}]}}]`,
	reflect.TypeFor[*resourceapi.ResourceClaim](): `
metadata: {name: claim, namespace: team, uid: c}
status:
  reservedFor: [{resource: pods, name: pod, uid: p}]
  allocation:
    devices:
      results: [{request: gpu, driver: gpu.apportion.dev, pool: node-a, device: gpu-0123abcd, shareID: s, consumedCapacity: {memory: 1Gi}}]
      config:
        - source: FromClass
          opaque:
            driver: gpu.apportion.dev
            parameters: {apiVersion: resource.apportion.dev/v1alpha1, kind: GPUConfig, memory: {overrun: Evict}}`,
}

func TestWhichOverrunsTheOperatorEvicts(t *testing.T) {
	for name, test := range map[string]struct {
		edit   []string
		answer error
		// event is empty where no eviction may be tried.
		event        string
		again, fails bool
	}{
		"as the class asks":         {event: "OverrunEvicted"},
		"a disruption budget":       {answer: apierrors.NewTooManyRequests("budget", 10), event: "OverrunNotEvicted", again: true},
		"another refusal":           {answer: errors.New("two budgets"), event: "OverrunNotEvicted", fails: true},
		"the class does not ask":    {edit: []string{"overrun: Evict", "overrun: Report"}},
		"the plugin does not run":   {edit: []string{"stage: Ready", "stage: Unknown"}},
		"a later pod of the name":   {edit: []string{"uid: p}, claimName", "uid: earlier}, claimName"}},
		"a pod without its UID":     {edit: []string{", uid: p}, claimName", "}, claimName"}},
		"a later claim of the name": {edit: []string{"claimUID: c", "claimUID: earlier"}},
		"a pod that is gone":        {edit: []string{"{name: pod,", "{name: other,"}},
		"a pod that is ending":      {edit: []string{"{name: pod,", "{name: pod, deletionTimestamp: '2026-01-01T00:00:00Z',"}},
		"another node's pod":        {edit: []string{"nodeName: node-a", "nodeName: node-b", "pool: node-a", "pool: node-b"}},
	} {
		t.Run(name, func(t *testing.T) {
			cluster, recorder, tried := oneOfEach{objects: overrunning, edit: strings.NewReplacer(test.edit...)}, events.NewFakeRecorder(2), false
			e := overrunEvictor{
				driver: "gpu.apportion.dev", cache: cluster, api: cluster, events: recorder,
				evict: func(context.Context, *corev1.Pod) error { tried = true; return test.answer },
			}
			result, err := e.Reconcile(t.Context(), reconcile.Request{Name: "node-a"})
			if tried != (test.event != "") || (err != nil) != test.fails || (result.RequeueAfter > 0) != test.again {
				t.Errorf("tried: %t, with %+v and %v", tried, result, err)
			}
			close(recorder.Events)
			if event := <-recorder.Events; (event == "") != (test.event == "") || !strings.Contains(event, test.event) {
				t.Errorf("the Event is %q, want %q", event, test.event)
			}
		})
	}
}

func TestTheEvictionsOfOneWorkloadSlowDown(t *testing.T) {
	owned := strings.NewReplacer("team, uid: p}\nspec", "team, uid: p, ownerReferences: [{kind: ReplicaSet, name: greedy, uid: r, controller: true}]}\nspec")
	cluster, recorder := oneOfEach{objects: overrunning, edit: owned}, &events.FakeRecorder{Events: make(chan string, 100)}
	clock := clocktesting.NewFakeClock(time.Unix(0, 0))
	var at []int64
	e := overrunEvictor{
		driver: "gpu.apportion.dev", cache: cluster, api: cluster, events: recorder, pauses: flowcontrol.NewFakeBackOff(firstPause, longestPause, clock),
		evict: func(context.Context, *corev1.Pod) error { at = append(at, clock.Now().Unix()); return nil },
	}
	for ; clock.Now().Unix() < 1000; clock.Step(10 * time.Second) {
		before := len(at)
		result, err := e.Reconcile(t.Context(), reconcile.Request{Name: "node-a"})
		if err != nil || len(at) == before && result.RequeueAfter == 0 {
			t.Fatalf("%+v, %v: the eviction would be forgotten", result, err)
		}
	}
	if want := []int64{0, 10, 30, 70, 150, 310, 610, 910}; !slices.Equal(at, want) {
		t.Errorf("evicted at the seconds %v, want %v", at, want)
	}
	if event := <-recorder.Events; !strings.Contains(event, "Pod pod was evicted, as it used more GPU memory") {
		t.Errorf("its ReplicaSet has the Event %q", event)
	}
}
