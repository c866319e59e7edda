package release

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"apportion.dev/apportion/pkg/protocol/stored"
	"apportion.dev/apportion/pkg/testing/samples"
)

func TestAReleasedRequestLoadsWhole(t *testing.T) {
	for _, name := range []string{"first/release-request.json", "983f799/renewed-release-request.json"} {
		t.Run(name, func(t *testing.T) { loadWhole(t, name) })
	}
}

func loadWhole(t *testing.T, name string) {
	// A request counts only in the boot in which it was made.
	sample := bytes.ReplaceAll(samples.Read(t, name), []byte("boot-1"), []byte(boot()))
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "request.json"), sample, 0o600); err != nil {
		t.Fatal(err)
	}
	request, err := Folder(dir).Last()
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, struct {
		stored.Header
		*Request
	}{stored.Header{Version: requestVersion}, request})
}
