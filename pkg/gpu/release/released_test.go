package release

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"apportion.dev/apportion/internal/testing/samples"
)

func TestAReleasedRequestLoadsWhole(t *testing.T) {
	// A request counts only in the boot in which it was made.
	sample := bytes.ReplaceAll(samples.Read(t, "first/release-request.json"), []byte("boot-1"), []byte(boot()))
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "request.json"), sample, 0o600); err != nil {
		t.Fatal(err)
	}
	request, err := Folder(dir).Last()
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, request)
}
