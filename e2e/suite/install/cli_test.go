package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"apportion.dev/apportion/build/release"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/pkg/testing/moduleproxy"
)

var must = shell.Must

// run returns what a command prints in dir, with env added to the test's environment.
func run(t *testing.T, dir string, env []string, argv ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, output)
	}
	return string(output)
}

// A g6.4xlarge has one L4, so three pods with a GPU each need three nodes.
const threePods = `apiVersion: apps/v1
kind: Deployment
metadata: {name: serve}
spec:
  replicas: 3
  selector: {matchLabels: {app: serve}}
  template:
    metadata: {labels: {app: serve}}
    spec:
      containers:
        - {name: work, image: example.com/work, resources: {limits: {nvidia.com/gpu: 1}}}
`

// wantSimulation runs the program in a directory that has nothing of the repository.
func wantSimulation(t *testing.T, program string) {
	t.Helper()
	home := t.TempDir()
	must(t, os.WriteFile(filepath.Join(home, "pods.yaml"), []byte(threePods), 0o644))
	got := run(t, home, []string{"HOME=" + home, "KUBECONFIG="}, program, "simulate", "-f", "pods.yaml", "--instance-types", "g6.4xlarge")
	if !strings.Contains(got, "3 on 3 new nodes") || strings.Count(got, "1 x NVIDIA L4") != 3 {
		t.Errorf("%s does not put three pods on three nodes with an L4:\n%s", program, got)
	}
}

func TestTheProgramOfAReleaseArchiveSimulates(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	source := release.Source{Root: absolute(t, repository), Version: "1.2.3", Archs: release.Archs(), Progress: t.Output()}
	cli := "apportion-cli-1.2.3-linux-" + runtime.GOARCH
	programs := []string{"apportion-1.2.3-linux-" + runtime.GOARCH + "/apportion", cli + "/apportion", cli + "/kubectl-apportion"}
	files := t.TempDir()
	must(t, release.WriteFiles(t.Context(), source, release.Platforms(), files))
	run(t, files, nil, "sha256sum", "--check", "SHA256SUMS")
	for _, program := range programs {
		dir := t.TempDir()
		run(t, dir, nil, "tar", "-xzf", filepath.Join(files, filepath.Dir(program)+".tar.gz"))
		wantSimulation(t, filepath.Join(dir, program))
		if got := run(t, dir, nil, filepath.Join(dir, program), "--version"); !strings.Contains(got, "1.2.3") {
			t.Errorf("the version of %s is %q", program, got)
		}
	}
}

// It installs the last commit, not the work tree. It has Go's defaults, as a user does.
func TestTheProgramOfGoInstallSimulates(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	proxy, bin := t.TempDir(), t.TempDir()
	run(t, repository, nil, "go", "mod", "download")
	version, err := moduleproxy.Write(t.Context(), proxy, "HEAD", "")
	must(t, err)
	env, err := moduleproxy.Env(t.Context(), proxy)
	must(t, err)
	env = append(env, "GOBIN="+bin, "CGO_CFLAGS=", "CGO_LDFLAGS=", "GOFLAGS=-modcacherw -trimpath")
	run(t, bin, env, "go", "install", moduleproxy.Root+"/cmd/apportion@"+version)
	wantSimulation(t, filepath.Join(bin, "apportion"))
}
