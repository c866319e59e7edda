package host

import (
	"fmt"
	"log"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// card is what NVML says about a GPU of 8 GiB. The zero value is idle.
type card struct {
	used                                                     uint64
	mig, pendingMIG                                          int
	mode                                                     nvml.ComputeMode
	compute, graphics                                        []nvml.ProcessInfo
	migRead, modeRead, memoryRead, computeRead, graphicsRead nvml.Return
}

func (c card) host(options Options) *Host {
	device := &mock.Device{
		GetUUIDFunc:        func() (string, nvml.Return) { return "GPU-1", nvml.SUCCESS },
		GetMigModeFunc:     func() (int, int, nvml.Return) { return c.mig, c.pendingMIG, c.migRead },
		GetComputeModeFunc: func() (nvml.ComputeMode, nvml.Return) { return c.mode, c.modeRead },
		GetMemoryInfoFunc:  func() (nvml.Memory, nvml.Return) { return nvml.Memory{Free: 8<<30 - c.used}, c.memoryRead },
		GetMemoryInfo_v2Func: func() (nvml.Memory_v2, nvml.Return) {
			return nvml.Memory_v2{Used: c.used, Reserved: 2 << 30}, c.memoryRead
		},
		GetComputeRunningProcessesFunc:  func() ([]nvml.ProcessInfo, nvml.Return) { return c.compute, c.computeRead },
		GetGraphicsRunningProcessesFunc: func() ([]nvml.ProcessInfo, nvml.Return) { return c.graphics, c.graphicsRead },
	}
	succeed := func() nvml.Return { return nvml.SUCCESS }
	symbols := &mock.ExtendedInterface{LookupSymbolFunc: func(string) error { return nil }}

	return &Host{Options: options, lib: &mock.Interface{
		InitFunc:                  succeed,
		ShutdownFunc:              succeed,
		ExtensionsFunc:            func() nvml.ExtendedInterface { return symbols },
		DeviceGetHandleByUUIDFunc: func(string) (nvml.Device, nvml.Return) { return device, nvml.SUCCESS },
	}}
}

func TestAGPUIsLeftAloneUnlessItIsKnownToBeSafe(t *testing.T) {
	const (
		unknown     = nvml.ERROR_UNKNOWN
		unsupported = nvml.ERROR_NOT_SUPPORTED
	)
	browser := []nvml.ProcessInfo{{Pid: 1, UsedGpuMemory: 1 << 30}}
	game := []nvml.ProcessInfo{{Pid: 2, UsedGpuMemory: 2 << 30}}

	for name, test := range map[string]struct {
		card
		Options
		objection string
	}{
		"idle":                 {},
		"named":                {Options: Options{Indexes: []int{0}}},
		"another is named":     {Options: Options{Indexes: []int{1}}, objection: "--gpu"},
		"few features":         {card: card{migRead: unsupported, modeRead: unsupported, graphicsRead: unsupported}},
		"MIG is on":            {card: card{mig: 1, pendingMIG: 1}, objection: "its MIG mode"},
		"MIG is pending":       {card: card{pendingMIG: 1}, objection: "its MIG mode"},
		"MIG is unknown":       {card: card{migRead: unknown}, objection: "its MIG mode"},
		"exclusive":            {card: card{mode: nvml.COMPUTEMODE_EXCLUSIVE_PROCESS}, objection: "compute mode"},
		"an unknown mode":      {card: card{modeRead: unknown}, objection: "compute mode"},
		"just enough memory":   {card: card{used: 7 << 30}, Options: Options{Busy: true}},
		"hidden work":          {card: card{used: 1<<30 + 1}, objection: "--busy"},
		"beside a desktop":     {card: card{used: 2<<30 + 1, compute: browser, graphics: browser}, objection: "--busy"},
		"a large desktop":      {card: card{used: 3 << 30, graphics: game}},
		"too little memory":    {card: card{used: 7<<30 + 1}, objection: "1 GiB"},
		"unknown memory":       {card: card{memoryRead: unknown}, objection: "1 GiB"},
		"unified memory":       {card: card{memoryRead: unsupported}},
		"a desktop":            {card: card{compute: browser, graphics: browser}},
		"a game":               {card: card{compute: game, graphics: game}, objection: "--busy"},
		"a small CUDA program": {card: card{compute: browser, graphics: game}, objection: "--busy"},
		"unknown programs":     {card: card{computeRead: unknown}, objection: "--busy"},
		"unknown graphics":     {card: card{graphicsRead: unknown}, objection: "--busy"},
		"busy and allowed":     {card: card{compute: game}, Options: Options{Busy: true}},
		"no partitions":        {Options: Options{Partition: true}, objection: "leave out --partition"},
	} {
		h := test.host(test.Options)

		got, err := h.Objection(t.Context(), inventory.Node{}, inventory.GPU{UUID: "GPU-1"})
		if err != nil || !strings.Contains(got, test.objection) || (test.objection == "" && got != "") {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, test.objection)
		}
		if err := h.CheckMIGOff(t.Context(), "GPU-1"); (err != nil) != strings.HasPrefix(name, "MIG") {
			t.Errorf("%s: the check of the MIG mode gives %v", name, err)
		}
	}
}

func TestEveryKindOfKubeletIsFound(t *testing.T) {
	for name, want := range map[string]bool{"kubelet": true, ".kubelet-wrappe": true, "kubelite": true, "k3s-server": true, "kubectl": false} {
		if got := hasKubelet(fstest.MapFS{"7/comm": {Data: []byte(name + "\n")}}); got != want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestCUDAVisibleDevicesChoosesTheGPUs(t *testing.T) {
	for _, test := range []struct{ value, order, lastModel, want string }{
		{"2", "", "L4", "2"}, {"2, 0", "", "L4", "02"}, {"1,-1,2", "", "L4", "1"}, {"GPU-b1", "", "T4", "1"},
		{"0", "", "T4", "ambiguous"}, {"0", "PCI_BUS_ID", "T4", "0"}, {"0,1,2", "", "T4", "012"},
		{"", "", "L4", "no whole GPU"}, {"3", "", "L4", "no whole GPU"}, {"GPU-b", "", "L4", "no whole GPU"}, {"MIG-a", "", "L4", "no whole GPU"},
	} {
		t.Setenv("CUDA_VISIBLE_DEVICES", test.value)
		t.Setenv("CUDA_DEVICE_ORDER", test.order)
		node := inventory.Node{GPUs: []inventory.GPU{
			{UUID: "GPU-a", ProductName: "L4"}, {Index: 1, UUID: "GPU-b1f", ProductName: "L4"}, {Index: 2, UUID: "GPU-b2", ProductName: test.lastModel},
		}}

		got := ""
		for _, gpu := range node.GPUs {
			if visible, err := new(Host).isVisible(node, gpu); visible {
				got += fmt.Sprint(gpu.Index)
			} else if err != nil {
				got = regexp.MustCompile("ambiguous|no whole GPU").FindString(err.Error())
			}
		}
		if got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

// The tests must not depend on the shell of a developer who has GPUs.
func TestMain(m *testing.M) {
	if err := os.Unsetenv("CUDA_VISIBLE_DEVICES"); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
