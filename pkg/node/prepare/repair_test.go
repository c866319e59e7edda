package prepare

import (
	"errors"
	"os"
	"testing"
)

func TestASpecStaysWhileItsRecordCannotBeRead(t *testing.T) {
	n := newNode(t, t.TempDir())
	n.mustPrepare(t, claim("1", result("gpu-a")))

	// A link to itself cannot be read, even by root.
	path := n.store.path("1", Prepared)
	if err := errors.Join(os.Remove(path), os.Symlink(path, path), n.sweepSpecs(t.Context())); err != nil {
		t.Fatal(err)
	}
	if len(n.specs.of("1")) == 0 {
		t.Error("the spec of a prepared claim was removed")
	}
}
