package controller

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/record"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
)

// bench has a controller whose rounds the test runs, with a NodePool and the pod team/a that waits.
type bench struct {
	*testing.T
	*controller
	ctx      context.Context
	options  Options
	clock    time.Time
	api      *fake.Clientset
	untyped  *dynamicfake.FakeDynamicClient
	recorder *record.FakeRecorder
}

func (b *bench) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func parse[T any](b *bench, text string, values ...any) *T {
	b.Helper()
	object := new(T)
	b.must(yaml.Unmarshal(fmt.Appendf(nil, text, values...), object))
	return object
}

func newBench(t *testing.T) *bench {
	b := &bench{T: t, clock: time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC), recorder: record.NewFakeRecorder(100)}
	b.options = *parse[Options](b, `{StateNamespace: system, InstanceTypes: [{Name: m, Labels: {node.kubernetes.io/instance-type: [m]}, Allocatable: {cpu: 8, memory: 8Gi, pods: 9},
  Templates: [{Driver: d, Slices: [{devices: [{name: g0}]}]}], Offerings: [{zone: a, capacityType: spot, price: 1}, {zone: b, capacityType: on-demand, price: 2}]}]}`)
	b.options.Now = func() time.Time { return b.clock }
	b.api = fake.NewSimpleClientset(parse[resourceapi.DeviceClass](b, "metadata: {name: gpu}"))
	b.untyped = dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(),
		map[schema.GroupVersionResource]string{karpenterv1.NodeClaims: "NodeClaimList", karpenterv1.NodePools: "NodePoolList"},
		parse[unstructured.Unstructured](b, `{apiVersion: karpenter.sh/v1, kind: NodePool, metadata: {name: pool, labels: {apportion.dev/provision: "true"}}}`))
	b.addPod("a", "true")
	cache, err := live.NewCache(t.Context(), b.api, func(string) {})
	b.must(err)
	ctx, cancel := context.WithCancel(t.Context())
	synced, ended := make(chan struct{}), make(chan error)
	go func() {
		ended <- cache.Run(ctx, func(ctx context.Context) error { close(synced); <-ctx.Done(); return nil })
	}()
	t.Cleanup(func() {
		cancel()
		b.planners.Wait()
		b.must(<-ended)
	})
	<-synced
	b.ctx, b.controller = ctx, &controller{cache: cache}
	b.restart()
	return b
}

func (b *bench) restart() {
	cache := b.cache
	b.controller = newController(b.options, b.api, b.untyped, b.recorder)
	b.cache, b.wake = cache, func() {}
}

func (b *bench) addPod(name, selector string) {
	b.must(b.api.Tracker().Add(parse[resourceapi.ResourceClaimTemplate](b, `{metadata: {namespace: team, name: %s}, spec: {spec: {devices: {requests:
  [{name: r, exactly: {deviceClassName: gpu, allocationMode: ExactCount, count: 1, selectors: [{cel: {expression: %q}}]}}]}}}}`, name, selector)))
	b.must(b.api.Tracker().Add(parse[corev1.Pod](b, `{metadata: {namespace: team, name: %s, uid: %[1]s}, spec: {resourceClaims: [{name: c, resourceClaimTemplateName: %[1]s}]},
  status: {conditions: [{type: PodScheduled, status: "False", reason: Unschedulable}]}}`, name)))
}

func (b *bench) until(done func() bool) {
	b.Helper()
	b.must(wait.PollUntilContextTimeout(b.ctx, time.Millisecond, time.Minute, true, func(context.Context) (bool, error) { return done(), nil }))
}

// work lets time pass, and runs the rounds in which a batch ends and is planned. It returns their errors.
func (b *bench) work(d time.Duration) error {
	var errs []error
	for _, step := range []time.Duration{d, time.Second, 0} {
		b.clock = b.clock.Add(step)
		_, err := b.round(b.ctx)
		b.settled, errs = err == nil, append(errs, err)
		b.planners.Wait()
	}
	return errors.Join(errs...)
}

// wantEvents compares the Events since the last call, each of which must contain some words.
func (b *bench) wantEvents(want ...string) {
	b.Helper()
	var got []string
	for len(b.recorder.Events) > 0 {
		got = append(got, <-b.recorder.Events)
	}
	same := len(got) == len(want)
	for i := 0; same && i < len(got); i++ {
		same = strings.Contains(got[i], want[i])
	}
	if !same {
		b.Fatalf("got the Events %q, want %q", got, want)
	}
}

func (b *bench) claim() *karpenterv1.NodeClaim {
	b.Helper()
	claims, err := list[karpenterv1.NodeClaim](b.ctx, b.untyped.Resource(karpenterv1.NodeClaims), "")
	if err != nil || len(claims) != 1 {
		b.Fatalf("%d NodeClaims (%v), want one", len(claims), err)
	}
	return claims[0]
}

func (b *bench) launch() {
	_, err := b.untyped.Resource(karpenterv1.NodeClaims).Patch(b.ctx, b.claim().Name, types.MergePatchType, []byte(`{"status":{"conditions":[{"type":"Launched","status":"True"}]}}`), metav1.PatchOptions{})
	b.must(err)
}

func (b *bench) lose() {
	b.must(b.untyped.Resource(karpenterv1.NodeClaims).Delete(b.ctx, b.claim().Name, metav1.DeleteOptions{}))
}

func forbid(clienttesting.Action) (bool, runtime.Object, error) {
	return true, nil, apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("not here"))
}

func TestMachinesThatAreLostWhileTheProvisionerIsDownAreCounted(t *testing.T) {
	b := newBench(t)
	b.must(b.work(0))
	b.wantEvents("NodePlanned")
	b.lose()
	b.restart()
	b.must(b.work(20 * time.Minute))
	b.wantEvents("NodeNotReady", "on-demand in b")
	b.lose()
	b.restart()
	b.must(b.work(20 * time.Minute))
	b.wantEvents("get no other node for 12m0s")
	b.restart()
	b.must(b.work(5 * time.Minute))
	b.wantEvents()

	b.must(b.api.CoreV1().ConfigMaps("system").Delete(b.ctx, "apportion-provisioner-pauses", metav1.DeleteOptions{}))
	b.must(b.work(10 * time.Second))
	b.wantEvents("NodePlanned")
}

// interceptConfigMaps locks the client, which PrependReactor does not do, because the cache is already using it.
func (b *bench) interceptConfigMaps(verb string, react clienttesting.ReactionFunc) {
	b.api.Lock()
	defer b.api.Unlock()
	b.api.PrependReactor(verb, "configmaps", react)
}

func TestPausesThatCannotBeStoredAreReportedAndPodsGetNodes(t *testing.T) {
	b := newBench(t)
	b.interceptConfigMaps("*", forbid)
	if err := b.work(0); err == nil || !strings.Contains(err.Error(), "ConfigMap apportion-provisioner-pauses") {
		t.Errorf("got %v", err)
	}
	b.wantEvents("NodePlanned")
}

func TestNothingIsLaunchedBeforeThePausesAreRead(t *testing.T) {
	b := newBench(t)
	b.interceptConfigMaps("get", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewServiceUnavailable("later")
	})
	if err := b.work(0); err == nil {
		t.Error("no error")
	}
	b.wantEvents()
}

func TestPausesOfANewerVersionAreReplaced(t *testing.T) {
	b := newBench(t)
	b.must(b.api.Tracker().Add(parse[corev1.ConfigMap](b, `{metadata: {namespace: system, name: apportion-provisioner-pauses}, data: {pauses.json: '{"version": 2}'}}`)))
	b.must(b.work(0))
	state, err := b.api.CoreV1().ConfigMaps("system").Get(b.ctx, "apportion-provisioner-pauses", metav1.GetOptions{})
	if err != nil || !strings.HasPrefix(state.Data["pauses.json"], `{"version":1,"launches":[{"name":"pool-`) {
		t.Errorf("got %v, %v", state, err)
	}
}

func TestARefusedNodeClaimIsAnEventAndNoError(t *testing.T) {
	b := newBench(t)
	b.untyped.PrependReactor("create", "nodeclaims", forbid)
	b.must(b.work(0))
	b.wantEvents("Warning LaunchFailed m, spot in a")
	b.must(b.work(0))
	b.wantEvents("Warning LaunchFailed m, on-demand in b")
}

func TestALostNodeClaimsEventQuotesKarpenter(t *testing.T) {
	b := newBench(t)
	b.must(b.work(0))
	b.must(b.api.Tracker().Add(parse[corev1.Event](b, `{metadata: {namespace: default, name: e}, source: {component: karpenter}, message: none left}`)))
	b.lose()
	b.must(b.work(0))
	b.wantEvents("spot in a", "Karpenter: none left", "on-demand in b")
}

func TestAPodThatIsBoundToAnotherNodeIsNotMissed(t *testing.T) {
	b := newBench(t)
	b.must(b.work(0))
	_, err := b.api.CoreV1().Pods("team").Patch(b.ctx, "a", types.MergePatchType, []byte(`{"spec":{"nodeName":"other"}}`), metav1.PatchOptions{})
	b.must(err)
	b.until(func() bool { return b.cache.PartOfPod(types.NamespacedName{Namespace: "team", Name: "a"}) == "other" })
	b.lose()
	b.must(b.work(0))
	b.wantEvents("NodePlanned")
}

func TestNodeClaimsAreFollowedWhileAPlanRuns(t *testing.T) {
	b := newBench(t)
	b.options.PodTimeLimit = time.Hour
	b.restart()
	b.must(b.work(0))
	b.wantEvents("NodePlanned")
	// Its selector is evaluated for each of many devices, until the test ends.
	devices := &b.options.InstanceTypes[0].Templates[0].Slices[0].Devices
	for i := range int64(120) {
		*devices = append(*devices, *parse[resourceapi.Device](b, "{name: more-%d, attributes: {number: {int: %[1]d}}}", i))
	}
	numbers := "[" + strings.Repeat("1,", 39) + "1]"
	b.addPod("slow", fmt.Sprintf(`%s.all(x, %[1]s.all(y, %[1]s.all(z, x + y + z > 0))) && "number" in device.attributes["d"]`, numbers))
	b.until(func() bool {
		b.clock = b.clock.Add(10 * time.Millisecond)
		objects, err := b.cache.Objects()
		b.must(err)
		if len(objects.Pods) == 2 && len(objects.ClaimTemplates) == 2 {
			_, err = b.round(b.ctx)
		}
		b.must(err)
		return b.planning != nil
	})
	b.launch()
	_, err := b.round(b.ctx)
	b.must(err)
	b.wantEvents("NodeLaunched")
	if b.planning == nil || b.planning.done.Load() {
		t.Error("the plan has ended, so the round may have waited for it")
	}
}
