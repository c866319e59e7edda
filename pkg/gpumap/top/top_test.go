package top

import (
	"strings"
	"testing"

	"github.com/gdamore/tcell/v3"
	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/gpumap"
)

var example = &gpumap.Map{
	Nodes: []*gpumap.Node{{Name: "n", GPUs: []gpumap.GPU{{Name: "gpu-0", Product: "NVIDIA L4", State: gpumap.Free}, {
		Name: "gpu-1", UUID: "u", State: gpumap.Partial, MemoryBytes: 80 << 30, Used: 0.25, Fragments: []gpumap.Span{{Start: 0.875, Size: 0.125}},
		Holds: []gpumap.Hold{{Start: 0.5, Size: 0.25, Profile: "2g.20gb", Namespace: "a", Pods: []gpumap.Pod{{Name: "p\x1b[2J"}}}},
	}}}},
	Usage: map[string]gpumap.Usage{"u": {Utilization: new(0.5), MemoryBytes: new(float64(3 << 29))}},
}

func TestTheTable(t *testing.T) {
	var out strings.Builder
	err := Print(&out, example, View{Order: "util"})
	_, table, _ := strings.Cut(out.String(), "\n")
	if diff := cmp.Diff(`
NODE  GPU    PRODUCT  STATE    LAYOUT    HELD  UTIL  MEMORY    HOLDERS
n     gpu-1  -        partial  ....##.x  25%   50%   1.5/80Gi  a/p\x1b[2J (2g.20gb)
n     gpu-0  L4       free     ........  0%    -     -         -
`, table); err != nil || diff != "" {
		t.Error(err, diff)
	}
}

func TestAdminAccessDoesNotChangeHowAGPUIsDrawn(t *testing.T) {
	if got := layout(gpumap.GPU{Holds: []gpumap.Hold{{Kind: "admin"}, {Size: 1}}}); got != "########" {
		t.Error(got)
	}
}

func TestKeys(t *testing.T) {
	for keys, want := range map[string]string{"": "gpu-0", "s": "gpu-1", "ssss": "gpu-0", "/A/p": "gpu-1", "/q\b2g": "gpu-1", "/2g\x1b": "gpu-0"} {
		s := &screen{Order: "node"}
		for _, key := range keys {
			if s.press(tcell.NewEventKey(tcell.KeyRune, string(key), 0)) {
				t.Errorf("%q quits", keys)
			}
		}
		if got := s.rows(example)[0].cells[1]; got != want {
			t.Errorf("after %q the first line has %s, want %s", keys, got, want)
		}
	}
}

func TestANamespaceSelectsTheGPUsThatItHolds(t *testing.T) {
	if rows := (View{Order: "node", Namespace: "a"}).rows(example); len(rows) != 1 || rows[0].cells[1] != "gpu-1" {
		t.Errorf("namespace a has %v", rows)
	}
	if rows := (View{Order: "node", Namespace: "b"}).rows(example); len(rows) != 0 {
		t.Errorf("namespace b has %v", rows)
	}
}

func TestAReservedNodeAndAGPUThatIsBeingEmptied(t *testing.T) {
	var out strings.Builder
	err := Print(&out, &gpumap.Map{Nodes: []*gpumap.Node{
		{Name: "a", Reserved: &gpumap.Reservation{Pods: []gpumap.PodName{{Namespace: "team", Name: "urgent"}}}, GPUs: []gpumap.GPU{{State: gpumap.Free}}},
		{Name: "b", GPUs: []gpumap.GPU{{State: gpumap.Blocked, Emptying: true}}},
	}}, View{})
	for _, want := range []string{"\nReserved by preemption: a for team/urgent\n", " free (reserved) ", " blocked (being emptied) "} {
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing (%v):\n%s", want, err, &out)
		}
	}
}
