package quota

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/page"
	"apportion.dev/apportion/e2e/internal/shell"
)

const wholeGPU = "nvidia.com/gpu: 1"

// reader follows docs/guides/quotas.md.
type reader struct {
	// steps are those that remain.
	steps []page.Step
	// dir has the manifests, kubectl and apportion.
	dir string
}

func TestTheGuide(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a cluster; make e2e-long runs it")
	}
	options := cluster.OptionsForTests("quota", t.Output())
	options.Nodes = []cluster.NodeSpec{
		{Name: "node-a", FakeGPUs: "h100-sxm5-80gb:8", DefaultTimers: true},
		{Name: "node-b", FakeGPUs: "h100-sxm5-80gb:8", DefaultTimers: true},
		{Name: "node-c", FakeGPUs: "t4:3", DefaultTimers: true},
	}
	options.DefaultRequestRate = true
	r := shell.StartWith(t, options)

	guide := newReader(r)
	r.Do("kubectl cordon node-c") // The guide adds it later.
	guide.followUntil(r, "kubectl apply -f demo/teams/sweep.yaml")
	r.Step("each team gets what it owns", guide.takeBack)
	r.Step("a pool's node is drained, and comes back", guide.drain)
	r.Step("a team owns GPUs of two models", guide.secondPool)
	r.Step("a team cannot use a higher priority", higherPriority)
	r.Step("idle notebooks", guide.reclaim)

	r.Step("a team's borrowers do not fill its guarantee", ownBorrowers)
	r.Step("scopes lift the need for keys only if they cover every pod", classRule)
	r.Step("a member is told the right quota", memberAndScopes)
	r.Step("a guarantee under a ceiling", guaranteeUnderCeiling)
	r.Step("only a borrower joins a borrower's claim", joinedClaim)
}

func newReader(r shell.Rig) *reader {
	steps, err := page.Read("../../../docs/guides/quotas.md")
	r.Must(err)
	cli, err := cluster.Program(r.Context(), "apportion")
	r.Must(err)

	dir := r.TempDir()
	r.Must(os.Symlink(cli, filepath.Join(dir, "apportion")))
	r.Must(os.Symlink(r.Cluster.Kubectl(), filepath.Join(dir, "kubectl")))

	manifests, err := filepath.Glob("../../../demo/teams/*.yaml")
	r.Must(err)
	r.Must(os.MkdirAll(filepath.Join(dir, "demo/teams"), 0o755))
	for _, path := range manifests {
		text, err := os.ReadFile(path)
		r.Must(err)
		text = bytes.ReplaceAll(text, []byte("ubuntu:24.04"), []byte(cluster.BusyboxImage))
		r.Must(os.WriteFile(filepath.Join(dir, "demo/teams", filepath.Base(path)), text, 0o644))
	}
	return &reader{steps: steps, dir: dir}
}

// followUntil stops before the next command that begins with a prefix.
func (g *reader) followUntil(r shell.Rig, prefix string) {
	r.Helper()
	end := slices.IndexFunc(g.steps, func(step page.Step) bool { return strings.HasPrefix(step.Command, prefix) })
	if end < 0 {
		r.Fatalf("the guide has no further command %q", prefix)
	}

	steps := g.steps[:end]
	g.steps = g.steps[end:]
	for _, step := range steps {
		switch {
		case step.File == "change.yaml":
			r.Install(step.Text + "claimNamespaces: labeled")
		case step.Text == "":
			r.Must(g.run(r.Context(), r, step))
		default:
			r.Must(cluster.Eventually(r.Context(), step.Command, func(ctx context.Context) (bool, error) {
				err := g.run(ctx, r, step)
				return err == nil, err
			}))
		}
	}
}

func (g *reader) run(ctx context.Context, r shell.Rig, step page.Step) error {
	command := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", step.Command)
	command.Dir = g.dir
	command.Env = append(os.Environ(), "PATH="+g.dir+":"+os.Getenv("PATH"), "KUBECONFIG="+r.Cluster.Kubeconfig())

	output, err := command.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", step.Command, err, output)
	}
	return step.Compare(string(output))
}

// takeBack begins on a fully borrowed cluster, whose borrowers have a budget that allows no disruption.
func (g *reader) takeBack(r shell.Rig) {
	r.Apply(`{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: sweep, namespace: teaching},
		spec: {maxUnavailable: 0, selector: {matchLabels: {app: sweep}}}}`)
	g.followUntil(r, "kubectl apply -f demo/teams/serve.yaml")

	// The borrowers ignore SIGTERM, so they need all of their grace period.
	const promised = time.Minute + 30*time.Second
	for _, next := range []string{"kubectl apply -f demo/teams/train.yaml", "kubectl delete"} {
		work, began := g.steps[0].Command, time.Now()
		g.followUntil(r, next)
		took := time.Since(began).Round(time.Second)
		r.Logf("after %s, the pods ran within %s", work, took)
		if took > promised {
			r.Errorf("that is more than %s", promised)
		}
	}
	r.Await("^node-a node-a node-a$", "kubectl get pods -n production -o jsonpath={..spec.nodeName}")
	// nvidia-smi shows 81559 MiB for an H100.
	awaitUseOf(r, "production", "guarantee", fmt.Sprint(6*81559, "Mi"))

	// A pod above the guarantee waits, although two borrowers still run.
	pods{namespace: "production", name: "above", count: 1, limit: wholeGPU}.create(r)
	r.Await(`exceeded quota: guarantee`, "kubectl events -n production --for=pod/above-0")
	r.Log(r.Await(`(?s).*exceeded\s+quota:\s+guarantee.*borrow.*`, "apportion explain above-0 -n production"))

	r.Await(`^(?:teaching ?){14}$`, "kubectl get events -A --field-selector=reason=Preempted -o jsonpath={.items[*].involvedObject.namespace}")
	r.Await(`^ready=2,failed=,conditions=$`, "kubectl get job sweep -n teaching -o jsonpath=ready={.status.ready},failed={.status.failed},conditions={.status.conditions}")
	r.Do("kubectl delete pod above-0 -n production")
}

func (g *reader) drain(r shell.Rig) {
	const nodes, doctor = "kubectl get pods -n production -o jsonpath={..spec.nodeName}", "apportion doctor"
	g.followUntil(r, "kubectl label namespace")
	// After so many evictions, the Job waits for minutes before it borrows again.
	pods{namespace: "teaching", name: "fill", count: 8, class: "borrowed", limit: wholeGPU}.create(r)
	r.Await(`^(?:node-b ?){8}$`, "kubectl get pods -n teaching --field-selector=spec.nodeName=node-b,status.phase=Running -o jsonpath={..spec.nodeName}")
	if report := r.Do(doctor); strings.Contains(report, "pool") {
		r.Errorf("doctor warns of the guide's own setup: %s", report)
	}

	g.followUntil(r, "kubectl uncordon")
	r.Await("^node-b node-b node-b$", nodes)
	r.Await(`no\s+node\s+pool[^:]*:\s+production,\s+teaching`, doctor)
	g.followUntil(r, "kubectl rollout restart")
	r.Await(`outside\s+their\s+node\s+pool[^:]*:\s+production/serve`, doctor)
	g.followUntil(r, "kubectl delete")
	r.Await("^node-a node-a node-a$", nodes)
}

func (g *reader) secondPool(r shell.Rig) {
	g.followUntil(r, "apportion owners")
	r.Do("kubectl delete pods --all -n teaching")
	r.Do("kubectl uncordon node-c")

	pods{namespace: "teaching", name: "small", count: 3, class: "pool-t4", limit: wholeGPU}.create(r)
	pods{namespace: "teaching", name: "large", count: 3, limit: wholeGPU}.create(r)
	r.Await("^node-a node-a node-c node-c$", "kubectl get pods -n teaching -o jsonpath={..spec.nodeName}")
	r.Await(`exceeded quota: guarantee-t4`, "kubectl get events -n teaching")
	awaitUseOf(r, "teaching", "guarantee-t4", "30Gi")

	r.Do("kubectl cordon node-c")
	r.Do("kubectl delete pods --all -n teaching")
}

// higherPriority also creates the class that the later steps use.
func higherPriority(r shell.Rig) {
	r.Do("kubectl create priorityclass owned --value=1000")
	for _, class := range []string{"owned", "system-node-critical"} {
		r.Await("exceeded quota: other-priorities", `kubectl run high -n research --dry-run=server --image=none --overrides={"spec":{"priorityClassName":"`+class+`"}}`)
	}
}

// reclaim has idle pods of five kinds, of which only the first two are notebooks that can be stopped.
func (g *reader) reclaim(r shell.Rig) {
	const workload = `{apiVersion: apps/v1, kind: %s, metadata: {name: %s, namespace: research}, spec: {replicas: %d, selector: {matchLabels: {name: %[2]s}},
		template: {metadata: {labels: {name: %[2]s, app: %[4]s}}, spec: {` + container + `}}}}`
	r.Apply(workload, "Deployment", "idle-a", 1, "notebook", share+"1Gi")
	r.Apply(workload, "StatefulSet", "idle-b", 1, "notebook", share+"1Gi")
	r.Apply(workload, "Deployment", "idle-pair", 2, "notebook", share+"1Gi")
	r.Apply(workload, "Deployment", "idle-server", 1, "server", share+"1Gi")
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: idle-bare, namespace: research, labels: {app: notebook}}, spec: {`+container+`}}`, share+"1Gi")
	r.Await(`(?s)(?:\sidle-\S+ .*){6}`, "apportion owners --idle --for 2s -n research")

	const replicas = "kubectl get deployment/idle-a statefulset/idle-b deployment/idle-pair deployment/idle-server -n research -o jsonpath={..spec.replicas}"
	step := g.steps[0]
	r.Must(g.run(r.Context(), r, step))
	r.Await("^1 1 2 1$", replicas)

	step.Command = strings.Replace(step.Command, "--for 2h", "--for 2s", 1)
	err := g.run(r.Context(), r, step)
	if err == nil || !strings.Contains(err.Error(), "Expected replicas to be 1, was 2") {
		r.Errorf("want kubectl to refuse the Deployment with two pods, got %v", err)
	}
	r.Await("^0 0 2 1$", replicas)
	r.Await("^Running$", "kubectl get pod idle-bare -n research -o jsonpath={.status.phase}{.metadata.deletionTimestamp}")
}
