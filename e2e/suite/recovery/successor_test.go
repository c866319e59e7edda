package recovery

import (
	"regexp"
	"strings"
	"testing"

	"golang.org/x/mod/semver"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

func TestTheSuccessorOfAForceDeletedPodOwnsWhatItUses(t *testing.T) {
	release := cluster.OptionsForTests("", nil).Kubernetes
	r := shell.Start(t, "next"+release, cluster.NodeSpec{Name: "a", FakeGPUs: "l4:2", DefaultTimers: true})
	r.Install("{}")
	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: named, namespace: default},
		spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: own}}]}}}`)
	start := func(pod string) (device string) {
		r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: default}, spec: {resourceClaims: [{name: gpu, resourceClaimName: named}],
			containers: [{name: main, image: %q, command: [sleep, 1d], resources: {claims: [{name: gpu}]}}]}}`, pod, cluster.BusyboxImage)
		return "gpu-" + r.Await(`GPU-(\w+)`, "kubectl exec "+pod+" -- nvidia-smi -L")
	}
	const allocated = "kubectl get resourceclaim named -o jsonpath={.status.allocation..device}"

	// The claim's class is narrowed, so that its next allocation has the other GPU. The deleted pod runs
	// for its grace period.
	const class = `{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: own}, spec: {selectors: [{cel: {
		expression: "device.driver == 'gpu.apportion.dev' && !device.attributes['gpu.apportion.dev'].uuid.contains('%s')"}}]}}`
	r.Apply(class, "none")
	used := start("first")
	r.Apply(class, strings.TrimPrefix(used, "gpu-"))
	r.Do("kubectl delete pod first --force")
	r.Await("^$", allocated)
	got := start("second")

	// From 1.38 on, the kubelet shortens the grace period, so the first pod may be gone in time.
	mayBeGone := semver.Compare("v"+strings.TrimPrefix(release, "v"), "v1.38.0") >= 0
	if got != used && !mayBeGone || r.Do(allocated) == used {
		t.Fatalf("the successor has %s and its claim has %s; if the kubelet no longer reuses %s, update docs/troubleshooting.md", got, r.Do(allocated), used)
	}

	owners := "kubectl exec -n apportion-system daemonset/apportion-kubelet-plugin -- apportion owners --socket=" + cluster.PluginDir + "/ownership/ownership.sock"
	r.Await(got+".* second ", owners)
	if rows := regexp.MustCompile(".* second .*").FindAllString(r.Do(owners), -1); len(rows) != 1 {
		t.Errorf("the successor owns\n%s", strings.Join(rows, "\n"))
	}
	if got != used {
		return
	}

	t.Log("the next pod waits for the old GPU to be free, instead of being bound to it")
	const taints = "kubectl get resourceslices -o jsonpath={..taints[*].value}"
	r.Await("^UsedWithoutAllocation$", taints)
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: third, namespace: default}, spec: %s}`, spec(r.Cluster.Node("a"), "nvidia.com/gpu: 1"))
	r.Await("Unschedulable", "kubectl get pod third -o jsonpath={.status.conditions[*].reason}")
	r.Await("default/second uses device "+used, "apportion doctor")
	r.Do("kubectl delete pod second --grace-period=1")
	r.Await("GPU 0", "kubectl exec third -- nvidia-smi -L")
	r.Await("^$", taints)
}
