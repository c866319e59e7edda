package selinux

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestWhichLabelsAreShared(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for label, want := range map[string]bool{"local_t:s0": true, "container_file_t:s0": true, "container_file_t:s0:c1,c2": false, "var_lib_t:s0": false} {
		if err := unix.Lsetxattr(file, "security.selinux", []byte("system_u:object_r:"+label+"\x00"), 0); err != nil {
			t.Skipf("this user or machine cannot set the label: %v", err)
		}
		if got := IsShared(file); got != want {
			t.Errorf("%s is shared: %t, want %t", label, got, want)
		}
	}
}
