package prepare

import (
	"path/filepath"
	"slices"
	"testing"
)

func TestTheCheckRefusesOnlyARecordThatItsFormatWouldLose(t *testing.T) {
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			n := newMIGNode(t, dir)
			n.mustPrepare(t, claim("1", result("gpu-a-mig-3g-20gb-0")))
			damage(t, filepath.Join(dir, "claims", "1.json"))
			before := recordFiles(t, dir)
			if err := CheckRecords(dir, n.Specs); err != nil {
				t.Errorf("with a copy: %v", err)
			}
			if err := n.Specs.Remove("1"); err != nil {
				t.Fatal(err)
			}
			err := CheckRecords(dir, n.Specs)
			if name == "written by a newer driver, before a rollback" {
				wantError(t, err, "1.json", "format version 2", "no copy")
			} else if err != nil {
				t.Errorf("without a copy: %v", err)
			}
			if after := recordFiles(t, dir); !slices.Equal(before, after) || len(n.restored) > 0 {
				t.Errorf("the check changed the records from %q to %q, and restored %q", before, after, n.restored)
			}
		})
	}
}
