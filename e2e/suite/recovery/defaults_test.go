package recovery

import (
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

// Other tests shorten the kubelet's timers, nudge pods, or lengthen the webhook's timeout. This one only waits.
func TestWithDefaultTimers(t *testing.T) {
	r := shell.Start(t, "def", cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:1", DefaultTimers: true})
	r.Install("{minReadySeconds: 60}")

	r.Step("a pod starts after its claim could not be prepared", func(r shell.Rig) {
		timeSliced(r, "short", "Short")
		r.Do("kubectl wait --for=condition=Ready --timeout=3m pod/short")
		timeSliced(r, "long", "Long")
		r.Await("FailedPrepareDynamicResources", "kubectl events --for=pod/long")

		r.Do("kubectl delete pod short")
		r.Do("kubectl wait --for=condition=Ready --timeout=3m pod/long")
	})

	r.Step("a pod terminates after the node has rebooted", func(r shell.Rig) {
		r.Must(r.Cluster.Node("a").Reboot(r.Context()))
		r.Do("kubectl delete pod long --timeout=5m")
		r.Do("kubectl wait --for=condition=Ready --timeout=5m pods --all -n " + cluster.DriverNamespace)
	})

	r.Step("a Deployment gets 200 pods with shares", func(r shell.Rig) {
		r.Apply(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: burst, namespace: default}, spec: {replicas: 200, selector: {matchLabels: {app: burst}},
			template: {metadata: {labels: {app: burst}}, spec: {schedulingGates: [{name: example.com/wait}],
			containers: [{name: main, image: x, resources: {limits: {apportion.dev/gpu-memory: 1500Mi}}}]}}}}`)
		r.Await("^(gpu ?){200}$", "kubectl get pods -l app=burst -o jsonpath={..resourceClaims[0].name}")
	})
}

// timeSliced creates a pod with a share. The shares of one GPU must agree on the interval.
func timeSliced(r shell.Rig, name, interval string) {
	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: %s, namespace: default}, spec: {devices: {
		requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev, capacity: {requests: {memory: 2500Mi}}}}],
		config: [{opaque: {driver: gpu.apportion.dev, parameters: {apiVersion: resource.apportion.dev/v1alpha1, kind: GPUConfig, sharing: {timeSlicing: {interval: %s}}}}}]}}}`, name, interval)
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: default}, spec: {terminationGracePeriodSeconds: 1, resourceClaims: [{name: gpu, resourceClaimName: %[1]s}],
		containers: [{name: main, image: %q, command: [sleep, 1d], resources: {claims: [{name: gpu}]}}]}}`, name, cluster.BusyboxImage)
}
