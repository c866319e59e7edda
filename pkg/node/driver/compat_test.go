package driver

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// What a container gets of NVIDIA's hooks for libraries, in their order. The first hook only writes a
// file, from which the second builds the linker's cache.
const (
	nodesCUDA      = "update-ldcache"
	imagesCUDA     = "enable-cuda-compat update-ldcache"
	imagesCUDALate = "update-ldcache enable-cuda-compat update-ldcache"
)

// libraryHooks are those of a container with some requests of a claim, or with all of it, as the CDI
// library merges them.
func (r *containerRig) libraryHooks(claim string, requests ...string) string {
	r.t.Helper()
	specs := r.readSpecs()
	var ids []string
	for _, device := range r.prepared[claim] {
		named := slices.ContainsFunc(device.GetRequestNames(), func(name string) bool { return slices.Contains(requests, name) })
		if named || requests == nil {
			ids = append(ids, device.GetCdiDeviceIds()...)
		}
	}

	for _, id := range ids {
		// Without root the fake has no device nodes.
		specs.GetDevice(id).ContainerEdits.DeviceNodes = nil
		specs.GetDevice(id).GetSpec().ContainerEdits.DeviceNodes = nil
	}
	container := &oci.Spec{Process: &oci.Process{}, Hooks: &oci.Hooks{}}
	if _, err := specs.InjectDevices(container, ids...); err != nil {
		r.t.Fatal(err)
	}

	var names []string
	for _, hook := range container.Hooks.CreateContainer {
		if name := hook.Args[1]; name == "enable-cuda-compat" || name == "update-ldcache" {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

// An image's newer libcuda hung under MPS, and refused a GeForce card.
func TestOnlyContainersThatCanUseAnImagesNewerCUDAGetIt(t *testing.T) {
	const first, second, geForce, unknownBrand = 0, 1, 2, 3
	r := newContainerRig(t, "t4", "t4", "rtx-4090", "rtx-4090")
	slices.SortStableFunc(r.gpus, func(a, b resourceapi.Device) int {
		return strings.Compare(*b.Attributes["productName"].StringValue, *a.Attributes["productName"].StringValue) // Tesla T4 comes first.
	})
	if err := r.machine.Fail(*r.gpus[unknownBrand].Attributes["uuid"].StringValue, "brand", "unknown"); err != nil {
		t.Fatal(err)
	}

	r.prepareRequests("plain", request{name: "a", gpu: first, gib: 1}, request{name: "b", gpu: second, gib: 1})
	r.prepareRequests("mps", request{name: "a", gpu: first, gib: 1, percent: 10})
	r.prepareRequests("partly", request{name: "a", gpu: first, gib: 1}, request{name: "b", gpu: first, gib: 1, percent: 10})
	r.prepareRequests("geforce", request{name: "a", gpu: geForce, gib: 1})
	r.prepareRequests("unknown", request{name: "a", gpu: unknownBrand, gib: 1})
	r.annotations = map[string]string{gpurequest.PerContainerAnnotation: "true"}
	r.prepareRequests("limits",
		request{name: "container-0-request-0", gpu: first, gib: 1, percent: 10},
		request{name: "container-1-request-0", gpu: first, gib: 1},
		request{name: "container-1-request-1", gpu: second, gib: 1},
		request{name: "container-2-request-0", gpu: second, gib: 1},
		request{name: "container-3-request-0", gpu: geForce, gib: 1})

	check := func(when string) {
		for _, test := range []struct {
			claim    string
			requests []string
			want     string
		}{
			{"plain", nil, imagesCUDA},
			{"plain", []string{"b"}, imagesCUDA},
			{"mps", nil, nodesCUDA},
			{"partly", nil, nodesCUDA},
			{"partly", []string{"b"}, nodesCUDA},
			{"geforce", nil, nodesCUDA},
			{"unknown", nil, imagesCUDA},
			{"limits", []string{"container-0-request-0"}, nodesCUDA},
			{"limits", []string{"container-1-request-0", "container-1-request-1"}, imagesCUDALate},
			{"limits", []string{"container-2-request-0"}, imagesCUDALate},
			{"limits", []string{"container-3-request-0"}, nodesCUDA},
		} {
			if got := r.libraryHooks(test.claim, test.requests...); got != test.want {
				t.Errorf("%s, a container with %q of claim %s has the hooks %q, want %q", when, test.requests, test.claim, got, test.want)
			}
		}
	}
	check("at first")

	// The kubelet keeps the names of the CDI devices, and the plugin has only its records.
	r.stop()
	written := r.specs()
	for _, name := range written {
		if !strings.Contains(name, "-claim_") {
			continue
		}
		if err := os.Remove(filepath.Join(r.config.CDIRoot, name)); err != nil {
			t.Fatal(err)
		}
	}
	r.start()
	r.eventually("the specs are written again", func() bool { return slices.Equal(r.specs(), written) })
	check("after a restart")
}
