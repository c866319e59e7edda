package driver

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/node/overrun"
)

// A server in a share of 16Gi was told to take 90% of what CUDA reports, which is all of a GB10's RAM.
func TestAShareOfUnifiedMemoryGetsNoLibraryAndNoKill(t *testing.T) {
	t.Parallel()
	r := newStoppedRig(t, nil, "l4")
	r.config.MemoryLibraryPath = filepath.Join(t.TempDir(), "library.so")
	r.config.Ownership = true
	r.config.Policy.UnifiedMemory = 96 << 30
	if err := errors.Join(os.WriteFile(r.config.MemoryLibraryPath, nil, 0o600), r.machine.Fail("0", "memory", "not-supported")); err != nil {
		t.Fatal(err)
	}
	r.start()

	share := r.claimOf("first", r.published(1)[0].Name, "16Gi")
	if got := r.prepare(share)["first"].Error; got != "" {
		t.Fatal(got)
	}
	r.eventually("the claim's status says that no limit applies", func() bool {
		claim, err := r.client.ResourceV1().ResourceClaims("team").Get(t.Context(), share.Name, metav1.GetOptions{})
		if err != nil || len(claim.Status.Devices) == 0 {
			return false
		}
		enforced := meta.FindStatusCondition(claim.Status.Devices[0].Conditions, "MemoryEnforced")
		return enforced != nil && enforced.Reason == "NotSupported"
	})

	// The share less a tenth is 15% of 96Gi.
	spec, err := os.ReadFile(filepath.Join(r.config.CDIRoot, r.specs()[0]))
	if err != nil || !strings.Contains(string(spec), "APPORTION_GPU_MEMORY_UTILIZATION=0.1500") {
		t.Errorf("got the spec %s and %v", spec, err)
	}

	records, err := r.active().records()
	if err != nil {
		t.Fatal(err)
	}
	if got := *overrunCondition(records[0], holdOf(records[0], records[0].Devices[0]), overrun.Status{}).Message; strings.Contains(got, "kill") {
		t.Errorf("the status says %q", got)
	}
}
