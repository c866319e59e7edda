package gpu

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/products"
)

// identifying matches the functions whose answers could name a GPU, a machine or a process.
var identifying = regexp.MustCompile(`Serial|UUID|Fabric|Platform|Board|Pdi|Hostname|Process|License`)

// call calls a method with zeros for its arguments. It returns nothing for a method that needs other ones.
func call(device nvml.Device, name string) (answer string, took time.Duration) {
	method := reflect.ValueOf(device).MethodByName(name)
	if !method.IsValid() || !strings.HasPrefix(name, "Get") {
		return "", 0
	}
	var arguments []reflect.Value
	for parameter := range method.Type().Ins() {
		if zero := reflect.Zero(parameter); zero.CanInt() || zero.CanUint() {
			arguments = append(arguments, zero)
		} else {
			return "", 0
		}
	}

	start := time.Now()
	results := method.Call(arguments)
	took = time.Since(start)

	last := len(results) - 1
	if ret, has := reflect.TypeAssert[nvml.Return](results[last]); !has || ret != nvml.SUCCESS || identifying.MatchString(name) {
		return ret.String(), took
	}
	var values []string
	for _, result := range results[:last] {
		values = append(values, fmt.Sprintf("%.80s", fmt.Sprint(result)))
	}
	return strings.Join(values, " "), took
}

func openGPU(t *testing.T, lib nvml.Interface, uuid string) nvml.Device {
	t.Helper()
	start := time.Now()
	end, err := inventory.OpenNVML(lib)
	must(t, err)
	t.Cleanup(end)

	device, ret := inventory.Handle(lib, uuid)
	if ret != nvml.SUCCESS {
		t.Fatal(ret)
	}
	t.Logf("opening NVML and the GPU took %s", time.Since(start).Round(time.Microsecond))
	return device
}

// fakeTwin returns nil unless the fake has the GPU's model.
func (m *machine) fakeTwin(t *testing.T) nvml.Device {
	t.Helper()
	for _, product := range products.All() {
		if product.ProductName != m.GPU.ProductName {
			continue
		}

		fake, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "twin", DriverVersion: m.Facts.DriverVersion.Raw, GPUs: []string{product.Name}})
		must(t, err)
		summary, err := fake.Summary()
		must(t, err)
		return openGPU(t, fake.NVML(), summary.GPUs[0].UUID)
	}
	return nil
}

// The functions are those that the kubelet plugin and the exporter call while a share is in use. Their
// answers and times are only reported.
func testNVML(t *testing.T, m *machine) {
	m.needMemory(t, 2048)
	n := m.startNode(t)
	probe, _ := n.admit(t, share{mib: 2048}).startProbe(t)
	must(t, m.await(20*time.Second, func() error {
		_, err := probe.metric("apportion_share_memory_used_bytes")
		return err
	}))

	codes := map[string][]string{}
	for _, log := range []string{n.plugin.LogPath(), n.logOf("apportion-exporter")} {
		results, _ := readLog(t, log)
		if len(results) == 0 {
			t.Errorf("%s has no calls of NVML, so no setter could be found in it", log)
		}
		for _, r := range results {
			codes[r.Name] = append(codes[r.Name], r.Code.String())
		}
	}

	lib := inventory.OpenLibrary("", m.Host.Root)
	lib.FindRoot = true
	real := openGPU(t, lib, m.GPU.UUID)
	fake := m.fakeTwin(t)

	fmt.Fprintln(t.Output(), "function | codes in Apportion's programs | first call | second call | answer | the fake's answer")
	for _, name := range slices.Sorted(maps.Keys(codes)) {
		row := []string{name, strings.Join(slices.Compact(slices.Sorted(slices.Values(codes[name]))), ", ")}
		if answer, first := call(real, name); answer != "" {
			_, second := call(real, name)
			row = append(row, first.Round(time.Microsecond).String(), second.Round(time.Microsecond).String(), answer)
			if fake != nil {
				fakeAnswer, _ := call(fake, name)
				row = append(row, fakeAnswer)
			}
		}
		fmt.Fprintln(t.Output(), strings.Join(row, " | "))
	}
}
