package prepare

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
)

// damages are what may happen to a claim's record.
var damages = map[string]func(t *testing.T, path string){
	"damaged": func(t *testing.T, path string) { edit(t, path, func(s string) string { return s[:len(s)/2] }) },
	"empty":   func(t *testing.T, path string) { edit(t, path, func(string) string { return "" }) },
	"written by a newer driver, before a rollback": func(t *testing.T, path string) {
		edit(t, path, func(s string) string { return strings.Replace(s, `"version": 1`, `"version": 2`, 1) })
	},
	"lost by the disk": func(t *testing.T, path string) {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(unreadableFile, path); err != nil {
			t.Fatal(err)
		}
	},
}

func edit(t *testing.T, path string, change func(string) string) {
	t.Helper()
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	after := change(string(before))
	if after == string(before) {
		t.Fatal("the record was not changed")
	}
	if err := os.WriteFile(path, []byte(after), 0o600); err != nil {
		t.Fatal(err)
	}
}

// The record said nothing any more, so the next pod got the GPU that the first one used, and
// the end of the first claim left its partition, its time slice and its user of MPS.
func TestAClaimWithADamagedRecordKeepsItsGPUUntilItEnds(t *testing.T) {
	long := config(fromClaim, "GPUConfig", `"sharing":{"timeSlicing":{"interval":"Long"}}`)
	tests := []struct {
		name          string
		first, second *resourceapi.ResourceClaim
		want          string // Part of the second claim's error.
	}{
		{"partition", claim("1", result("gpu-a-mig-3g-20gb-0")), claim("2", result("gpu-a-mig-3g-20gb-0")), "in use by claim team/claim-1"},
		{"share with MPS and a time slice", configured(claim("1", withCompute(share("gpu-a", "s1", "30Gi"), "50")), long),
			claim("2", share("gpu-a", "s2", "20Gi")), "50Gi would be in use"},
	}
	for name, damage := range damages {
		for _, test := range tests {
			t.Run(name+" "+test.name, func(t *testing.T) {
				dir := t.TempDir()
				n := newMIGNode(t, dir)
				n.mustPrepare(t, test.first)
				damage(t, filepath.Join(dir, "claims", "1.json"))
				n.start(t, dir, "boot-1")
				if err := n.Reconcile(t.Context()); err != nil {
					t.Fatal(err)
				}
				if !slices.Equal(n.restored, []string{"1"}) {
					t.Errorf("told of restored records of %q, want of claim 1", n.restored)
				}
				if n.specs.of("1") == nil {
					t.Error("the running pod's containers cannot start again: the spec is gone")
				}
				_, err := n.Prepare(t.Context(), test.second)
				wantError(t, err, test.want)
				if err := n.Unprepare(t.Context(), "1"); err != nil {
					t.Fatal(err)
				}
				if left := slices.Concat(n.mig.list(), n.mps.list(), recordFiles(t, dir)); len(left) != 0 {
					t.Errorf("left %q", left)
				}
				if got := n.slices.of["GPU-a"]; got != "" && got != "Default" {
					t.Errorf("left the time slice %s", got)
				}
				n.mustPrepare(t, test.second)
			})
		}
	}
}

func TestTheEndOfAClaimWithADamagedRecordUndoesIt(t *testing.T) {
	dir := t.TempDir()
	n := newMIGNode(t, dir)
	n.mustPrepare(t, claim("1", result("gpu-a-mig-3g-20gb-0")))
	damages["empty"](t, filepath.Join(dir, "claims", "1.json"))
	if err := n.Unprepare(t.Context(), "1"); err != nil {
		t.Fatal(err)
	}
	if left := slices.Concat(n.mig.list(), recordFiles(t, dir)); len(left) != 0 || n.specs.of("1") != nil {
		t.Errorf("left %q and the spec %q", left, n.specs.of("1"))
	}
}

// 152 of 3,000 looks at a claim that was just being prepared found nothing.
func TestAClaimIsNeverUnknownWhileItsRecordIsRenamed(t *testing.T) {
	dir := t.TempDir()
	n := newNode(t, dir)
	preparing, prepared := filepath.Join(dir, "claims", "1.preparing.json"), filepath.Join(dir, "claims", "1.json")
	for range 3000 {
		writeRecord(t, dir, "1.preparing", preparingRecord)
		renamed := make(chan error, 1)
		go func() { renamed <- os.Rename(preparing, prepared) }()
		record, err := n.store.get("1")
		if err != nil || record == nil {
			t.Fatalf("found %v, %v", record, err)
		}
		if err := <-renamed; err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(prepared); err != nil {
			t.Fatal(err)
		}
	}
}

// A GPU that was lost when its claim ended cannot be set back then.
func TestTheNextTenantDoesNotKeepTheTimeSliceOfTheLast(t *testing.T) {
	dir := t.TempDir()
	n := newNode(t, dir)
	n.mustPrepare(t, configured(claim("1", share("gpu-a", "s1", "10Gi")), config(fromClaim, "GPUConfig", `"sharing":{"timeSlicing":{"interval":"Long"}}`)))
	healthy := n.targets["gpu-a"]
	lost := healthy
	lost.Problem = "GPU is lost"
	n.targets["gpu-a"] = lost
	if err := n.Unprepare(t.Context(), "1"); err != nil {
		t.Fatal(err)
	}
	n.targets["gpu-a"] = healthy
	n.start(t, dir, "boot-1")
	n.mustPrepare(t, claim("admin", asAdmin(result("gpu-a"))))
	if got := n.slices.of["GPU-a"]; got != "Long" {
		t.Errorf("the time slice was set to %q on a lost GPU, or for admin access", got)
	}
	n.mustPrepare(t, claim("2", share("gpu-a", "s2", "10Gi")))
	if got := n.slices.of["GPU-a"]; got != "Default" {
		t.Errorf("the time slice is %q, want Default", got)
	}
	// It is set back once.
	n.slices.of["GPU-a"] = "by the administrator"
	n.mustPrepare(t, claim("3", share("gpu-a", "s3", "10Gi")))
	if got := n.slices.of["GPU-a"]; got != "by the administrator" {
		t.Errorf("the time slice was set again, to %s", got)
	}
}
