package mps

import (
	"os"
	"path/filepath"
	"testing"

	"apportion.dev/apportion/internal/testing/samples"
)

func TestReleasedUsersLoadWhole(t *testing.T) {
	dir, sample := t.TempDir(), samples.Read(t, "first/mps-users.json")
	must(t, os.WriteFile(filepath.Join(dir, "users.json"), sample, 0o600))
	loaded, err := loadUsers(t.Context(), dir)
	must(t, err)
	samples.Whole(t, sample, usersFile{Format: 1, GPUs: loaded})
}
