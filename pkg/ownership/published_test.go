package ownership

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

func TestAnOldGenerationCountsUntilTheNewOneIsComplete(t *testing.T) {
	// Each slice is "name pool generation resourceSliceCount".
	for given, want := range map[string]string{
		"b p 1 2, a p 1 2":                   "ab",
		"a p 2 2, b p 1 2, c p 1 2":          "bca",
		"a p 2 2, b p 1 1, c p 2 2":          "ac",
		"a p 2 1, b q 1 1, c p 1 1, d q 2 2": "bad",
	} {
		var all []*resourceapi.ResourceSlice
		for text := range strings.SplitSeq(given, ",") {
			s := &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{Driver: testDriver}}
			if _, err := fmt.Sscan(text, &s.Name, &s.Spec.Pool.Name, &s.Spec.Pool.Generation, &s.Spec.Pool.ResourceSliceCount); err != nil {
				t.Fatal(err)
			}
			all = append(all, s)
		}

		got := ""
		for _, s := range CurrentSlices(all, testDriver) {
			got += s.Name
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", given, got, want)
		}
	}
}

func TestDevicesOfAPrunedSliceAndOfTheNode(t *testing.T) {
	slice := PruneSlice(parse[resourceapi.ResourceSlice](t, `
metadata: {name: s, annotations: {large: x}}
spec:
  driver: gpu.example.com
  nodeName: host
  pool: {name: b}
  devices:
  - {name: shared, attributes: {type: {string: gpu}}, capacity: {memory: {value: 23028Mi}}}
  - {name: replicated, attributes: {type: {string: gpu}}, allowMultipleAllocations: true, capacity: {shares: {value: "5"}}}
  - {name: vm, attributes: {type: {string: vfio}}}`)[0])
	if slice.Name != "s" || slice.Annotations != nil {
		t.Errorf("the pruned slice has %v", slice.ObjectMeta)
	}

	p := NewPublished(testDriver, []*resourceapi.ResourceSlice{slice})
	partition := parse[resourceapi.Device](t, "{name: small, attributes: {type: {string: mig}, profile: {string: 1g.10gb+me}}, capacity: {memory: {value: 9728Mi}}}")[0]
	p.Learn("a", devicemodel.Device{API: *partition, PartOfGPU: 0.125})

	var got []string
	for _, d := range p.Devices() {
		memory, known := p.Memory(d.Pool, d.Name)
		got = append(got, fmt.Sprintf("%s on %q: %s %v, memory %t %s, %d replicas", d.Name, p.Node(d.Pool), strings.TrimSpace(d.Type+" "+d.Profile), d.Fraction, known, &memory, p.Replicas(d.Pool, d.Name)))
	}
	if diff := cmp.Diff([]string{
		`small on "": mig 1g.10gb+me 0.125, memory true 9728Mi, 0 replicas`,
		`replicated on "host": gpu 1, memory false 0, 5 replicas`,
		`shared on "host": gpu 1, memory true 23028Mi, 0 replicas`,
		`vm on "host": gpu 1, memory false 0, 0 replicas`,
	}, got); diff != "" {
		t.Error(diff)
	}

	for owner, want := range map[string]float64{
		"{device: {pool: a, name: small}}":                                           1,
		"{device: {pool: a, name: small}, adminAccess: true}":                        0,
		"{device: {pool: a, name: small, shareID: s}, consumed: {memory: 2432Mi}}":   0.25,
		"{device: {pool: b, name: small, shareID: s}, consumed: {memory: 2432Mi}}":   0,
		"{device: {pool: b, name: replicated, shareID: s}, consumed: {shares: '1'}}": 0.2,
	} {
		if got := p.PartOfDevice(parse[Owner](t, owner)[0]); got != want {
			t.Errorf("%s holds %v of its device, want %v", owner, got, want)
		}
	}
}

func TestTheGPUOfADeviceAndItsPart(t *testing.T) {
	for _, test := range []struct {
		device Device
		gpu    string
		part   float64
		vfio   bool
	}{
		{device: Device{UUID: "GPU-1"}, gpu: "GPU-1", part: 1},
		{device: Device{UUID: "GPU-1", ShareID: "s"}, gpu: "GPU-1"},
		{device: Device{UUID: "MIG-1", ParentUUID: "GPU-1", Fraction: 0.125}, gpu: "GPU-1", part: 0.125},
		{device: Device{UUID: "MIG-1", Type: "mig"}},
		{device: Device{UUID: "MIG-1", Profile: "1g.10gb"}},
		{device: Device{UUID: "MIG-1", GPUInstanceID: new(0)}},
		{device: Device{Fraction: 0.3}, part: 0.3},
		{device: Device{Fraction: 1.5}, part: 1},
		{device: Device{Name: "gpu-4f3a1b2c-vfio"}, part: 1, vfio: true},
	} {
		if d := test.device; d.GPUUUID() != test.gpu || d.PartOfGPU() != test.part || d.IsVFIO() != test.vfio {
			t.Errorf("%+v: got %q, %v and %t", test, d.GPUUUID(), d.PartOfGPU(), d.IsVFIO())
		}
	}
}
