// Package kustomize builds a kustomization with kubectl. kustomize's library imports the package
// "plugin", and a program with that package cannot load NVML later.
package kustomize

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
)

// Build returns what "kubectl apply -k" would apply, as YAML.
func Build(ctx context.Context, dir string) ([]byte, error) {
	// kubectl could take a relative path for a flag or a URL.
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}

	objects, err := exec.CommandContext(ctx, "kubectl", "kustomize", dir).Output()
	if errors.Is(err, exec.ErrNotFound) {
		return nil, errors.New("kubectl builds kustomizations, and it is not on your PATH: install kubectl, or specify the built manifests")
	}
	if failure, ok := errors.AsType[*exec.ExitError](err); ok {
		// kubectl advises its own flag, which the user would then give to our command.
		if bytes.Contains(failure.Stderr, []byte("--enable-helm")) {
			return nil, fmt.Errorf("it has a Helm chart, so build it yourself: pipe the output of `kubectl kustomize --enable-helm %s` into this command with -f -", dir)
		}
		return nil, fmt.Errorf("kubectl kustomize failed (%w): %s", failure, bytes.TrimSpace(failure.Stderr))
	}
	return objects, err
}
