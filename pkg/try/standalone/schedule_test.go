package standalone

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
)

const threeGPUs = `apiVersion: v1
kind: Node
metadata: {name: only, labels: {kubernetes.io/hostname: only}}
status: {allocatable: {pods: 9}, conditions: [{type: Ready, status: "True"}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: only}
spec:
  driver: gpu.example.com
  nodeName: only
  pool: {name: only, resourceSliceCount: 1}
  devices: [{name: gpu-0}, {name: gpu-1}, {name: gpu-2}]
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: gpu}
spec: {extendedResourceName: nvidia.com/gpu}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: one}
spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: two}
spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu, count: 2}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: a-gpu}
spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu, count: 3}}]}}
`

// podWith is the manifest of a pod that asks for a number of nvidia.com/gpu, and has more fields in its spec.
func podWith(name string, gpus int, fields string) string {
	return fmt.Sprintf(`---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, labels: {app: %[1]s}}
spec: {containers: [{name: main, image: none, resources: {limits: {nvidia.com/gpu: %d}}}], %s}
`, name, gpus, fields)
}

func TestPodsGetTheGPUsThatAClusterWouldGiveThem(t *testing.T) {
	const (
		fromTemplate = "resourceClaims: [{name: gpu, resourceClaimTemplateName: two}]"
		sharedClaim  = "resourceClaims: [{name: gpu, resourceClaimName: a-gpu}]"
		besideB      = `affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [
  {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: b}}}]}}`
	)

	for name, test := range map[string]struct {
		pods string
		// want is the number of GPUs of each pod that runs.
		want map[string]int
	}{
		"a large pod waits":          {podWith("a", 2, "") + podWith("b", 2, "") + podWith("c", 1, ""), map[string]int{"a": 2, "c": 1}},
		"a higher priority is first": {podWith("a", 2, "") + podWith("b", 2, "priority: 1"), map[string]int{"b": 2}},
		"a pod needs a later one":    {podWith("a", 1, besideB) + podWith("b", 0, ""), map[string]int{"a": 1, "b": 0}},
		"a claim's name is taken":    {podWith("a", 0, fromTemplate) + podWith("b", 1, ""), map[string]int{"a": 2, "b": 1}},
		"two pods share a claim":     {podWith("a", 0, sharedClaim) + podWith("b", 0, sharedClaim), map[string]int{"a": 3, "b": 3}},
	} {
		t.Run(name, func(t *testing.T) {
			text := threeGPUs + test.pods
			files, err := manifests.Load(t.Context(), []string{"-"}, manifests.Options{Stdin: strings.NewReader(text), Namespace: "team"})
			if err != nil {
				t.Fatal(err)
			}
			var cluster simulate.Input
			files.MergeInto(&cluster)

			if err := Schedule(t.Context(), &cluster); err != nil {
				t.Fatal(err)
			}
			if got := gpusOfRunningPods(t, &cluster); !maps.Equal(got, test.want) {
				t.Errorf("got %v, want %v", got, test.want)
			}
		})
	}
}

// gpusOfRunningPods fails the test if two claims have the same GPU.
func gpusOfRunningPods(t *testing.T, cluster *simulate.Input) map[string]int {
	t.Helper()
	counts := map[string]int{}
	holders := map[string]string{}
	for _, pod := range cluster.Pods {
		if pod.Spec.NodeName == "" {
			continue
		}

		gpus := sets.New[string]()
		for _, claim := range ClaimsOf(cluster, pod) {
			for _, result := range claim.Status.Allocation.Devices.Results {
				if holder, held := holders[result.Device]; held && holder != claim.Name {
					t.Errorf("%s and %s both have %s", holder, claim.Name, result.Device)
				}
				holders[result.Device] = claim.Name
				gpus.Insert(result.Device)
			}
		}
		counts[pod.Name] = gpus.Len()
	}
	return counts
}
