package fence

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

const (
	gpuA   = "GPU-aaaaaaaa-0000-4000-8000-000000000001"
	gpuB   = "GPU-bbbbbbbb-0000-4000-8000-000000000002"
	migOfB = "MIG-cccccccc-0000-4000-8000-000000000003"
)

var twoGPUs = inventory.Node{GPUs: []inventory.GPU{
	{UUID: gpuA, Minor: new(1)},
	{UUID: gpuB, Minor: new(10), MIG: inventory.MIG{Instances: []inventory.MIGInstance{{}, {UUID: migOfB}}}},
}}

func TestPhases(t *testing.T) {
	old := Holders{"team/old": {gpuA}}
	var (
		nothing = Observation{}
		plugin  = Observation{Plugin: "it is there", Registered: true, Holders: old}
		gone    = Observation{Registered: true, Holders: old}
		blind   = Observation{Registered: true, Problem: "the kubelet is away"}
		unsure  = Observation{MayRun: []string{"team/old"}}
		paused  = Observation{Paused: "it is paused"}
	)
	type step struct {
		second int
		seen   Observation
		want   Phase
	}
	for name, test := range map[string]struct {
		saved Phase
		steps []step
	}{
		"a node without a device plugin opens at once": {Unknown, []step{{0, Observation{Problem: "no pods yet"}, Unknown}, {0, nothing, Migrated}}},
		"a migration":                                          {Unknown, []step{{0, plugin, Fenced}, {10, gone, Fenced}, {39, gone, Fenced}, {40, gone, Draining}, {41, nothing, Migrated}}},
		"the plugin restarts":                                  {Unknown, []step{{0, plugin, Fenced}, {1, gone, Fenced}, {29, plugin, Fenced}, {31, gone, Fenced}, {60, gone, Fenced}, {61, gone, Draining}}},
		"installed while the plugin restarts":                  {Unknown, []step{{0, blind, Unknown}, {1, gone, Fenced}, {31, gone, Draining}}},
		"time without a kubelet is not quiet":                  {Fenced, []step{{0, gone, Fenced}, {20, blind, Fenced}, {600, blind, Fenced}, {601, gone, Fenced}, {631, gone, Draining}}},
		"the driver restarts behind the fence":                 {Fenced, []step{{0, nothing, Fenced}, {30, nothing, Migrated}}},
		"the kubelet restarts while the node drains":           {Draining, []step{{0, gone, Draining}, {1, blind, Draining}, {2, nothing, Migrated}}},
		"the kubelet restarts on a migrated node":              {Migrated, []step{{0, blind, Migrated}}},
		"the plugin comes back":                                {Migrated, []step{{0, plugin, Fenced}}},
		"a pause keeps the fence closed":                       {Fenced, []step{{0, paused, Fenced}, {900, paused, Fenced}, {901, nothing, Fenced}}},
		"a pause closes no fence":                              {Migrated, []step{{0, paused, Migrated}}},
		"a phase of a newer driver opens after the quiet time": {"OfANewerDriver", []step{{0, blind, Fenced}, {1, nothing, Fenced}, {30, nothing, Fenced}, {31, nothing, Migrated}}},
		"a kubelet that has just started lists no old pod":     {Draining, []step{{0, gone, Draining}, {1, unsure, Draining}, {30, unsure, Draining}, {31, gone, Draining}, {32, unsure, Draining}, {61, unsure, Draining}, {62, unsure, Migrated}}},
		"time without a kubelet frees no GPU":                  {Draining, []step{{0, gone, Draining}, {1, unsure, Draining}, {2, blind, Draining}, {600, unsure, Draining}, {630, unsure, Migrated}}},
		"a new node waits for its label":                       {Unknown, []step{{0, Observation{Unlabelled: "no label"}, Fenced}, {900, nothing, Fenced}, {930, nothing, Migrated}}},
		"a pod opens a GPU by itself":                          {Migrated, []step{{0, Observation{Holders: old}, Draining}}},
	} {
		t.Run(name, func(t *testing.T) {
			state := State{Phase: test.saved}
			for _, step := range test.steps {
				if state = Step(state, step.seen, time.Unix(int64(step.second), 0)); state.Phase != step.want {
					t.Fatalf("at second %d the phase is %q, want %q", step.second, state.Phase, step.want)
				}
			}
		})
	}
}

func TestEachFormOfDeviceIDTaintsItsGPU(t *testing.T) {
	a, b, both := map[string]string{gpuA: "held"}, map[string]string{gpuB: "held"}, map[string]string{gpuA: "held", gpuB: "held"}
	for ids, want := range map[string]map[string]string{
		gpuA: a, gpuA + "::3": a, migOfB: b, migOfB + "::0": b, "MIG-" + gpuB + "/1/0": b,
		"nvidia1": a, "nvidia10/gi2": b,
		"gpu-1": a, "gpu-10": b, "gpu-10-mig-1g10gb-19-0": b,
		"GPU-dddddddd-0000-4000-8000-000000000004": {},
		"MIG-dddddddd-0000-4000-8000-000000000004": both,
		"7":               both,
		gpuA + "-3":       both, // HAMi may have given the pod another GPU.
		gpuA + " " + gpuB: both, // One pod holds two GPUs.
	} {
		got := State{Phase: Draining, Holders: Holders{"team/old": strings.Fields(ids)}}.Taints(twoGPUs)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", ids, diff)
		}
	}
}

func TestAClosedFenceKeepsClaimsFromEveryGPU(t *testing.T) {
	for _, phase := range []Phase{Unknown, Fenced, "OfANewerDriver"} {
		state := State{Phase: phase}
		if diff := cmp.Diff(map[string]string{gpuA: "active", gpuB: "active"}, state.Taints(twoGPUs)); diff != "" {
			t.Errorf("%q (-want +got):\n%s", phase, diff)
		}
		if state.Check(twoGPUs, gpuB) == nil {
			t.Errorf("%q: a claim may have a GPU", phase)
		}
	}
}

// The operator labels such a node at once, out of turn.
func TestOnlyANodeWithoutADevicePluginIsFencedByTheMissingLabel(t *testing.T) {
	plugin, waiting := State{Phase: Fenced, By: "DevicePlugin"}, State{Phase: Fenced, By: "MissingLabel"}
	for name, test := range map[string]struct {
		before State
		seen   Observation
		want   string
	}{
		"a new node":                           {State{}, Observation{}, "MissingLabel"},
		"a draining node loses its label":      {State{Phase: Draining}, Observation{Registered: true}, "MissingLabel"},
		"and still lacks it":                   {waiting, Observation{Registered: true}, "MissingLabel"},
		"the plugin left five minutes ago":     {State{Phase: Fenced}, Observation{}, "MissingLabel"},
		"the plugin comes":                     {waiting, Observation{Plugin: "it is there", By: "DevicePlugin"}, "DevicePlugin"},
		"the plugin restarts":                  {plugin, Observation{Registered: true}, ""},
		"installed while the plugin restarts":  {State{}, Observation{Registered: true}, ""},
		"the plugin is paused":                 {plugin, Observation{Paused: "it is paused"}, ""},
		"the kubelet is away":                  {plugin, Observation{Problem: "it is away"}, ""},
		"the node is on its way to the plugin": {waiting, Observation{Plugin: "the annotation"}, ""},
	} {
		test.seen.Unlabelled = "no label"
		if got := Step(test.before, test.seen, time.Unix(0, 0)); got.Phase != Fenced || got.By != test.want {
			t.Errorf("%s: %+v, want it fenced by %q", name, got, test.want)
		}
	}
}

func TestNVIDIAsMPSDaemonKeepsTheFenceClosed(t *testing.T) {
	daemon := &corev1.Pod{}
	daemon.Name = "dp-nvidia-device-plugin-mps-control-daemon-x7k2p"
	if seen := (Options{}).inCluster(Cluster{Pods: []*corev1.Pod{daemon}}); seen.Plugin != "" {
		t.Errorf("a name alone closes the fence: %s", seen.Plugin)
	}
	daemon.Spec.Volumes = []corev1.Volume{{HostPath: &corev1.HostPathVolumeSource{Path: "/run/nvidia/mps"}}}
	s := Step(State{Phase: Migrated}, Options{}.inCluster(Cluster{Pods: []*corev1.Pod{daemon}}), time.Now())
	if s.Phase != Fenced || !strings.Contains(s.Reason, daemon.Name) {
		t.Errorf("the fence is %+v", s)
	}
}
