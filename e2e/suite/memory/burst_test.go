package memory

import (
	"fmt"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

func TestAShareMayBurst(t *testing.T) {
	const config = "{apiVersion: resource.apportion.dev/v1alpha1, kind: GPUConfig, memory: {limitPercent: 500}}"
	r := shell.Start(t, "burst", cluster.NodeSpec{Name: node, FakeGPUs: "h100-sxm5-80gb:2"})
	r.Install("{memoryQuota: {enabled: true, largestGPU: 80Gi}, deviceClasses: {gpu: {config: " + config + "}}}")
	r.Do("kubectl label namespace default apportion.dev/memory-quota=true")
	r.Do("kubectl create quota gpus --hard=limits.apportion.dev/gpu-memory=4Gi")

	bursts := func(r shell.Rig, limits, status string) {
		run(r, "notebook", "", container("main", share+"4Gi"+limits, ""))
		defer r.Do("kubectl delete pod notebook")
		r.Await(status, "kubectl get resourceclaims -o jsonpath={..message}")
		r.Await(` 4Gi\.\.20Gi `, "apportion owners -o wide")

		report := allocate(r, "notebook", 19<<10, 2<<10)
		if report.Allocations[0].Error != nil || report.Allocations[1].Error == nil {
			r.Errorf("want 19Gi and not 21Gi, got %+v", report.Allocations)
		}
		if got := budget(r, "notebook", report); got < 3000 || got > 3700 {
			r.Errorf("of a share of 4096 MiB, vLLM would take %.0f", got)
		}
	}
	r.Step("under the library", func(r shell.Rig) { bursts(r, "", "library.* 21474836480 bytes.*watchdog.* 20480Mi") })
	r.Step("under MPS", func(r shell.Rig) {
		bursts(r, ", apportion.dev/gpu-compute-percent: 50", "library.* 21474836480 bytes")
	})
	r.Step("under NVML", func(r shell.Rig) {
		r.Must(r.Machine(node).SetDriverVersion(cluster.LimitingDriver))
		r.Await("nvml", "kubectl get resourceslices -o jsonpath={..memoryEnforcement.string}")
		bursts(r, "", "NVML limits each container to 21474836480")
	})

	err := r.Cluster.Apply(r.Context(), []byte(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: own, namespace: kube-public}, spec: {devices: {
		requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev}}], config: [{opaque: {driver: gpu.apportion.dev, parameters: `+config+`}}]}}}`))
	if !strings.Contains(fmt.Sprint(err), "only a DeviceClass") {
		t.Errorf("a tenant who sets the field is told: %v", err)
	}
}
