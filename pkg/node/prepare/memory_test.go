package prepare

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
)

// vLLM multiplies the variable by CUDA's total, which is the share under NVML's and the library's limits.
func TestTheBudgetOfVLLMFitsItsShare(t *testing.T) {
	const mebibyte = 1 << 20
	for _, gpu := range []int64{23034, 81559} {
		for size := int64(2048); size <= min(gpu, 70*1024); size += 544 {
			for name, test := range map[string]struct {
				share           Device
				total, headroom int64
			}{
				"none":    {Device{NotLimited: "old"}, gpu, size / 10},
				"MPS":     {Device{NotLimited: "old", MPS: &MPS{PinnedBytes: size * mebibyte}}, gpu, size / 10},
				"NVML":    {Device{MemoryLimit: &MemoryLimit{}, MPS: &MPS{}}, size, max(size/10, 1024)},
				"library": {Device{NotLimited: "old", MemoryLibrary: "hash"}, size, max(size/10, 1024)},
			} {
				test.share.TotalBytes = gpu * mebibyte
				test.share.Consumed = map[string]string{"memory": fmt.Sprint(size, "Mi")}
				var bytes int64
				var fraction, utilization float64
				_, err := fmt.Sscanf(strings.Join(sizeEnv([]Device{test.share}), " "),
					"APPORTION_GPU_MEMORY_BYTES=%d APPORTION_GPU_MEMORY_FRACTION=%f APPORTION_GPU_MEMORY_UTILIZATION=%f", &bytes, &fraction, &utilization)

				// Four digits of an H100 are 8 MiB.
				roundsDown := func(got float64, want int64) bool { return got <= float64(want) && got > float64(want-10) }
				budget := utilization * float64(test.total)
				if err != nil || bytes != size*mebibyte || !roundsDown(fraction*float64(gpu), size) || !roundsDown(budget, size-test.headroom) {
					t.Errorf("%s, %d of %d MiB: the budget is %.0f MiB, and the fraction %v (%v)", name, size, gpu, budget, fraction, err)
				}
			}
		}
	}
}

func TestTheLibraryIsDecidedOnceAndKeptWhileItIsUsed(t *testing.T) {
	dir := t.TempDir()
	n := newNode(t, dir)
	var podErr error
	readPod := func(_ context.Context, c *resourceapi.ResourceClaim) (*corev1.Pod, error) {
		return &corev1.Pod{Status: corev1.PodStatus{ResourceClaimStatuses: []corev1.PodResourceClaimStatus{{ResourceClaimName: &c.Name}}}}, podErr
	}
	want := func(uid string, limit Limit, why string) {
		t.Helper()
		c := claim(uid, share("gpu-a", uid, "2500Mi"))
		c.Annotations = map[string]string{"apportion.dev/per-container": "true"}
		if got := n.mustPrepare(t, c)[0]; got.Limit() != limit || !strings.Contains(got.NotLimited, why) {
			t.Errorf("claim %s has the limit %d: %s", uid, got.Limit(), got.NotLimited)
		}
	}
	supply := func(flag string) {
		script := `mkdir -p "$0" && echo 'int main() { return 0; }' | gcc "$1" -fPIC -o "$0/libvgpu.so" -xc -`
		if output, err := exec.CommandContext(t.Context(), "sh", "-c", script, filepath.Join(dir, "memory-library"), flag).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, output)
		}
	}

	n.PodForLibrary = readPod
	want("early", NoLimit, "no such file")
	supply("-pie")
	want("program", NoLimit, "not a shared library")
	supply("-shared")
	want("first", LibraryLimit, "")
	want("second", LibraryLimit, "")
	podErr = errors.New("unreachable")
	want("unknown", NoLimit, "unreachable")

	podErr = nil
	n.start(t, dir, "boot-2")
	want("first", LibraryLimit, "")
	want("off", NoLimit, "")
	n.PodForLibrary = readPod
	want("early", NoLimit, "")

	for i, uid := range []types.UID{"first", "second"} {
		err := n.Unprepare(t.Context(), uid)
		copies, readErr := os.ReadDir(filepath.Join(dir, "memory-library-copies"))
		if err != nil || readErr != nil || (len(copies) == 0) != (i == 1) {
			t.Errorf("after %s there are %v: %v, %v", uid, copies, err, readErr)
		}
	}
}
