// Package platforms follows docs/install.md on one cluster that has the traits of several
// platforms: their admission rules, their taints, and a node for each driver layout.
package platforms

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

const (
	repository = "../../.."
	chartDir   = "deployments/helm/apportion"
)

// nodes are named after their driver layouts. root is where the platform has the driver.
var nodes = []struct{ name, root, taint string }{
	{"host", "", "sku=gpu:NoSchedule"},
	{"gpu-operator", "/run/nvidia/driver", ""},
	{"gke", "/home/kubernetes/bin/nvidia", "nvidia.com/gpu=present:NoSchedule"},
	{"bottlerocket", "", ""},
	{"talos", "", ""},
	{"ld-cache", "", ""},
}

// fromChart is the node that gets its layout from the chart's value. The others have theirs before.
const fromChart = "gke"

var must = shell.Must

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	return string(data)
}

type platform struct{ *cluster.Cluster }

func (p platform) kubectl(t *testing.T, arguments ...string) string {
	t.Helper()
	return shell.Kubectl(t, p.Cluster, "", arguments...)
}

// await waits until what kubectl prints contains a text.
func (p platform) await(t *testing.T, want string, arguments ...string) {
	t.Helper()
	must(t, cluster.Eventually(t.Context(), fmt.Sprintf("kubectl %s prints %q", arguments, want), func(ctx context.Context) (bool, error) {
		output, err := p.RunKubectl(ctx, nil, arguments...)
		if err != nil {
			return false, err
		}
		return strings.Contains(string(output), want), fmt.Errorf("it prints %q", output)
	}))
}

// awaitRefusal waits until a dry run of kubectl fails with a text.
func (p platform) awaitRefusal(t *testing.T, want string, arguments ...string) {
	t.Helper()
	must(t, cluster.Eventually(t.Context(), fmt.Sprintf("kubectl %s is refused with %q", arguments, want), func(ctx context.Context) (bool, error) {
		_, err := p.RunKubectl(ctx, nil, append(arguments, "--dry-run=server")...)
		return err != nil && strings.Contains(err.Error(), want), err
	}))
}

func (p platform) applyFor(t *testing.T, node, file string) {
	t.Helper()
	must(t, p.Apply(t.Context(), []byte(strings.ReplaceAll(read(t, file), "$NODE", node))))
}

// shell runs commands in the repository, with helm and kubectl for the cluster.
func (p platform) shell(t *testing.T, commands string) {
	t.Helper()
	helm, err := p.HelmProgram(t.Context())
	must(t, err)
	helm, err = filepath.Abs(helm)
	must(t, err)
	home := t.TempDir()
	must(t, os.Symlink(helm, filepath.Join(home, "helm")))
	cmd := exec.CommandContext(t.Context(), "bash", "-euxc", commands)
	cmd.Dir, cmd.Stdout, cmd.Stderr = repository, t.Output(), t.Output()
	cmd.Env = append(os.Environ(), "PATH="+home+":"+filepath.Dir(p.Kubectl())+":"+os.Getenv("PATH"), "KUBECONFIG="+p.Kubeconfig(),
		"HELM_CONFIG_HOME="+home, "HELM_CACHE_HOME="+home, "HELM_DATA_HOME="+home, "NO_PROXY=*", "no_proxy=*")
	must(t, cmd.Run())
}

func start(t *testing.T) platform {
	options := cluster.OptionsForTests("platforms", t.Output())
	options.Admission = read(t, "testdata/admission.yaml")
	for _, node := range nodes {
		options.Nodes = append(options.Nodes, cluster.NodeSpec{Name: node.name})
	}
	c := shell.StartWith(t, options).Cluster
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		if t.Failed() {
			output, err := c.RunKubectl(ctx, nil, "get", "pods,events", "--all-namespaces")
			t.Log(string(output), err)
		}
	})
	must(t, c.LoadDriver(t.Context()))
	p := platform{c}
	p.kubectl(t, "create", "serviceaccount", "machines", "--namespace=kube-system")
	for _, node := range nodes {
		if node.name != fromChart {
			p.applyFor(t, node.name, "testdata/machine.yaml")
		}
		if node.taint != "" {
			p.kubectl(t, "taint", "node", node.name, node.taint)
		}
	}
	p.kubectl(t, "wait", "pods", "--all", "--namespace=kube-system", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=3m")
	return p
}

// installCommands are those of the install page after the push, for the chart in the checkout and GKE's values.
// Package install tests the push and the registry.
func installCommands(t *testing.T) string {
	t.Helper()
	block := regexp.MustCompile("\nmake push [^\n]*\n([^`]*helm upgrade --install [^\n]*)\n```").FindStringSubmatch(read(t, repository+"/docs/install.md"))
	if block == nil {
		t.Fatal("docs/install.md has no block that goes from make push to helm upgrade --install")
	}

	// The commands append to the file.
	values := filepath.Join(t.TempDir(), "values.yaml")
	must(t, os.WriteFile(values, []byte(read(t, filepath.Join(repository, chartDir, "platforms/gke.yaml"))), 0o644))
	return strings.NewReplacer("oci://$REGISTRY/charts/apportion", chartDir, "values.yaml", values).Replace(block[1])
}

func TestTheDocumentedStepsGiveAPodItsGPU(t *testing.T) {
	if testing.Short() {
		t.Skip("starts six nodes")
	}
	p := start(t)
	// Unless the API server refuses these, the installation proves nothing.
	pod := []string{"run", "refused", "--image=" + cluster.BusyboxImage}
	p.awaitRefusal(t, "insufficient quota to match these scopes", append(pod, `--overrides={"spec": {"priorityClassName": "system-node-critical"}}`)...)
	p.awaitRefusal(t, `violates PodSecurity "baseline`, append(pod, "--privileged")...)

	p.shell(t, installCommands(t)+" --set image.pullPolicy=Never,fake.enabled=true,fake.gpus=t4:2,fake.layout="+fromChart)
	for _, node := range nodes {
		p.applyFor(t, node.name, "testdata/workload.yaml")
	}
	for _, node := range nodes {
		t.Run(node.name, func(t *testing.T) { p.checkNode(t, node.name, node.root) })
	}
	t.Run("webhook on GKE's port", func(t *testing.T) { p.checkWebhook(t, "10250") })
	t.Run("webhook in the host's network", func(t *testing.T) {
		p.shell(t, "helm upgrade apportion "+chartDir+" --namespace apportion-system --wait --reuse-values --values "+chartDir+"/platforms/eks-overlay.yaml")
		p.checkWebhook(t, "10270")
	})
}

func (p platform) checkNode(t *testing.T, node, root string) {
	p.await(t, "[Ready at "+cluster.MachineDir+"/root"+root+"]", "get", "gpunode", node, "--output=jsonpath=[{.status.stage} at {.status.driverRoot}]")
	p.await(t, "Running", "get", "pod", node, "--output=jsonpath={.status.phase}")
	// The admission policy lets the plugin write this.
	p.await(t, node, "get", "resourceclaim", node, "--output=jsonpath={.status.devices[*].pool}")
	uuids := regexp.MustCompile(`GPU-[0-9a-f-]{36}`).FindAllString(p.kubectl(t, "exec", node, "--", "nvidia-smi", "-L"), -1)
	if len(uuids) != 1 {
		t.Fatalf("the pod has the GPUs %q, want one of the node's two", uuids)
	}
	if mounts := p.kubectl(t, "exec", node, "--", "cat", "/proc/mounts"); !strings.Contains(mounts, "/libcuda.so.") {
		t.Errorf("the pod has no libcuda among its mounts:\n%s", mounts)
	}
	exporter := p.kubectl(t, "get", "pods", "--namespace", cluster.DriverNamespace, "--selector=app.kubernetes.io/component=exporter",
		"--field-selector=spec.nodeName="+node, "--output=jsonpath={.items[0].metadata.name}")
	p.await(t, `DCGM_FI_DEV_GPU_TEMP{`, "get", "--raw", "/api/v1/namespaces/"+cluster.DriverNamespace+"/pods/"+exporter+":9400/proxy/metrics?anonymous=true")
}

func (p platform) checkWebhook(t *testing.T, port string) {
	p.await(t, "["+port+"]", "get", "endpointslices", "--namespace", cluster.DriverNamespace,
		"--selector=kubernetes.io/service-name=apportion-webhook", "--output=jsonpath=[{.items[*].ports[*].port}]")
	p.awaitRefusal(t, `Unsupported value: "Sometimes"`, "create", "--filename=testdata/invalid-claim.yaml")
}
