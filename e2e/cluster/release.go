package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/mod/semver"
	"k8s.io/client-go/kubernetes"
)

var releaseVersion = regexp.MustCompile(`^v1\.\d+\.\d+(-(alpha|beta|rc)\.\d+)?$`)

// checkRelease returns a version of Kubernetes with its leading v, which the user may leave
// out; KubernetesVersion if none is given.
func checkRelease(version string) (string, error) {
	if version == "" {
		return KubernetesVersion, nil
	}
	full := "v" + strings.TrimPrefix(version, "v")
	if !releaseVersion.MatchString(full) {
		return "", fmt.Errorf("%q is no release of Kubernetes: write one such as 1.34.4 or 1.38.0-rc.0", version)
	}
	return full, nil
}

// CountsSharesTwice says whether the cluster's kube-scheduler can count a share twice while it writes the
// share's claim, as releases before 1.38 do (kubernetes#144198). A pod that is scheduled at that moment
// skips a GPU that has room. The moment ends before the share's pod is bound.
func CountsSharesTwice(client kubernetes.Interface) (bool, error) {
	version, err := client.Discovery().ServerVersion()
	if err != nil {
		return false, fmt.Errorf("ask for the version of Kubernetes: %w", err)
	}
	return semver.Compare(semver.MajorMinor(version.GitVersion), "v1.38") < 0, nil
}

// kubeProgram is the file name of Kubernetes in the folder of built programs.
func kubeProgram(version string) string {
	if version == KubernetesVersion {
		return kube
	}
	return kube + "-" + version
}

// versionFlags has Kubernetes say which version it is.
func versionFlags(version string) []string {
	parts := strings.Split(strings.TrimPrefix(version, "v"), ".")
	const variable = " -X k8s.io/component-base/version."
	return []string{"-ldflags", "-s -w" + variable + "gitVersion=" + version + variable + "gitMajor=" + parts[0] + variable + "gitMinor=" + parts[1]}
}

// Upgrade replaces the programs of the control plane with those of another release, which is
// compiled if it is missing. Each node's kubelet is the new one from its next restart on.
func (c *Cluster) Upgrade(ctx context.Context, release string) error {
	release, err := checkRelease(release)
	if err != nil {
		return err
	}
	if err := c.builder().kubernetes(ctx, release); err != nil {
		return err
	}
	c.state.Kubernetes = release
	if err := errors.Join(c.writeState(), c.writeKubectl()); err != nil {
		return err
	}
	return c.startControlPlane(ctx)
}

// kubernetes builds a release of Kubernetes if it is missing.
func (b *builder) kubernetes(ctx context.Context, version string) error {
	if version == KubernetesVersion {
		return b.tool(ctx, tools()[0])
	}
	other, err := b.otherKubernetes(version)
	if err != nil {
		return err
	}
	return b.tool(ctx, other)
}

// otherKubernetes is the program of e2e/kube with another release of Kubernetes. It is built
// in a module of its own, beside the programs.
func (b *builder) otherKubernetes(version string) (tool, error) {
	dir, err := filepath.Rel(b.source, filepath.Join(b.bin, "module-"+version))

	// An older release compiles sooner without inlining. A newer one needs it, because benchmarks compare it with the default.
	compiler := "-gcflags=all=-l -dwarf=false"
	if semver.Compare(version, KubernetesVersion) > 0 {
		compiler = "-gcflags=all=-dwarf=false"
	}
	return tool{
		name: kubeProgram(version), what: "Kubernetes " + version + " (from nothing about 8 minutes on two processors)",
		dir: dir, pkg: ".", inputs: []string{"e2e/kube/main.go"}, env: buildEnvironment(version),
		// -mod=mod writes go.sum.
		flags: append([]string{"-mod=mod", compiler}, versionFlags(version)...),
		prepare: func(ctx context.Context, dir string) error {
			main, err := os.ReadFile(filepath.Join(b.source, "e2e/kube/main.go"))
			if err != nil {
				return err
			}
			module, err := releaseModule(ctx, version)
			if err != nil {
				return err
			}
			if err := writeFile(filepath.Join(dir, "main.go"), main, 0o644); err != nil {
				return err
			}
			return writeFile(filepath.Join(dir, "go.mod"), module, 0o644)
		},
	}, err
}

// buildEnvironment is what a release needs to be built. From 1.38 on, the kubelet needs no C,
// like the other programs.
func buildEnvironment(release string) []string {
	if semver.Compare(semver.MajorMinor(release), "v1.38") < 0 {
		return nil
	}
	return []string{"CGO_ENABLED=0"}
}

// releaseModule is a go.mod for a program that has a release of Kubernetes in it.
func releaseModule(ctx context.Context, version string) ([]byte, error) {
	download := exec.CommandContext(ctx, "go", "mod", "download", "-json", "k8s.io/kubernetes@"+version)
	printed, err := output(download)
	if err != nil {
		return nil, err
	}
	var module struct{ GoMod string }
	if err := json.Unmarshal(printed, &module); err != nil {
		return nil, err
	}
	own, err := os.ReadFile(module.GoMod)
	return withRelease(string(own), version), err
}

// stagingModule is a module that Kubernetes has in its own repository, and publishes with the
// same minor and patch version.
var stagingModule = regexp.MustCompile(`=> \./staging/src/(\S+)`)

// withRelease turns the go.mod of a release of Kubernetes into that of a module that requires
// the release, with the same versions of all libraries.
func withRelease(own, version string) []byte {
	text := stagingModule.ReplaceAllString(own, "=> $1 v0."+strings.TrimPrefix(version, "v1."))
	text = strings.Replace(text, "\nmodule k8s.io/kubernetes\n", "\nmodule apportion.dev/apportion/e2e/kube\n", 1)
	return []byte(text + "\nrequire k8s.io/kubernetes " + version + "\n")
}
