package policies

import (
	"context"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

// TestPodsRunUnderLabeled installs with Helm, so that "helm test" has a release.
func TestPodsRunUnderLabeled(t *testing.T) {
	r := shell.Start(t, "labeled", cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:8"})
	helm, err := r.Cluster.HelmProgram(t.Context())
	r.Must(err)
	r.Must(r.Cluster.LoadDriver(t.Context()))
	r.Must(r.Cluster.Helm(t.Context(), helm, "install", "--create-namespace", "--wait", "--set=claimNamespaces=labeled,requests.counts=all,webhook.replicas=1"))
	r.Await("Ready", "kubectl get gpunodes -o jsonpath={.items[*].status.stage}")

	createNamespace(r, "team")
	awaitShareAllowed(r, false)

	r.Step("helm test", func(r shell.Rig) {
		r.Must(r.Cluster.Helm(r.Context(), helm, "test"))
		r.Await(`(?m)^share +pass `, "kubectl logs -n apportion-system --tail=-1 --selector=apportion.dev/hook=test")
	})
	r.Step("a count needs no label", func(r shell.Rig) {
		runInTeam(r, "count", "nvidia.com/gpu: 1")
		r.Do("kubectl delete pod count -n team")
	})
	r.Step("a share outlives the label", shareOutlivesTheLabel)
}

func shareOutlivesTheLabel(r shell.Rig) {
	const state = "kubectl get pod share -n team -o jsonpath={.status.phase}/{.status.containerStatuses[*].restartCount}"
	r.Do("kubectl label namespace team apportion.dev/allow-claims=true")
	awaitShareAllowed(r, true)
	runInTeam(r, "share", aShare)

	r.Do("kubectl label namespace team apportion.dev/allow-claims-")
	awaitShareAllowed(r, false)
	r.Do("kubectl annotate resourceclaims --all -n team example.com/note=changed")
	r.Do("kubectl rollout restart -n apportion-system daemonset/apportion-kubelet-plugin")
	r.Do("kubectl rollout status -n apportion-system daemonset/apportion-kubelet-plugin --timeout=5m")
	r.Await("^Running/0$", state)
	r.Await("UUID: GPU-", "kubectl exec share -n team -- nvidia-smi -L")

	r.Do("kubectl delete pod share -n team --wait=false")
	r.Await("^$", "kubectl get pods,resourceclaims -n team -o name")
}

// runInTeam waits until a new pod sees its GPU.
func runInTeam(r shell.Rig, name, limits string) {
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: team}, spec: %s}`, name, podSpec(limits, ""))
	r.Await("UUID: GPU-", "kubectl exec "+name+" -n team -- nvidia-smi -L")
}

// awaitShareAllowed waits for the API server, which learns of policies and labels with a delay.
func awaitShareAllowed(r shell.Rig, want bool) {
	r.Helper()
	r.Must(cluster.Eventually(r.Context(), "the label decides about a new share", func(ctx context.Context) (bool, error) {
		_, err := r.Cluster.RunKubectl(ctx, []byte(pod(aShare, "")), "create", "-n", "team", "--dry-run=server", "-f", "-")
		if err == nil {
			return want, nil
		}
		return !want && strings.Contains(err.Error(), "apportion.dev/allow-claims=true"), err
	}))
}
