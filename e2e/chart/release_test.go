package chart

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
)

// buildimage stands for "go run ./cmd/buildimage": each of its files says its arguments but
// not where it is.
const buildimage = `#!/bin/sh
arch=$4 version=$6 programs=$8; shift 8
mkdir "$programs"
echo "program $version $arch" >"$programs/apportion"
echo "image $version $arch" >"$2"
`

// TestAReleaseMadeTwiceIsTheSame runs hack/release in two copies of the repository, with
// another time at each file and no compiler.
func TestAReleaseMadeTwiceIsTheSame(t *testing.T) {
	tools := t.TempDir()
	if err := os.WriteFile(filepath.Join(tools, "go"), []byte(buildimage), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	var sums [2]string
	var folder string
	for i, flag := range []string{"-a", "-r"} {
		repo := copyRepository(t, flag)
		if output, err := exec.Command(filepath.Join(repo, "hack", "release"), "1.2.3-rc.1").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, output)
		}
		folder = filepath.Join(repo, "bin", "release")
		data, err := os.ReadFile(filepath.Join(folder, "SHA256SUMS"))
		if err != nil {
			t.Fatal(err)
		}
		sums[i] = string(data)
	}
	if diff := cmp.Diff(sums[0], sums[1]); diff != "" {
		t.Errorf("checksums (-first +second):\n%s", diff)
	}
	if lines := strings.Count(sums[0], "\n"); lines != 5 {
		t.Errorf("%d checksums of five files:\n%s", lines, sums[0])
	}

	chart, err := loader.Load(filepath.Join(folder, "apportion-1.2.3-rc.1.tgz"))
	if err != nil {
		t.Fatal(err)
	}
	if m := chart.Metadata; m.Name != "apportion" || m.Version != "1.2.3-rc.1" || m.AppVersion != "1.2.3-rc.1" {
		t.Errorf("the chart is %+v", m)
	}
	image, err := os.ReadFile(filepath.Join(folder, "apportion-image-1.2.3-rc.1-linux-arm64.tar"))
	if err != nil || string(image) != "image 1.2.3-rc.1 arm64\n" {
		t.Errorf("the image for arm64 is %q, %v", image, err)
	}
	const programs = "apportion-1.2.3-rc.1-linux-amd64"
	list, err := exec.Command("tar", "-tzf", filepath.Join(folder, programs+".tar.gz")).Output()
	want := programs + "/\n" + programs + "/LICENSE\n" + programs + "/apportion\n"
	if diff := cmp.Diff(want, string(list)); err != nil || diff != "" {
		t.Errorf("programs: %v (-want +got):\n%s", err, diff)
	}
}

func TestAReleaseNeedsAVersionThatImagesCanHave(t *testing.T) {
	for _, version := range []string{"", "v1.2.3", "1.2", "1.2.3+build", "1.02.3"} {
		output, err := exec.Command("../../hack/release", version).CombinedOutput()
		if want := `VERSION "` + version + `" is not a semantic version`; err == nil || !strings.Contains(string(output), want) {
			t.Errorf("%q: %v, %s", version, err, output)
		}
	}
}

// copyRepository copies what hack/release reads. By the flag -a files keep their times, and by
// -r they have that of now.
func copyRepository(t *testing.T, flag string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.Mkdir(filepath.Join(to, "e2e"), 0o755); err != nil {
		t.Fatal(err)
	}
	output, err := exec.Command("cp", flag, "../../hack", "../../LICENSE", "../../deployments", to).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return to
}
