package typefile_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/plan/simulate/typefile"
)

func TestCloudsSizesAndLastResorts(t *testing.T) {
	write(t, "types.yaml", `
instanceTypes:
- {name: g5g.xlarge, allocatable: {memory: 7Gi}}
- {name: g6.xlarge, product: l40s, gpus: 1}
- {name: rack, product: l4, gpus: 2, cpus: 4, memoryMiB: 4096, maxPods: 30}
- {name: unsized, product: l4, gpus: 2}
`)
	types, err := typefile.Load([]string{"g6f.*large", "g6f.large", "a4x-high*", "types.yaml"}, typefile.Options{})
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, it := range types {
		a := it.Allocatable
		got[it.Name] = fmt.Sprintf("%q, last resort %t, %s of %s CPUs, %s, %s pods", it.Cloud, it.LastResort, a.Cpu(), it.Capacity.Cpu(), a.Memory(), a.Pods())
	}
	want := map[string]string{
		"g5g.xlarge":  `"aws", last resort false, 3920m of 4 CPUs, 7Gi, 58 pods`,
		"g6.xlarge":   `"aws", last resort false, 3920m of 4 CPUs, 14162Mi, 58 pods`,
		"g6f.large":   `"aws", last resort false, 1930m of 2 CPUs, 7002Mi, 20 pods`,
		"g6f.xlarge":  `"aws", last resort true, 3920m of 4 CPUs, 14162Mi, 58 pods`,
		"g6f.2xlarge": `"aws", last resort true, 7910m of 8 CPUs, 29317Mi, 58 pods`,
		"g6f.4xlarge": `"aws", last resort true, 15890m of 16 CPUs, 57691Mi, 234 pods`,
		// 837324 MiB, less 1024 + 819 + 819 + 6881 + 15482 and 100.
		"a4x-highgpu-4g": `"gcp", last resort true, 139580m of 140 CPUs, 812199Mi, 110 pods`,
		// 3788 MiB, less 1024 and 750.
		"rack":    `"", last resort false, 3860m of 4 CPUs, 2014Mi, 30 pods`,
		"unsized": `"", last resort false, 0 of 0 CPUs, 0, 0 pods`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestImpossibleSizes(t *testing.T) {
	for _, field := range []string{"cpus", "memoryMiB", "maxPods"} {
		for _, value := range []string{"-1", "9000000000"} {
			write(t, "types.yaml", "instanceTypes: [{name: rack, product: l4, gpus: 1, "+field+": "+value+"}]")
			if _, err := typefile.Load([]string{"types.yaml"}, typefile.Options{}); err == nil || !strings.Contains(err.Error(), field+" is "+value) {
				t.Errorf("%s of %s gives the error %v", field, value, err)
			}
		}
	}
}
