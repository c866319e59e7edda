// Package quota tests ResourceQuotas on GPU memory, with two replicas of the webhook.
package quota

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

const (
	share   = "apportion.dev/gpu-memory: "
	webhook = " -n " + cluster.DriverNamespace + " -l app.kubernetes.io/component=webhook"
)

func start(t *testing.T, gpus string) shell.Rig {
	if testing.Short() {
		t.Skip("starts a cluster; make e2e-long runs it")
	}
	options := cluster.OptionsForTests("quota", t.Output())
	options.Nodes = []cluster.NodeSpec{{Name: "a", FakeGPUs: gpus}}
	options.DefaultRequestRate = true
	return shell.StartWith(t, options)
}

func setQuota(r shell.Rig, namespace, hard string) {
	r.Apply(`{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {apportion.dev/memory-quota: "true"}}}`, namespace)
	r.Apply(`{apiVersion: v1, kind: ResourceQuota, metadata: {name: gpus, namespace: %s}, spec: {hard: {limits.%s%s}}}`, namespace, share, hard)
	r.Await("^serviceaccount/default", "kubectl get serviceaccounts -o name -n "+namespace)
}

func awaitUse(r shell.Rig, namespace, want string) {
	r.Helper()
	awaitUseOf(r, namespace, "gpus", want)
}

func awaitUseOf(r shell.Rig, namespace, quota, want string) {
	r.Helper()
	r.Await(`gpu-memory +`+want+` `, "kubectl describe quota "+quota+" -n "+namespace)
}

func createPods(r shell.Rig, namespace, name string, count int, resources, claims string) {
	var pods []string
	for i := range count {
		pods = append(pods, fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s-%d, namespace: %s}, spec: {terminationGracePeriodSeconds: 1,
			resourceClaims: [%s], containers: [{name: main, image: %q, command: [sleep, 1d], resources: {%s}}]}}`, name, i, namespace, claims, cluster.BusyboxImage, resources))
	}
	r.Apply(`{apiVersion: v1, kind: List, items: [%s]}`, strings.Join(pods, ", "))
}

// awaitRunning waits until exactly so many pods are bound, and all of them run. It returns one of them.
func awaitRunning(r shell.Rig, namespace string, count int) string {
	r.Helper()
	return r.Await(fmt.Sprintf(`^(?:(\S+) .* Running .*\n){%d}$`, count), "kubectl get pods --no-headers --field-selector=spec.nodeName=a -n "+namespace)
}

func TestAQuotaOnGPUMemory(t *testing.T) {
	r := start(t, "h100-sxm5-80gb:8")
	r.Install("{memoryQuota: {enabled: true, largestGPU: 80Gi}, requests: {counts: all, hami: true, spread: true}, packing: {enabled: true}, webhook: {replicas: 2}}")

	// Kubernetes' back-off grows for these pods while the other steps run.
	setQuota(r, "many", "100Gi")
	createPods(r, "many", "p", 40, "limits: {"+share+"10Gi}", "")
	awaitRunning(r, "many", 10)
	began := time.Now()

	r.Step("a pod that waits is told the amounts", func(r shell.Rig) {
		const amounts = `gpu-memory=10Gi,\s+used:\s+100Gi,\s+limited:\s+100Gi`
		if events := r.Await(`(?s).*`+amounts+`.*`, "kubectl get events -n many"); strings.Contains(events, "holders") {
			r.Errorf("the webhook names holders to whoever calls it: %s", events)
		}
		r.Await(amounts+`;\s+largest\s+holders:\s+pod\s+p-`, "apportion explain -n many "+r.Await(`(\S+) .* Pending`, "kubectl get pods -n many"))
		awaitUse(r, "many", "100Gi")
	})
	r.Step("each kind of claim is charged", kinds)
	r.Step("a quota on devices beside the quota on memory", bothQuotas)
	r.Step("the webhook can change nothing else", permissions)
	r.Step("random claims and killed replicas", random)

	r.Step("a pod starts when another ends, even after kubectl replace", func(r shell.Rig) {
		quota := r.Do("kubectl create quota gpus -n many --hard=limits.apportion.dev/gpu-memory=100Gi --dry-run=client -o yaml")
		_, err := r.Cluster.RunKubectl(r.Context(), []byte(quota), "replace", "--filename=-")
		r.Must(err)

		r.Do("kubectl delete pod -n many " + awaitRunning(r, "many", 10))
		ended := time.Now()
		awaitRunning(r, "many", 10)
		r.Logf("after a wait of %s, the next pod ran within %s", ended.Sub(began).Round(time.Second), time.Since(ended).Round(time.Second))
		if time.Since(ended) > 15*time.Second {
			r.Error("that is more than 15 seconds")
		}
	})

	r.Step("a lower quota ends no pod", func(r shell.Rig) {
		setQuota(r, "many", "10Gi")
		r.Do("kubectl delete pod -n many " + awaitRunning(r, "many", 10))
		awaitUse(r, "many", "90Gi")
		awaitRunning(r, "many", 9)
	})

	r.Step("without the webhook, pods and namespaces end", func(r shell.Rig) {
		r.Do("kubectl scale deployment --replicas=0" + webhook)
		r.Await("^$", "kubectl get pods -o name"+webhook)
		r.Do("kubectl delete namespace many --timeout=3m")
	})
}

func kinds(r shell.Rig) {
	setQuota(r, "kinds", "200Gi")
	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: own, namespace: kinds},
		spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev, capacity: {requests: {memory: 3000Mi}}}}]}}}`)
	createPods(r, "kinds", "both", 2, "claims: [{name: gpu}]", "{name: gpu, resourceClaimName: own}")
	createPods(r, "kinds", "share", 1, "limits: {"+share+"1000Mi}", "")
	createPods(r, "kinds", "whole", 1, "limits: {nvidia.com/gpu: 1}", "")
	createPods(r, "kinds", "partition", 1, "limits: {apportion.dev/partition-memory: 10Gi}", "")
	awaitRunning(r, "kinds", 5)
	// nvidia-smi shows 81559 MiB for an H100, and 9984 MiB for its 1g.10gb.
	awaitUse(r, "kinds", fmt.Sprint(3000+1000+81559+9984, "Mi"))
	r.Do("kubectl delete pods,resourceclaims --all -n kinds")
	awaitUse(r, "kinds", "0")

	// Each gets a little less than 20Gi, and reserves 21Gi before that.
	setQuota(r, "kinds", "100Gi")
	createPods(r, "kinds", "eleven", 10, "limits: {apportion.dev/partition-memory: 11Gi}", "")
	awaitRunning(r, "kinds", 5)
	r.Do("kubectl delete namespace kinds --wait=false")

	r.Await("kubectl label namespace default", "kubectl create quota gpus --dry-run=server --warnings-as-errors --hard=limits.apportion.dev/gpu-memory=1Gi")
}

func permissions(r shell.Rig) {
	const as = " -n many --dry-run=server --as=system:serviceaccount:" + cluster.DriverNamespace + ":apportion-webhook"
	// kubectl reads an object before it changes it.
	r.Do("kubectl create role reader -n many --verb=get,patch --resource=pods,resourcequotas,resourcequotas/status")
	r.Do("kubectl create rolebinding reader -n many --role=reader --serviceaccount=" + cluster.DriverNamespace + ":apportion-webhook")
	defer r.Do("kubectl delete rolebinding reader -n many")

	r.Await("annotated", "kubectl annotate pod p-0 --overwrite apportion.dev/retry=1"+as)
	for _, change := range []string{
		"annotate pod p-0 other=1", "label pod p-0 other=1", "set image pod/p-0 main=other",
		`patch quota gpus --subresource=status -p {"status":{"used":{"pods":"1"}}}`,
		`patch quota gpus --subresource=status -p {"status":{"hard":{"pods":"1"}}}`,
		`patch quota gpus --subresource=status -p {"metadata":{"annotations":{"apportion.dev/unsized-device":"1Mi"}}}`,
	} {
		r.Await("may change only its own", "kubectl "+change+as)
	}
}
