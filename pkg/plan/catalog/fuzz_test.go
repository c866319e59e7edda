package catalog_test

import (
	"bytes"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/plan/catalog"
)

func FuzzLoad(f *testing.F) {
	f.Add([]byte("\ufeffcloud: lab\rinstanceTypes:\r- &a {name: a, product: l4, gpus: 2, pcieRoots: [[0, 1]]}\r- {<<: *a, name: b, arch: arm64}\r"))
	f.Add([]byte(`{"cloud": "lab", "sources": [{"url": "https:\/\/example.com"}], "instanceTypes": [{"name": "a", "product": "t4", "gpus": 1}]}`))
	f.Add([]byte(`cloud: lab
products:
- name: x
  productName: NVIDIA X
  brand: Nvidia
  architecture: Hopper
  computeCapability: "9.0"
  memory: {totalMiB: 20000}
  nvlink: {topology: bridge}
  mig:
    memorySlices: 2
    profiles:
    - {name: 1g.10gb, id: 19, slices: 1, memoryMiB: 9984, multiprocessors: 16, engines: {copy: 1}, maxInstances: 2, placements: {size: 1, starts: [0, 1]}}
instanceTypes: [{name: a, product: x, gpus: 2}]
`))
	f.Fuzz(func(t *testing.T, data []byte) {
		types, err := catalog.Load(bytes.NewReader(data))
		if err == nil && len(types) == 0 || err != nil && strings.Contains(err.Error(), "\n") {
			t.Errorf("no types, and the error %q", err)
		}
		for _, it := range types {
			if it.GPUs < 1 || it.GPUs > catalog.MaxGPUs {
				t.Errorf("type %s has %d GPUs", it.Name, it.GPUs)
			}
			if templates, err := catalog.Templates(it, catalog.Policy{}); err == nil && len(templates) == 0 {
				t.Errorf("type %s has neither templates nor an error", it.Name)
			}
		}
	})
}
