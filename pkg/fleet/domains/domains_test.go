package domains

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"apportion.dev/apportion/pkg/protocol/computedomain"
)

type rig struct {
	*reconciler
	t      *testing.T
	server client.WithWatch
	said   chan string
}

func newRig(t *testing.T, objects ...client.Object) rig {
	scheme, recorder := runtime.NewScheme(), events.NewFakeRecorder(100)
	r := rig{t: t, said: recorder.Events}
	r.must(corev1.AddToScheme(scheme), appsv1.AddToScheme(scheme), resourceapi.AddToScheme(scheme), computedomain.AddToScheme(scheme))
	r.server = fake.NewClientBuilder().WithScheme(scheme).WithObjects(objects...).WithStatusSubresource(&computedomain.Domain{}).Build()
	r.reconciler = &reconciler{Options{DriverName: "gpu", Namespace: "ours", Slots: 2}, r.server, r.server, recorder}
	return r
}

func (r rig) must(errs ...error) {
	r.t.Helper()
	if err := errors.Join(errs...); err != nil {
		r.t.Fatal(err)
	}
}

func domain(name string) *computedomain.Domain {
	d := &computedomain.Domain{Namespace: "team", Name: name, UID: types.UID(name)}
	d.Spec.Channel.ResourceClaimTemplate.Name = name
	return d
}

func classWith(channels ...int) *resourceapi.DeviceClass {
	class := &resourceapi.DeviceClass{Name: "imex"}
	for _, channel := range channels {
		class.Spec.Config = append(class.Spec.Config, resourceapi.DeviceClassConfiguration{
			Opaque: &resourceapi.OpaqueDeviceConfiguration{Driver: "gpu", Parameters: runtime.RawExtension{Raw: fmt.Appendf(nil, `{"hostDevices":{"imexChannel":%d}}`, channel)}}})
	}
	return class
}

// numbers are the recorded ones, by domain.
func (r rig) numbers() map[string]int32 {
	var holder corev1.ConfigMap
	var record computedomain.Channels
	if r.server.Get(r.t.Context(), client.ObjectKey{Namespace: "ours", Name: "apportion-channels"}, &holder) == nil {
		r.must(computedomain.Decode(&holder, &record))
	}
	numbers := map[string]int32{}
	for _, c := range record.Assigned {
		numbers[c.Name] = c.Number
	}
	return numbers
}

// want runs a round, and checks the numbers, the domains' statuses and the reasons of Events.
func (r rig) want(want string) {
	r.t.Helper()
	_, err := r.channels(r.t.Context())
	var list computedomain.List
	r.must(r.server.List(r.t.Context(), &list))
	got := fmt.Sprint(r.numbers())
	for _, d := range list.Items {
		got += " " + d.Name + "=" + d.Status.Status
	}
	for len(r.said) > 0 {
		got += " " + strings.Fields(<-r.said)[1]
	}
	if got != want {
		r.t.Fatalf("got  %s (%v)\nwant %s", got, err, want)
	}
}

func TestANumberIsKeptWhileAClaimNamesItAndThenRests(t *testing.T) {
	claim := &resourceapi.ResourceClaim{Namespace: "team", Name: "c", Spec: domain("b").Template().Spec.Spec}
	forged := claim.DeepCopy()
	forged.Namespace = "other"
	r := newRig(t, domain("a"), domain("b"), classWith(2), claim, forged)
	r.want("map[a:1 b:3] a=Ready b=Ready")
	r.must(r.server.Delete(t.Context(), domain("b")))
	r.want("map[a:1 b:3] a=Ready")
	r.must(r.server.Delete(t.Context(), claim), r.server.Create(t.Context(), domain("c")))
	r.want("map[a:1 c:4] a=Ready c=Ready")
	r.must(r.server.Delete(t.Context(), classWith()), r.server.Create(t.Context(), classWith(4)))
	r.want("map[a:1 c:4] a=Ready c=NotReady ChannelShared")
}

func TestNumbersRunOutAndGoRound(t *testing.T) {
	var between []int
	for n := 2; n < 2047; n++ {
		between = append(between, n)
	}
	r := newRig(t, domain("a"), domain("b"), domain("c"), classWith(between...))
	r.want("map[a:1 b:2047] a=Ready b=Ready c=NotReady NoFreeChannel")
	r.must(r.server.Delete(t.Context(), domain("a")))
	r.want("map[b:2047 c:1] b=Ready c=Ready")
}

func TestWhatIsRefused(t *testing.T) {
	taken := &resourceapi.ResourceClaimTemplate{Namespace: "team", Name: "a"}
	newRig(t, domain("a"), taken).want("map[a:1] a=NotReady TemplateNotCreated")
	newRig(t, domain("a"), &resourceapi.DeviceClass{Name: "compute-domain-default-channel.nvidia.com"}).want("map[] a=")

	all := domain("a")
	all.Spec.Channel.AllocationMode = "All"
	r := newRig(t, all)
	r.AllChannels = []string{"team"}
	r.want("map[a:1] a=Ready")
	r.AllChannels = nil
	r.want("map[] a=NotReady AllChannelsForbidden")

	newer := &corev1.ConfigMap{Namespace: "ours", Name: "apportion-channels", Data: map[string]string{"record.json": `{"version":2}`}}
	if _, err := newRig(t, domain("a"), newer).channels(t.Context()); err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("with a newer record: %v", err)
	}
}

// The operator keeps nothing in memory, so one that makes no further write is as good as killed.
func TestNoNumberIsGivenTwiceWhenTheOperatorIsKilledAfterEachWrite(t *testing.T) {
	r, written := newRig(t), false
	once := func(write func() error) error {
		if written {
			return errors.New("killed")
		}
		written = true
		return errors.Join(write(), errors.New("killed before the answer"))
	}
	r.api = interceptor.NewClient(r.server, interceptor.Funcs{
		Create: func(ctx context.Context, c client.WithWatch, o client.Object, _ ...client.CreateOption) error {
			if _, isTemplate := o.(*resourceapi.ResourceClaimTemplate); isTemplate && r.numbers()[o.GetName()] == 0 {
				t.Errorf("template %s comes before its number", o.GetName())
			}
			return once(func() error { return c.Create(ctx, o) })
		},
		Update: func(ctx context.Context, c client.WithWatch, o client.Object, _ ...client.UpdateOption) error {
			return once(func() error { return c.Update(ctx, o) })
		},
		SubResourcePatch: func(ctx context.Context, c client.Client, _ string, o client.Object, p client.Patch, _ ...client.SubResourcePatchOption) error {
			return once(func() error { return c.Status().Patch(ctx, o, p) })
		},
	})
	r.events = &events.FakeRecorder{}
	// Each new domain sorts before the others, and would take their numbers if those were not kept.
	for name := range strings.SplitSeq("d,c,,b,,,a,,,,,,,,", ",") {
		if name != "" {
			r.must(r.server.Create(t.Context(), domain(name)))
		}
		written = false
		if _, err := r.channels(t.Context()); (err != nil) != written {
			t.Fatalf("written %t, %v", written, err)
		}
	}
	r.want("map[a:4 b:3 c:2 d:1] a=Ready b=Ready c=Ready d=Ready")
}

func member(name, clique string) []client.Object {
	return []client.Object{
		&corev1.Node{Name: name, Labels: map[string]string{"nvidia.com/gpu.clique": clique}},
		&corev1.Pod{Namespace: "ours", Name: name, Spec: corev1.PodSpec{NodeName: name}, Status: corev1.PodStatus{
			PodIP: "ip-" + name, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
		}},
	}
}

// peers runs a round, and returns what each pod was told.
func (r rig) peers() map[string]string {
	_, err := r.daemons(r.t.Context())
	var pods corev1.PodList
	r.must(err, r.server.List(r.t.Context(), &pods))
	told := map[string]string{}
	for _, pod := range pods.Items {
		var peers computedomain.Peers
		r.must(json.Unmarshal([]byte(pod.Annotations[computedomain.PeersAnnotation]), &peers))
		told[pod.Name] = fmt.Sprint(peers.Slot, peers.Addresses)
	}
	return told
}

func TestAReplacedNodeTakesTheFreeSlotAndMovesNoOther(t *testing.T) {
	a := member("a", "one")
	r := newRig(t, slices.Concat(a, member("b", "one"), member("c", "one"), member("d", "two"))...)
	want := map[string]string{"a": "0 [ip-a ip-b]", "b": "1 [ip-a ip-b]", "c": "-1 []", "d": "0 [ip-d ]"}
	if got := r.peers(); !maps.Equal(got, want) || len(r.said) != 1 || !strings.Contains(<-r.said, "NoFreeSlot") {
		t.Errorf("the pods were told %v", got)
	}
	r.must(r.server.Delete(t.Context(), a[0]), r.server.Delete(t.Context(), a[1]))
	want = map[string]string{"b": "1 [ip-c ip-b]", "c": "0 [ip-c ip-b]", "d": "0 [ip-d ]"}
	if got := r.peers(); !maps.Equal(got, want) {
		t.Errorf("without node a, the pods were told %v", got)
	}
}

func TestDaemonsAreReplacedOneByOneAndNeverUnderAJob(t *testing.T) {
	set := &appsv1.DaemonSet{Namespace: "ours", Name: "imex", Status: appsv1.DaemonSetStatus{DesiredNumberScheduled: 3}}
	set.Spec.Template.Annotations = map[string]string{"checksum/spec": "new"}
	claim := &resourceapi.ResourceClaim{Namespace: "team", Name: "c"}
	claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{{Driver: computedomain.Driver, Pool: "a"}}}}
	r := newRig(t, slices.Concat(member("a", "one"), member("b", "one"), member("c", "one"), []client.Object{set, claim})...)
	left := func() string { return strings.Join(slices.Sorted(maps.Keys(r.peers())), "") }
	first, again := left(), left()
	successor := member("b", "one")[1]
	successor.SetAnnotations(set.Spec.Template.Annotations)
	r.must(r.server.Create(t.Context(), successor))
	if last := left(); first != "ac" || again != "ac" || last != "ab" {
		t.Errorf("the pods are %s, %s and then %s", first, again, last)
	}
}
