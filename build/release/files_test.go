package release

import (
	"archive/zip"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"helm.sh/helm/v4/pkg/chart/v2/loader"

	"apportion.dev/apportion/build/internal/standin"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, dir string, argv ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, output)
	}
	return string(output)
}

// standInSource is a copy of the chart, the samples and the license, to be built by stand-ins. By the flag
// -a files keep their times, and by -r they have that of now.
func standInSource(t *testing.T, flag, version string) Source {
	t.Helper()
	standin.Tools(t)
	root := standin.Repository(t)
	run(t, "../..", "cp", flag, "LICENSE", "deployments", "demo", root)
	return Source{Root: root, Version: version, Archs: Archs(), Progress: io.Discard}
}

func wantError(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Errorf("error %v, want one with %q", err, part)
	}
}

func TestTheFilesOfARelease(t *testing.T) {
	source, dir := standInSource(t, "-r", "1.2.3-rc.1"), filepath.Join(t.TempDir(), "bin", "release")
	must(t, WriteFiles(t.Context(), source, Platforms(), dir))
	want := `apportion-1.2.3-rc.1-linux-amd64.tar.gz: OK
apportion-1.2.3-rc.1-linux-arm64.tar.gz: OK
apportion-1.2.3-rc.1.tgz: OK
apportion-cli-1.2.3-rc.1-darwin-amd64.tar.gz: OK
apportion-cli-1.2.3-rc.1-darwin-arm64.tar.gz: OK
apportion-cli-1.2.3-rc.1-linux-amd64.tar.gz: OK
apportion-cli-1.2.3-rc.1-linux-arm64.tar.gz: OK
apportion-cli-1.2.3-rc.1-windows-amd64.zip: OK
apportion-image-1.2.3-rc.1-linux-amd64.cdx.json: OK
apportion-image-1.2.3-rc.1-linux-amd64.tar: OK
apportion-image-1.2.3-rc.1-linux-arm64.cdx.json: OK
apportion-image-1.2.3-rc.1-linux-arm64.tar: OK
apportion-krew-1.2.3-rc.1-darwin-amd64.tar.gz: OK
apportion-krew-1.2.3-rc.1-darwin-arm64.tar.gz: OK
apportion-krew-1.2.3-rc.1-linux-amd64.tar.gz: OK
apportion-krew-1.2.3-rc.1-linux-arm64.tar.gz: OK
apportion.yaml: OK
`
	if diff := cmp.Diff(want, run(t, dir, "env", "LC_ALL=C", "sha256sum", "--check", "SHA256SUMS")); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}

	chart, err := loader.Load(filepath.Join(dir, "apportion-1.2.3-rc.1.tgz"))
	must(t, err)
	if m := chart.Metadata; m.Name != "apportion" || m.Version != "1.2.3-rc.1" || m.AppVersion != "1.2.3-rc.1" || len(chart.CRDObjects()) == 0 {
		t.Errorf("the chart is %+v, with %d CRDs", m, len(chart.CRDObjects()))
	}

	for archive, want := range map[string]string{
		"apportion-1.2.3-rc.1-linux-arm64": "LICENSE apportion apportion-cdi-hook apportion-exporter apportion-imex apportion-kubelet-plugin apportion-mps " +
			"apportion-mps-hook apportion-operator apportion-provisioner apportion-try apportion-webhook libapportion-share.so libnvidia-ml.so nvidia-cdi-hook pods.yaml share.yaml",
		"apportion-cli-1.2.3-rc.1-darwin-arm64":  "LICENSE apportion kubectl-apportion kubectl_complete-apportion",
		"apportion-krew-1.2.3-rc.1-darwin-arm64": "LICENSE apportion",
	} {
		run(t, dir, "tar", "-xzf", archive+".tar.gz")
		if got := strings.Join(strings.Fields(run(t, dir, "env", "LC_ALL=C", "ls", archive)), " "); got != want {
			t.Errorf("%s has %s, want %s", archive, got, want)
		}
	}
	sum := strings.Fields(run(t, dir, "sha256sum", "apportion-krew-1.2.3-rc.1-darwin-arm64.tar.gz"))[0]
	if manifest := run(t, dir, "cat", "apportion.yaml"); !strings.Contains(manifest, "os: darwin\n    sha256: "+sum+"\n    uri: apportion-krew-1.2.3-rc.1-darwin-arm64.tar.gz\n") {
		t.Errorf("krew's manifest lacks the archive with the checksum %s:\n%s", sum, manifest)
	}
	const plugin = "apportion-cli-1.2.3-rc.1-darwin-arm64/kubectl-apportion"
	run(t, dir, "test", "-x", plugin)
	if got := run(t, dir, "tail", "-n1", plugin); got != "apportion for darwin/arm64\n" {
		t.Errorf("%s is %q", plugin, got)
	}
	if settings := run(t, source.Root, "cat", "settings"); strings.Count(settings, " CC= 0 ") != 5 {
		t.Errorf("want five builds without cgo:\n%s", settings)
	}

	windows, err := zip.OpenReader(filepath.Join(dir, "apportion-cli-1.2.3-rc.1-windows-amd64.zip"))
	must(t, err)
	defer func() { must(t, windows.Close()) }()
	for _, name := range []string{"apportion.exe", "kubectl-apportion.exe"} {
		file, err := windows.Open("apportion-cli-1.2.3-rc.1-windows-amd64/" + name)
		must(t, err)
		content, err := io.ReadAll(file)
		if err != nil || !strings.HasSuffix(string(content), "apportion for windows/amd64\n") {
			t.Errorf("%s is %q, %v", name, content, err)
		}
	}
}

func TestAReleaseMadeTwiceIsTheSame(t *testing.T) {
	dir := t.TempDir()
	var sums []string
	for _, flag := range []string{"-a", "-r"} {
		must(t, WriteFiles(t.Context(), standInSource(t, flag, "1.2.3"), Platforms(), dir))
		sums = append(sums, run(t, dir, "cat", "SHA256SUMS"))
	}
	if diff := cmp.Diff(sums[0], sums[1]); diff != "" {
		t.Errorf("checksums (-first +second):\n%s", diff)
	}
}

func TestAReleaseThatFailsLosesNoFile(t *testing.T) {
	for file, want := range map[string]string{"apportion-1.0.0.tgz": "no compiler", "notes.txt": "has notes.txt, which is no file of a release"} {
		source, dir := standInSource(t, "-r", "1.2.3"), t.TempDir()
		standin.Script(t, "go", "echo no compiler; exit 1")
		must(t, os.WriteFile(filepath.Join(dir, file), nil, 0o644))
		wantError(t, WriteFiles(t.Context(), source, Platforms(), dir), want)
		if got := run(t, dir, "ls"); got != file+"\n" {
			t.Errorf("the directory has %q, want %s", got, file)
		}
	}
}

func TestAReleaseNeedsAVersionThatImagesCanHave(t *testing.T) {
	for _, version := range []string{"", "v1.2.3", "1.2", "1.2.3+build", "1.02.3", "1.2.3-01", "1.2.3-", "1.2.3+"} {
		wantError(t, WriteFiles(t.Context(), Source{Version: version}, nil, t.TempDir()), `VERSION "`+version+`" is not a semantic version`)
	}
}

func TestADevelopmentVersionFollowsTheChartsAndTheClock(t *testing.T) {
	now := time.Date(2026, 3, 4, 5, 6, 7, 0, time.FixedZone("", 3600))
	for chart, want := range map[string]string{"0.1.0": "0.1.1-dev.20260304040607", "0.5.0-dev": "0.5.0-dev.20260304040607"} {
		if got, err := developmentVersion(chart, now); err != nil || got != want {
			t.Errorf("after %s: version %q, %v; want %s", chart, got, err, want)
		}
	}
}
