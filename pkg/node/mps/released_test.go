package mps

import (
	"os"
	"path/filepath"
	"testing"

	"apportion.dev/apportion/pkg/testing/samples"
)

func TestReleasedUsersLoadWhole(t *testing.T) {
	dir, sample := t.TempDir(), samples.Read(t, "first/mps-users.json")
	must(t, os.WriteFile(filepath.Join(dir, "users.json"), sample, 0o600))
	loaded, err := loadUsers(t.Context(), dir)
	must(t, err)
	samples.Whole(t, sample, usersFile{Format: 1, GPUs: loaded})
}

func TestReleasedLimitsLoadWhole(t *testing.T) {
	f := folder{path: t.TempDir()}
	must(t, os.WriteFile(f.sub("limits.json"), samples.Read(t, "853ff05/limits.json"), 0o600))

	if got, err := f.keptLimits(); err != nil || got != (Limits{Percent: 50, PinnedBytes: 99336847360}) {
		t.Errorf("got %+v, %v", got, err)
	}
}
