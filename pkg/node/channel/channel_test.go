package channel

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/cdi"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

// The domains "a" and "next" have one number, as they would one after the other.
const record = `{"version":1,"assigned":[{"number":7,"uid":"a","namespace":"team","name":"a"},{"number":7,"uid":"next","namespace":"team","name":"next"},
{"number":8,"uid":"all","namespace":"team","name":"all","all":true}]}`

type rig struct {
	*Plugin
	t          *testing.T
	gpus       []inventory.GPU
	supervisor net.Listener
	answer     atomic.Pointer[string]
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, gpus: []inventory.GPU{{Condition: inventory.Condition{FabricClique: "rack"}}}}
	dir, err := os.MkdirTemp("", "channel")
	r.must(err)
	t.Cleanup(func() { r.must(os.RemoveAll(dir)) })
	machine, err := fakegpu.Create(dir+"/machine", fakegpu.Spec{Node: "a", DriverVersion: "580.95.05", GPUs: []string{"t4"}})
	r.must(err)
	r.Plugin = &Plugin{
		Enabled: true, Namespace: "ours", NodeName: "a", BootID: "1", DriverDir: dir, Node: func() inventory.Node { return inventory.Node{GPUs: r.gpus} },
		Client: fake.NewSimpleClientset(&corev1.ConfigMap{Namespace: "ours", Name: "apportion-channels", Data: map[string]string{"record.json": record}}),
	}
	r.Specs, err = cdi.New(cdi.Options{Vendor: computedomain.Driver, Dir: dir, DriverRoot: machine.DriverRoot()})
	r.must(err)
	r.must(os.Mkdir(computedomain.DaemonDir(dir), 0o700))
	r.supervisor, err = net.Listen("unix", computedomain.StatusSocket(dir))
	r.must(err)
	t.Cleanup(func() { _ = r.supervisor.Close() })
	r.answer.Store(new(`{"clique":"rack"}`))
	go func() {
		for conn, err := r.supervisor.Accept(); err == nil; conn, err = r.supervisor.Accept() {
			fmt.Fprint(conn, *r.answer.Load())
			_ = conn.Close()
		}
	}()
	r.restart(0)
	return r
}

func (r *rig) restart(wantSpecs int) {
	r.t.Helper()
	found, err := r.load()
	files, _ := filepath.Glob(computedomain.SpecPattern(r.DriverDir))
	if err != nil || found != wantSpecs || len(files) != wantSpecs {
		r.t.Fatalf("%d claims and the specs %v, %v; want %d", found, files, err, wantSpecs)
	}
}

// want prepares a claim for a domain, and checks its error or what it gets.
func (r *rig) want(namespace string, domain types.UID, want string) {
	r.t.Helper()
	claim := &resourceapi.ResourceClaim{Namespace: namespace, UID: types.UID(namespace) + domain}
	claim.Spec = (&computedomain.Domain{UID: domain}).Template().Spec.Spec
	claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{{Driver: computedomain.Driver}}}}
	results, err := r.PrepareResourceClaims(r.t.Context(), []*resourceapi.ResourceClaim{claim})
	r.must(err)
	got := "nothing"
	if result := results[claim.UID]; result.Err != nil {
		got = result.Err.Error()
	} else if len(result.Devices[0].CDIDeviceIDs) > 0 {
		var spec specs.Spec
		data, err := os.ReadFile(strings.Replace(computedomain.SpecPattern(r.DriverDir), "*", string(claim.UID), 1))
		r.must(err)
		r.must(json.Unmarshal(data, &spec))
		nodes := spec.Devices[0].ContainerEdits.DeviceNodes
		got = fmt.Sprintf("minors %d to %d.", nodes[0].Minor, nodes[len(nodes)-1].Minor)
	}
	if !strings.Contains(got, want) {
		r.t.Errorf("namespace %s, domain %s: %s, want %s", namespace, domain, got, want)
	}
}

func TestAClaimGetsOnlyTheChannelOfADomainOfItsNamespace(t *testing.T) {
	r := newRig(t)
	r.want("team", "a", "minors 7 to 7.")
	r.want("team", "all", "minors 0 to 2047.")
	r.want("other", "a", "namespace other has no ComputeDomain")
	r.want("team", "unknown", "namespace team has no ComputeDomain")
	r.restart(2)
	r.want("team", "next", "earlier ComputeDomain still has channel 7")
	r.must(r.remove("teama"))
	r.want("team", "next", "minors 7 to 7.")

	r.Enabled = false
	r.want("team", "next", "minors 7 to 7.")
	r.want("team", "a", "turned off")
	r.BootID = "2"
	r.restart(0)
}

func TestANodeWithoutACliqueGivesNothingAndNeedsNoDaemon(t *testing.T) {
	r := newRig(t)
	r.gpus = []inventory.GPU{{}}
	r.must(r.supervisor.Close())
	r.want("team", "a", "nothing")
}

func TestWhatIsNotReadyTaintsAndRefusesWithOneCause(t *testing.T) {
	for want, fault := range map[string]func(*rig){
		"apportion-imex does not answer": func(r *rig) { r.must(r.supervisor.Close()) },
		"another version":                func(r *rig) { r.answer.Store(new(`{"problem":"another version"}`)) },
		"from clique rack to other":      func(r *rig) { r.gpus[0].Condition.FabricClique = "other" },
		"different cliques": func(r *rig) {
			r.gpus = append(r.gpus, inventory.GPU{Condition: inventory.Condition{FabricClique: "other"}})
		},
		"not registered":      func(r *rig) { r.gpus[0].Condition = inventory.Condition{FabricReady: new(false)} },
		"no GPU can be asked": func(r *rig) { r.gpus[0] = inventory.GPU{Problem: "lost"} },
	} {
		r := newRig(t)
		taints := func() int { return len(r.resources(t.Context()).Pools["a"].Slices[0].Devices[0].Taints) }
		before := taints()
		fault(r)
		if after := taints(); before != 0 || after != 1 || !strings.Contains(r.Problem(), want) {
			t.Errorf("%s: %d and then %d taints, and the problem %q", want, before, after, r.Problem())
		}
		r.want("team", "a", want)
		r.restart(0)
	}
}

func TestTheChannelsPoolIsLeftAloneUntilTheGPUsAreKnown(t *testing.T) {
	r := newRig(t)
	r.RegistrarDir = r.DriverDir
	ctx, stop := context.WithCancel(t.Context())
	r.Node = func() inventory.Node {
		stop() // The loop ends after its first round.
		return inventory.Node{Changing: "NVML is still reading the GPUs"}
	}

	if err := r.run(ctx); !errors.Is(err, context.Canceled) || strings.Contains(err.Error(), "ResourceSlice") {
		t.Errorf("the loop has ended with %v, want no attempt to publish", err)
	}
}
