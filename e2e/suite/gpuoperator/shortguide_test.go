package gpuoperator

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/cluster"
)

const (
	shortGuide  = "guides/from-gpu-operator.md"
	firstScript = "(?s)```sh\n(.*?)```"
)

// terminal runs scripts in a directory, with kubectl, Helm and the CLI.
type terminal struct {
	admin
	dir string
}

func (t terminal) write(name, text string) {
	path := filepath.Join(t.dir, name)
	t.Must(os.MkdirAll(filepath.Dir(path), 0o755))
	t.Must(os.WriteFile(path, []byte(text), 0o644))
}

func (t terminal) run(script string) string {
	t.Helper()
	helm, err := t.Cluster.HelmProgram(t.Context())
	t.Must(err)
	cli, err := cluster.Program(t.Context(), "apportion")
	t.Must(err)

	command := exec.CommandContext(t.Context(), "sh", "-ec", script)
	command.Dir = t.dir
	command.Env = []string{
		"PATH=" + filepath.Dir(t.Cluster.Kubectl()) + ":" + filepath.Dir(cli) + ":" + filepath.Dir(helm) + ":" + os.Getenv("PATH"),
		"HOME=" + t.dir, "KUBECONFIG=" + t.Cluster.Kubeconfig(),
	}
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return string(output)
}

// installChart installs the older of two charts that write their values into the ClusterPolicy. As with
// the GPU Operator's, the newer one brings a newer NVIDIA driver.
func (t terminal) installChart() {
	repository := httptest.NewServer(http.FileServer(http.Dir(filepath.Join(t.dir, "repository"))))
	t.Cleanup(repository.Close)

	t.write("chart/templates/policy.yaml", "{apiVersion: nvidia.com/v1, kind: ClusterPolicy, metadata: {name: policy}, spec: {{ toJson .Values }} }")
	for chart, driver := range map[string]string{"v26.7.0": "580.95.05", "v26.10.0": newDriver} {
		t.write("chart/Chart.yaml", "{apiVersion: v2, name: gpu-operator, version: "+chart+"}")
		t.write("chart/values.yaml", "driver: {version: "+driver+", upgradePolicy: {autoUpgrade: true}}")
		t.run("helm package chart --destination repository")
	}

	t.run("helm repo index repository && helm repo add nvidia " + repository.URL)
	t.run("helm install gpu-operator nvidia/gpu-operator --namespace gpu-operator --create-namespace --version v26.7.0 --set own=value")
}

func TestTheShortGuide(t *testing.T) {
	a := start(t, "nv-short")
	a.Install(withOperator)
	n := installNVIDIA(a.Rig)
	term := terminal{a, t.TempDir()}
	term.installChart()
	n.reconcile()
	a.deploy("old", nodeB, "nvidia.com/gpu: 1")

	a.awaitMigration(nodeA, "Fenced")
	a.awaitMigration(nodeB, "Fenced")

	everyNode, _, _ := strings.Cut(a.read(shortGuide, "2. Check every GPU node", firstScript), "apportion preflight")
	a.Install(withOperator + "\nnodeSelector: {kubernetes.io/hostname: " + nodeA + "}")
	a.Await("^$", "kubectl get pods -o name -n apportion-system -l app.kubernetes.io/component=kubelet-plugin --field-selector=spec.nodeName="+nodeB)
	if output := term.run(everyNode); !strings.Contains(output, nodeB+" has a problem") {
		t.Fatalf("the check misses a node without Apportion: %s", output)
	}

	a.Install(withOperator)
	a.Must(cluster.Eventually(t.Context(), "the check passes after the update", func(context.Context) (bool, error) {
		output := term.run(everyNode)
		findings, status := a.Try("apportion doctor")
		return output == "", fmt.Errorf("%s%s%w", output, findings, status)
	}))

	a.follow(shortGuide, "3. Try one node", nodeA, "skip=true", "device-plugin=false")
	a.awaitMigration(nodeA, "Migrated")
	a.deployEachKind()

	settings := a.read(shortGuide, "4. Move the rest", firstYAML)
	var got, want map[string]any
	a.Must(yaml.Unmarshal([]byte(settings), &got))
	a.Must(yaml.Unmarshal([]byte(a.finalSettings()), &want))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the guide's settings differ from those in platforms.md:\n%s", diff)
	}

	term.write("without-device-plugin.yaml", settings)
	term.run(a.read(shortGuide, "4. Move the rest", firstScript))
	a.Await("^580.95.05/value/false$", "kubectl get clusterpolicy policy -o jsonpath={.spec.driver.version}/{.spec.own}/{.spec.devicePlugin.enabled}")
	a.Await("^$", "kubectl get nodes -o name -l "+skip)
	n.reconcile()
	a.awaitMigration(nodeB, "Draining")
	a.deploy("new", nodeB, "nvidia.com/gpu: 2")

	t.Log("A rollback brings the device plugin's DaemonSets back, but no pod of theirs.")
	term.run(a.read(shortGuide, "Undo", firstScript))
	n.reconcile()
	a.Await(`^(?:1/0,){2}$`, "kubectl get daemonsets -o go-template={{range.items}}{{.status.observedGeneration}}/{{.status.desiredNumberScheduled}},{{end}}")
	a.Await("^$", "kubectl get nodes -o name -l "+deploy+"mig-manager!=false")
	a.awaitGPUs(append([]string{"old", "new"}, eachKind...)...)
	a.awaitMigration(nodeA, "Migrated")
}
