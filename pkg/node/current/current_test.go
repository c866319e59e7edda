package current

import (
	"testing"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/follow"
)

func isReplaced(version *Version) bool {
	select {
	case <-version.Replaced():
		return true
	default:
		return false
	}
}

func TestAReaderLearnsThatItsVersionWasReplaced(t *testing.T) {
	view := New(follow.View{Node: inventory.Node{Machine: "first"}})
	first := view.Load()
	if isReplaced(first) {
		t.Fatal("the only version is replaced")
	}

	before := view.Replace(follow.View{Node: inventory.Node{Machine: "second"}})
	if before.Node.Machine != "first" || !isReplaced(first) {
		t.Errorf("Replace returned %q, and the first version is replaced: %t", before.Node.Machine, isReplaced(first))
	}
	if second := view.Load(); second.Node.Machine != "second" || isReplaced(second) {
		t.Errorf("the latest version is %q, and it is replaced: %t", second.Node.Machine, isReplaced(second))
	}
}

func TestAGPUIsGoneOnlyIfAReadingSaysSo(t *testing.T) {
	for name, test := range map[string]struct {
		node inventory.Node
		has  bool
	}{
		"the first reading has not ended": {inventory.Node{Changing: "NVML is still reading the GPUs"}, true},
		"there is no NVIDIA driver":       {inventory.Node{Problem: "not loaded"}, true},
		"it is listed":                    {inventory.Node{GPUs: []inventory.GPU{{UUID: "GPU-a"}}}, true},
		"only another one is listed":      {inventory.Node{GPUs: []inventory.GPU{{UUID: "GPU-b"}}}, false},
	} {
		if got := New(follow.View{Node: test.node}).Has("GPU-a"); got != test.has {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
