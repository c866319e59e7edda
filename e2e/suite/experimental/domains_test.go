package experimental

import (
	"strings"

	"apportion.dev/apportion/e2e/cluster"
)

const domain = `
apiVersion: resource.nvidia.com/v1beta1
kind: ComputeDomain
metadata: {namespace: default, name: %s}
spec: {numNodes: 0, channel: {resourceClaimTemplate: {name: %[1]s}}}`

// channelOf is the minor number of a pod's only channel.
func (r rig) channelOf(pod string) string {
	r.Helper()
	return r.Await(`^total 0\ncrw-rw-rw- .*, +(\d+) .*\n$`, "kubectl exec "+pod+" -- ls -l /dev/nvidia-caps-imex-channels")
}

func computeDomains(r rig) {
	const ours = "kubectl -n " + cluster.DriverNamespace
	daemonOn := func(node string) string {
		return ours + " get pods -o name -l app.kubernetes.io/component=imex --field-selector=status.phase=Running,spec.nodeName=" + node
	}
	for _, node := range []string{"a", "b"} {
		r.Must(r.Machine(node).SetClique("rack"))
	}
	daemon := r.Await(`pod/\S+`, daemonOn("a"))
	connected := ours + " exec " + daemon + " -- apportion fake imex-ctl -N --u=" + cluster.PluginDir + "/imex/imex.sock"
	r.Await(`^[\d.]+ [\d.]+\n$`, connected)

	r.Apply(domain, "one")
	r.Apply(domain, "two")
	r.pod("default", "one-a", "a", "one", "nvidia.com/gpu: 1")
	r.pod("default", "one-b", "b", "one", "")
	r.pod("default", "two-a", "a", "two", "")
	one, two := r.channelOf("one-a"), r.channelOf("two-a")
	if onB := r.channelOf("one-b"); one != onB || one == two || one == "0" || two == "0" {
		r.Errorf("one domain has the channels %s and %s, the other %s", one, onB, two)
	}
	r.Await("GB200", "kubectl exec one-a -- nvidia-smi -L")
	r.Await("NVIDIA_VISIBLE_DEVICES=void", "kubectl exec one-b -- env")
	r.Do("kubectl label node a nvidia.com/gpu.clique-") // The same daemon is asked again below.
	secondChannel(r)
	leftByNVIDIA(r)

	r.Apply(`{apiVersion: v1, kind: Namespace, metadata: {name: other}}`)
	r.Await("serviceaccount/default", "kubectl get -n other serviceaccounts -o name")
	r.Apply(`{"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaimTemplate", "metadata": {"namespace": "other", "name": "copy"}, "spec": %s}`,
		r.Do("kubectl get resourceclaimtemplate one -o jsonpath={.spec}"))
	r.pod("other", "stranger", "a", "copy", "")
	r.Await("namespace other has no ComputeDomain", "kubectl events -n other")
	r.Await("may only annotate", ours+" set image "+daemon+" imex=other --dry-run=server --as=system:serviceaccount:apportion-system:apportion-operator --as-group=system:masters")

	r.Must(r.Cluster.Node("a").KillPlugin(r.Context(), r.Client))
	r.Await("Channel "+one+": ComputeDomain default/one", "apportion doctor a")
	r.pod("default", "later", "a", "two", "")
	if later := r.channelOf("later"); later != two {
		r.Errorf("after a restart of the plugin, channel %s has become %s", two, later)
	}

	// An update replaces only the daemon without a job, and the other finds its new address.
	r.Do("kubectl delete pod one-b")
	idle := strings.TrimSpace(r.Do(daemonOn("b")))
	r.helm("upgrade", "../../../deployments/helm/apportion", "--reuse-values", "--set=computeDomains.hostSocket=/etc/nvidia-imex/c.sock")
	r.Await("NotFound", ours+" get "+idle)
	// Helm and Flux wait for these counts.
	r.Await("^333$", ours+" get daemonset apportion-imex -o jsonpath={..desiredNumberScheduled}{..updatedNumberScheduled}{..numberAvailable}")
	r.Await(`^[\d.]+ [\d.]+\n$`, connected)

	r.Do("kubectl delete pod/later pod/two-a computedomain/two")
	r.Await("NotFound", "kubectl get resourceclaimtemplate two")
	r.Must(r.Machine("b").SetExtras("iommu"))
	r.Await(`^True True$`, `kubectl get gpunode b -o jsonpath={.status.conditions[?(@.type=="Channels")].status}{"\040"}{.status.conditions[?(@.type=="Passthrough")].status}`)
	output := r.Do("apportion check b --timeout 3m")
	r.Log(output)
	if rows := strings.Join(strings.Fields(output), " "); !strings.Contains(rows, "channel pass") || !strings.Contains(rows, "vfio pass") {
		r.Error("the rows of channels and passthrough did not pass")
	}
	r.Await(`"assigned":\[\{[^}]*"one"\}\]`, ours+" get configmap apportion-channels -o yaml")
}

func secondChannel(r rig) {
	r.Apply(template, "imex", "imex", "")
	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: imex}, spec: {selectors: %s, config: [{opaque: {driver: gpu.apportion.dev,
		parameters: {apiVersion: resource.apportion.dev/v1alpha1, kind: GPUConfig, hostDevices: {use: [IMEX]}}}}]}}`, r.Do("kubectl get deviceclass gpu.apportion.dev -o jsonpath={.spec.selectors}"))
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: both, namespace: default}, spec: {nodeSelector: {kubernetes.io/hostname: b}, terminationGracePeriodSeconds: 1,
		resourceClaims: [{name: a, resourceClaimTemplateName: one}, {name: b, resourceClaimTemplateName: imex}], containers: [{name: work, image: none}]}}`)

	r.Await("remove IMEX from hostDevices in that claim or in DeviceClass imex", "kubectl events --for=pod/both")
	r.Do("kubectl delete pod/both deviceclass/imex")
}

func leftByNVIDIA(r rig) {
	r.Apply(template, "old, finalizers: [resource.nvidia.com/computeDomain]", "none", "")
	r.Apply(domain, "old")
	r.Await("remove its finalizer resource.nvidia.com/computeDomain", "kubectl events --for=computedomain/old")
	r.Do("kubectl delete computedomain old")
}
