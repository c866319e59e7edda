// Package nvidiadra tests Apportion beside a stand-in for NVIDIA's DRA driver, and the move from one to the other.
package nvidiadra

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/deviceplugin"
	"apportion.dev/apportion/e2e/internal/shell"
)

// rig is a cluster whose nodes a and b have three GPUs each, which the stand-in serves.
type rig struct {
	shell.Rig
	// dir looks like a checkout, and has the programs that the guide runs.
	dir, source string
}

const (
	gpus = "t4:3"
	// fakeValues are all that the tests add to the values of preflight. The nodes have no registry to pull from.
	fakeValues = `echo 'fake: {enabled: true, gpus: "` + gpus + `"}' >> values.yaml && echo 'image: {pullPolicy: Never}' >> values.yaml`
)

func start(t *testing.T, name string) rig {
	r := rig{Rig: shell.Start(t, name, cluster.NodeSpec{Name: "a", FakeGPUs: gpus}, cluster.NodeSpec{Name: "b", FakeGPUs: gpus}), dir: t.TempDir()}
	var err error
	r.source, err = image.FindRepository()
	r.Must(err)
	r.Must(r.Cluster.LoadDriver(t.Context()))
	helm, err := r.Cluster.HelmProgram(t.Context())
	r.Must(err)
	apportion, err := cluster.Program(t.Context(), "apportion")
	r.Must(err)
	for name, target := range map[string]string{"helm": helm, "apportion": apportion, "kubectl": r.Cluster.Kubectl(), "deployments": r.source + "/deployments"} {
		r.Must(os.Symlink(target, filepath.Join(r.dir, name)))
	}

	for _, node := range r.Cluster.Nodes() {
		r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: machine, namespace: default}, spec: {nodeName: %[1]s, restartPolicy: Never,
			volumes: [{name: m, hostPath: {path: %[2]s, type: DirectoryOrCreate}}], containers: [{name: main, image: %[3]q, volumeMounts: [{name: m, mountPath: %[2]s}],
			command: [apportion, fake, create, --node-name, %[1]s, --machine, %[2]s, --gpus, %[4]q]}]}}`, node.Name, cluster.MachineDir, image.DriverName, gpus)
		r.Await("Completed", "kubectl get pod machine")
		r.Do("kubectl delete pod machine")
		r.sh("go build -C " + r.source + "/e2e -o " + node.BackingPath("/var/lib/apportion/draplugin") + " ./cmd/draplugin")
	}
	r.sh("kubectl create namespace apportion-system; helm install nvidia $NVIDIA_CHART -n nvidia --create-namespace --wait")
	return r
}

func (r rig) sh(script string, variables ...string) {
	r.Helper()
	r.Must(r.paste("set -e\n"+script, variables...))
}

// follow runs the commands below a heading of the guide.
func (r rig) follow(heading string, variables ...string) {
	r.Helper()
	r.Must(r.paste(r.guide(heading), variables...))
}

// paste runs commands as a reader does, in a shell that goes on after a failure.
func (r rig) paste(script string, variables ...string) error {
	cmd := exec.CommandContext(r.Context(), "timeout", "10m", "bash", "-xc", script)
	cmd.Dir = r.dir
	cmd.Env = slices.Concat(os.Environ(), variables, []string{
		"PATH=" + r.dir + ":" + os.Getenv("PATH"), "KUBECONFIG=" + r.Cluster.Kubeconfig(), "NO_PROXY=*", "no_proxy=*",
		"NVIDIA_CHART=" + r.source + "/e2e/suite/nvidiadra/testdata/chart", "GPU_NODES=a b", "REGISTRY=apportion.dev", "TAG=dev",
	})
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w:\n%s", err, output)
	}
	return nil
}

// guide returns the commands below a heading of the guide.
func (r rig) guide(heading string) string {
	text, err := os.ReadFile(r.source + "/docs/guides/from-nvidia-dra.md")
	r.Must(err)
	match := regexp.MustCompile("(?s)\n## " + regexp.QuoteMeta(heading) + ".*?```sh\n(.*?)```").FindSubmatch(text)
	if match == nil {
		r.Fatalf("the guide has no commands below %q", heading)
	}
	return strings.Replace(string(match[1]), "> values.yaml", "> values.yaml && "+fakeValues, 1)
}

// Ways to ask for a GPU, beside the fields of a claim's request.
const (
	byCount = ""
	byClaim = "deviceClassName: gpu.nvidia.com"
)

// deploy creates a Deployment of one pod, which holds a GPU of a node and leaves it idle.
func (r rig) deploy(name, node, request string) {
	claims := ""
	resources := "limits: {nvidia.com/gpu: 1}"
	if request != byCount {
		r.Apply(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: %s, namespace: default},
			spec: {spec: {devices: {requests: [{name: gpu, exactly: {%s}}]}}}}`, name, request)
		claims = "{name: gpu, resourceClaimTemplateName: " + name + "}"
		resources = "claims: [{name: gpu}]"
	}
	r.Apply(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: %[1]s, namespace: default}, spec: {selector: {matchLabels: {app: %[1]s}},
		template: {metadata: {labels: {app: %[1]s}}, spec: {nodeSelector: {kubernetes.io/hostname: %[2]s}, terminationGracePeriodSeconds: 1,
		resourceClaims: [%[3]s], containers: [{name: main, image: %[4]q, command: [sleep, 1d], resources: {%[5]s}}]}}}}`, name, node, claims, cluster.BusyboxImage, resources)
}

// wantRunning waits until so many pods run. Each must have one GPU, and no two the same.
func (r rig) wantRunning(count int) {
	r.Helper()
	pods := r.Await(fmt.Sprintf(`\A(?:\S+ +\S+\n){%d}\z`, count),
		"kubectl get pods --field-selector status.phase=Running --no-headers -o custom-columns=NAME:.metadata.name,NODE:.spec.nodeName")

	holders := map[string]string{}
	for line := range strings.Lines(pods) {
		pod := strings.Fields(line)[0]
		machine, err := r.Machine(strings.Fields(line)[1]).Summary()
		r.Must(err)
		visible := strings.Fields(r.Do("kubectl exec " + pod + " -- find /dev -maxdepth 1"))
		for _, gpu := range machine.GPUs {
			if !slices.Contains(visible, deviceplugin.DeviceNode(gpu)) {
				continue
			}
			if other := holders[gpu.UUID]; other != "" {
				r.Fatalf("%s and %s both have %s", other, pod, gpu.UUID)
			}
			holders[gpu.UUID] = pod
		}
	}
	if len(holders) != count {
		r.Fatalf("%d pods hold %v", count, holders)
	}
}
