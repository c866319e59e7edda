// Package manual follows the tasks of the manual on a node with two H100s and NVIDIA driver 580.
package manual

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/page"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/workload"
)

var must = shell.Must

func TestTheTasks(t *testing.T) {
	c := shell.Start(t, "manual", cluster.NodeSpec{Name: "node-a", FakeGPUs: "h100-sxm5-80gb:2"}).Cluster
	must(t, c.InstallDriver(t.Context(), nil))
	must(t, c.LoadImage(t.Context(), standIn(t)))
	cli, err := cluster.Program(t.Context(), "apportion")
	must(t, err)
	bin := t.TempDir()
	must(t, errors.Join(os.Symlink(cli, bin+"/apportion"), os.Symlink(c.Kubectl(), bin+"/kubectl")))
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	t.Setenv("KUBECONFIG", c.Kubeconfig())

	// The output of install.md has the driver's version. Pages that change the release come last.
	for _, name := range []string{"install", "guides/share", "guides/whole-gpu", "guides/partition", "guides/model-server", "guides/pending", "guides/check", "guides/first-hour", "guides/memory", "guides/replicas"} {
		t.Run(name, func(t *testing.T) { follow(t, c, name) })
	}
	machine, _, err := workload.Machine(c.Node("node-a"))
	must(t, err)
	must(t, machine.SetClique("rack"))
	t.Run("guides/nvlink", func(t *testing.T) { follow(t, c, "guides/nvlink") })
	t.Run("guides/health", rehearseAFailure)
}

func follow(t *testing.T, c *cluster.Cluster, name string) {
	steps, err := page.Read("../../../docs/" + name + ".md")
	if err != nil || len(steps) == 0 {
		t.Fatalf("the page has no examples (%v)", err)
	}
	defer func() {
		if t.Failed() {
			state, err := exec.CommandContext(t.Context(), "sh", "-c", "kubectl get pods,resourceclaims -A -o wide; kubectl events -A | tail -60; apportion doctor").CombinedOutput()
			t.Logf("the cluster's state (%v):\n%s", err, state)
		}
	}()

	// The reader is in a checkout.
	dir := t.TempDir()
	demo, err := filepath.Abs("../../../demo")
	must(t, err)
	must(t, os.Symlink(demo, filepath.Join(dir, "demo")))

	for _, step := range steps {
		switch {
		case step.File == "change.yaml":
			var values map[string]any
			must(t, yaml.Unmarshal([]byte(step.Text), &values))
			must(t, c.InstallDriver(t.Context(), values))
		case step.File != "":
			must(t, os.WriteFile(filepath.Join(dir, step.File), []byte(step.Text), 0o644))
		case step.Text == "":
			must(t, run(t.Context(), dir, step))
		default:
			// Commands with output only read, and a reader is slower than this test.
			err := cluster.Eventually(t.Context(), step.Command, func(ctx context.Context) (bool, error) {
				err := run(ctx, dir, step)
				return err == nil, err
			})
			if err != nil {
				t.Error(err)
			}
		}
	}
}

func run(ctx context.Context, dir string, step page.Step) error {
	cmd := exec.CommandContext(ctx, "sh", "-c", step.Command)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	const doesNotFit = 3
	if explained := strings.HasPrefix(step.Command, "apportion explain") && cmd.ProcessState.ExitCode() == doesNotFit; err != nil && !explained {
		return fmt.Errorf("%s: %w\n%s", step.Command, err, output)
	}
	return step.Compare(string(output))
}

// server stands in for vLLM: it gets ready if it has a GPU.
const server = `#!/bin/sh -e
nvidia-smi -L
touch /dev/shm/health
trap exit TERM
httpd -f -p 8000 -h /dev/shm &
wait
`

// standIn makes an image of BusyBox under the names that the pages use, and returns its archive.
func standIn(t *testing.T) string {
	busybox, err := exec.LookPath("busybox")
	must(t, err)
	files, err := image.Busybox(t.Context(), busybox)
	must(t, err)
	script, archive := filepath.Join(t.TempDir(), "vllm"), filepath.Join(t.TempDir(), "image.tar")
	must(t, os.WriteFile(script, []byte(server), 0o755))
	must(t, image.Write(image.Spec{
		Name:      "docker.io/library/ubuntu:24.04",
		Aliases:   []string{"docker.io/vllm/vllm-openai:v0.11.0"},
		Files:     append(files, image.File{Path: "/bin/vllm", Source: script}),
		Env:       []string{"PATH=/usr/local/bin:/usr/bin:/bin"},
		Libraries: true,
	}, archive))
	return archive
}
