package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

const lonelyPods = `
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: whole}
spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev}}]}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: lonely}
spec:
  replicas: %d
  selector: {matchLabels: {role: lonely}}
  template:
    metadata: {labels: {role: lonely}}
    spec:
      containers: [{name: main, image: x, resources: {requests: {cpu: "3"}}}]
      resourceClaims: [{name: gpu, resourceClaimTemplateName: whole}]
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {role: lonely}}}
`

const typesForLonelyPods = `
instanceTypes:
- {name: g6.4xlarge, price: 2, zones: [x, z]}
- {name: g6.48xlarge, price: 17, zones: [x, z]}
`

// Allocated bytes stand for CPU time, which depends on the machine.
func TestTenTimesThePodsWithAntiAffinityCostAtMostFifteenTimesAsMuch(t *testing.T) {
	pods, types := filepath.Join(t.TempDir(), "pods.yaml"), filepath.Join(t.TempDir(), "types.yaml")
	var allocated []uint64
	for _, n := range []int{500, 5000} {
		for path, text := range map[string]string{pods: fmt.Sprintf(lonelyPods, n), types: typesForLonelyPods} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		out := ok(t, "simulate", "-f", pods, "--instance-types", types)
		runtime.ReadMemStats(&after)
		allocated = append(allocated, after.TotalAlloc-before.TotalAlloc)
		if !strings.Contains(out, fmt.Sprintf("%[1]d on %[1]d new nodes", n)) || !strings.Contains(out, fmt.Sprintf("0 not placed, price %d ", 2*n)) {
			t.Errorf("%d pods: %s", n, out[max(0, len(out)-200):])
		}
	}
	if allocated[1] > 15*allocated[0] {
		t.Errorf("500 and 5,000 pods allocate %v bytes", allocated)
	}
}
