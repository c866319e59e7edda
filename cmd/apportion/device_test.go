package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/gpu/release"
)

func TestDeviceReleaseWaitsUntilTheDriverIsFree(t *testing.T) {
	const gpu = "GPU-4f3a1b2c-8d0e-4c55-9d3b-0f6a7c1e2d34"
	plugins := t.TempDir()
	data := filepath.Join(plugins, "gpu.apportion.dev")
	device := func(args ...string) (code int, stdout, stderr string) {
		return call(t, append([]string{"device", "release", "--kubelet-plugins-directory-path", plugins}, args...)...)
	}
	if code, _, stderr := device(); code != exitFailure || !strings.Contains(stderr, "there is no directory "+data+"/release") {
		t.Errorf("where there is no driver: status %d, %q", code, stderr)
	}
	if code, _, stderr := device("gpu0"); code != exitUsage || !strings.Contains(stderr, "nvidia-smi -L") {
		t.Errorf("for an index: status %d, %q", code, stderr)
	}
	daemon := filepath.Join(data, "mps", gpu)
	for _, folder := range []string{data + "/release", daemon} {
		if err := os.MkdirAll(folder, 0o755); err != nil {
			t.Fatal(err)
		}
	}

	folder := release.In(data)
	users := []*os.File{folder.Hold(), release.Hold(daemon)}
	ctx, cancel := context.WithCancel(t.Context())
	asked, ended := make(chan struct{}), make(chan struct{})
	defer func() { cancel(); <-ended }()
	go func() {
		defer close(ended)
		folder.Follow(ctx, func() {
			if r := folder.Request(); r.Concerns(gpu) && users != nil {
				// The command returns as soon as the files are closed, so this comes first.
				close(asked)
				for _, user := range users {
					if err := user.Close(); err != nil {
						t.Error(err)
					}
				}
				users = nil
			}
		})
	}()
	if code, stdout, stderr := device(gpu, "--for", "1h"); code != 0 || !strings.HasPrefix(stdout, "Apportion does not use the NVIDIA driver until ") {
		t.Errorf("status %d, %q, %q", code, stdout, stderr)
	}
	select {
	case <-asked:
	default:
		t.Error("it returned while the driver was in use")
	}
	if code, stdout, stderr := device("--back"); code != 0 || folder.Request() != nil {
		t.Errorf("status %d, %q, %q; the request is %v", code, stdout, stderr, folder.Request())
	}
}
