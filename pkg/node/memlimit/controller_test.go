package memlimit

import (
	"errors"
	"os"
	"testing"
)

// It needs a real cgroup v2 that it may change, so e2e/suite/production runs it in its guest. rdma
// stands in for dmem, which Debian's kernel lacks. crun enables neither.
func TestAControllerThatCrunLeftOutIsEnabled(t *testing.T) {
	above := os.Getenv("APPORTION_TEST_CGROUP")
	if above == "" {
		t.Skip("APPORTION_TEST_CGROUP names no cgroup")
	}
	container := above + "/pod/scope/container"
	if err := errors.Join(os.WriteFile(above+"/cgroup.subtree_control", []byte("+rdma"), 0), os.MkdirAll(container, 0o755)); err != nil {
		t.Fatal(err)
	}

	_, before := os.Stat(container + "/rdma.max")
	err := enableController(container, "rdma")
	_, after := os.Stat(container + "/rdma.max")
	if before == nil || err != nil || after != nil {
		t.Errorf("before: %v; enabling: %v; after: %v", before, err, after)
	}
	if enableController(container, "unknown") == nil {
		t.Error("a controller that the kernel lacks is enabled")
	}
}
