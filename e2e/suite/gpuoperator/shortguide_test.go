package gpuoperator

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/deviceplugin"
	"apportion.dev/apportion/e2e/internal/shell"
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

// installChart installs a stand-in for the GPU Operator's chart, which writes its values into the
// ClusterPolicy. As NVIDIA's manual does, it generates the release's name and patches the driver's version.
func (t terminal) installChart() {
	t.write("gpu-operator/Chart.yaml", "{apiVersion: v2, name: gpu-operator, version: v26.7.0}")
	t.write("gpu-operator/templates/policy.yaml", "{apiVersion: nvidia.com/v1, kind: ClusterPolicy, metadata: {name: policy}, spec: {{ toJson .Values }} }")
	t.write("gpu-operator/values.yaml", `{devicePlugin: {enabled: true}, migManager: {enabled: true}, mig: {strategy: single},
		driver: {version: 580.65.06, upgradePolicy: {autoUpgrade: true}}}`)

	t.run("helm install --generate-name ./gpu-operator --namespace gpu-operator --create-namespace")
	t.run(`kubectl patch clusterpolicy policy --type merge --patch '{"spec": {"driver": {"version": "580.95.05"}}}'`)
}

// installApportion runs step 1 with the image that the nodes already have, and with fake GPUs.
func (t terminal) installApportion(nodes []cluster.NodeSpec) {
	source, err := filepath.Abs("../../../deployments")
	t.Must(err)
	t.Must(os.Symlink(source, filepath.Join(t.dir, "deployments")))

	var gpus []string
	for _, node := range nodes {
		gpus = append(gpus, node.Name+"="+node.FakeGPUs)
	}
	t.write("fake.yaml", fmt.Sprintf("{fake: {enabled: true, gpus: %q}}", strings.Join(gpus, ";")))

	repository, tag, _ := strings.Cut(image.DriverName, ":")
	standIns := fmt.Sprintf(`docker() { :; }; git() { :; }
		helm() { command helm "$@" --values fake.yaml --set image.repository=%s,image.tag=%s,image.pullPolicy=Never; }
		`, repository, tag)
	const step = "Install beside the device plugin"
	t.run(t.read(migration, step, firstScript))
	t.run(standIns + t.read("install.md", "Install the chart", firstScript))
	t.run(t.read(migration, step, "if there are any: `(.*?)`"))
}

const restrictedByDefault = `
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: PodSecurity
    configuration:
      apiVersion: pod-security.admission.config.k8s.io/v1
      kind: PodSecurityConfiguration
      defaults: {enforce: restricted}
      exemptions: {namespaces: [kube-system, default]}
`

// awaitNoDevicePlugin waits until the DaemonSet controller has found no node for any DaemonSet.
func (a admin) awaitNoDevicePlugin() {
	a.Helper()
	a.Await(`^(?:1/0,){3}$`, "kubectl get daemonsets -o go-template={{range.items}}{{.status.observedGeneration}}/{{.status.desiredNumberScheduled}},{{end}}")
	a.Await("^$", "kubectl get pods -o name -l name")
	a.Await("^$", "kubectl get nodes -o name -l "+deploy+"mig-manager!=false")
}

func TestTheShortGuide(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a cluster; make e2e-long runs it")
	}
	const later = "node-c"
	options := cluster.OptionsForTests("nv-short", t.Output())
	options.Admission = restrictedByDefault
	for _, name := range []string{nodeA, nodeB, later} {
		options.Nodes = append(options.Nodes, cluster.NodeSpec{Name: name, FakeGPUs: "h100-sxm5-80gb:3"})
	}
	a := admin{shell.StartWith(t, options)}
	deviceplugin.NeverInTwoPods(t, a.Client, "default")
	term := terminal{a, t.TempDir()}

	a.Must(a.Cluster.LoadDriver(t.Context()))
	for _, node := range options.Nodes {
		a.CreateMachine(node)
	}
	a.Must(a.Cluster.Node(later).StopKubelet(t.Context()))
	a.Do("kubectl delete node " + later)

	n := installNVIDIA(a.Rig)
	term.installChart()
	n.reconcile()
	a.Do("kubectl create quota gpus --hard=requests.nvidia.com/gpu=20")
	a.deploy("old", nodeB, "nvidia.com/gpu: 1")
	a.Must(deviceplugin.WaitAllocatable(t.Context(), a.Client, nodeA, deviceplugin.GPU, 3))

	term.installApportion(options.Nodes)
	a.Do("kubectl label namespace default apportion.dev/allow-claims=true")
	a.Await(`gpu.apportion.dev.deviceclass.resource.k8s.io/devices: \d+/20`, "kubectl get quota")
	a.awaitMigration(nodeA, "Fenced")
	a.awaitMigration(nodeB, "Fenced")
	term.checkEveryNode()

	term.run(strings.ReplaceAll(a.read(shortGuide, "3. Try one node", firstScript), "NODE", nodeA))
	a.Await("^node/node-a\n$", "kubectl get nodes -o name -l "+skip+"=true,"+deploy+"mig-manager=false")
	a.deployEachKind()

	moveTheRest := a.read(shortGuide, "4. Move the rest", firstScript)
	var got, want struct{ Spec map[string]any }
	a.Must(yaml.Unmarshal([]byte(a.read(shortGuide, "4. Move the rest", "(?s)--patch '(.*?)'")), &got))
	a.Must(yaml.Unmarshal([]byte(a.finalSettings()), &want.Spec))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the guide's settings differ from those in platforms.md:\n%s", diff)
	}

	term.run(moveTheRest)
	a.Await("^580.95.05/false$", "kubectl get clusterpolicy policy -o jsonpath={.spec.driver.version}/{.spec.devicePlugin.enabled}")
	n.reconcile()
	a.awaitMigration(nodeB, "Draining")
	a.Await("^$", "kubectl get nodes -o name -l "+skip)
	a.deploy("new", nodeB, "nvidia.com/gpu: 2")

	t.Log("A node joins, and an upgrade with the chart's own values enables the device plugin again.")
	a.Must(a.Cluster.Node(later).StartKubelet(t.Context()))
	a.Await("labeled", "kubectl label node "+later+" nvidia.com/gpu.present=true "+deploy+strings.Join(policyMode, "=true "+deploy)+"=true")
	a.deploy("joined", later, "apportion.dev/gpu-memory: 4Gi")
	term.run("helm upgrade $(helm list --short --namespace gpu-operator) ./gpu-operator --namespace gpu-operator --force-conflicts")
	n.reconcile()
	a.awaitNoDevicePlugin()

	term.run(moveTheRest)
	n.reconcile()
	a.Await("^$", "kubectl get daemonsets -o name")

	t.Log("Undo brings the device plugin's DaemonSets back, but no pod of theirs.")
	term.run(a.read(shortGuide, "Undo", firstScript))
	n.reconcile()
	a.awaitNoDevicePlugin()
	a.Await("^$", "kubectl get nodes -o name -l !"+skip)
	a.awaitGPUs(append([]string{"old", "new", "joined"}, eachKind...)...)

	a.follow(migration, "With Apportion's operator", later, "migrate=false")
	a.Do("kubectl delete deployment joined")
	a.hasReturned(later)
	a.Await(`kubectl --kubeconfig \S+ label node `+later+" apportion.dev/migrate-", "apportion doctor "+later)
	a.Await(`apportion.dev/migrate=false[^-]*- Node `+later, "apportion preflight")
}

// checkEveryNode runs step 2, and makes sure that it misses no node.
func (t terminal) checkEveryNode() {
	step := t.read(shortGuide, "2. Check every GPU node", firstScript)
	if output := t.run(step); strings.Contains(output, "has a problem") {
		t.Fatalf("right after step 1: %s", output)
	}

	t.Apply(`{apiVersion: v1, kind: Node, metadata: {name: bare, labels: {nvidia.com/gpu.present: "true"}}}`)
	everyNode, _, _ := strings.Cut(step, "apportion preflight")
	if output := t.run(everyNode); !strings.Contains(output, "bare has a problem") {
		t.Fatalf("the check misses a node without Apportion: %s", output)
	}
	t.Do("kubectl delete node bare")
}
