package fence

import (
	"os"
	"path/filepath"
	"testing"

	"apportion.dev/apportion/pkg/testing/samples"
)

func savedState(t *testing.T, data []byte) State {
	t.Helper()
	file := filepath.Join(t.TempDir(), "fence.json")
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return NewWatcher(t.Context(), Options{File: file}).State()
}

func TestAReleasedStateLoadsWhole(t *testing.T) {
	sample := samples.Read(t, "first/fence.json")
	samples.Whole(t, sample, savedState(t, sample))
}

func TestANewerStateClosesTheFence(t *testing.T) {
	if got := savedState(t, []byte(`{"version": 2, "phase": "Migrated"}`)); got.Phase != Fenced {
		t.Errorf("got %+v", got)
	}
}
