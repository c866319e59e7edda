package prepare

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestOtherFilesAmongTheRecordsAreLeftAlone(t *testing.T) {
	dir := t.TempDir()
	must(t, CheckRecords(dir, nil))

	n := newNode(t, dir)
	n.mustPrepare(t, claim("c-1", result("gpu-a")))
	n.mustPrepare(t, claim("c", result("gpu-b")))
	must(t, n.Specs.Remove("c"))
	must(t, os.Mkdir(filepath.Join(dir, "claims/a.json"), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "claims/backup"), []byte("{}"), 0o600))

	records, err := n.Prepared()
	must(t, errors.Join(err, CheckRecords(dir, n.Specs)))
	if len(records) != 2 || records[0].Claim.UID != "c" || len(n.damaged) > 0 {
		t.Errorf("got the records %+v, and %q are damaged", records, n.damaged)
	}
}

func TestErrorsOfTheFileSystemAreReported(t *testing.T) {
	n := newNode(t, t.TempDir())
	must(t, os.MkdirAll(filepath.Join(n.store.path("1", Prepared), "child"), 0o700))
	must(t, os.WriteFile(n.store.path("1", Preparing), nil, 0o600))
	must(t, os.WriteFile(filepath.Join(n.store.dir, damagedDir), nil, 0o600))
	must(t, os.Mkdir(n.gpus.path("GPU-a"), 0o700))

	wantError(t, n.store.remove("1"), "not empty")
	wantError(t, n.Unprepare(t.Context(), "1"), "is a directory")
	wantError(t, n.sweepSpecs(t.Context()), "set aside")
	wantError(t, CheckRecords(os.DevNull, n.Specs), "list claim records")

	_, err := n.Prepare(t.Context(), claim("2", result("gpu-a")))
	wantError(t, err, "lock GPU GPU-a")
	if users(&n.gpus.here, "GPU-a") != 0 {
		t.Error("the GPU stays locked")
	}
}

func TestARecordThatAnotherProcessChangedIsReadAgain(t *testing.T) {
	for name, test := range map[string]struct {
		boot, suffix string
		later        time.Duration
	}{
		"another size": {boot: "boot-22"},
		"another time": {boot: "boot-2", later: time.Second},
		"another file": {boot: "boot-2", suffix: ".new"},
	} {
		n := newNode(t, t.TempDir())
		n.mustPrepare(t, claim("1", result("gpu-a")))
		path := n.store.path("1", Prepared)
		info, err := os.Stat(path)
		must(t, err)
		data, err := os.ReadFile(path)
		must(t, err)

		must(t, os.WriteFile(path+test.suffix, bytes.Replace(data, []byte("boot-1"), []byte(test.boot), 1), 0o600))
		must(t, os.Rename(path+test.suffix, path))
		must(t, os.Chtimes(path, time.Time{}, info.ModTime().Add(test.later)))
		if r, err := n.Record("1"); err != nil || r.BootID != test.boot {
			t.Errorf("%s: got %+v, %v", name, r, err)
		}
	}
}

func TestOnlyACompleteCopyOfTheSameClaimReplacesARecord(t *testing.T) {
	for text, valid := range map[string]bool{
		`{"version": 2, "claim": {"uid": "1"}, "devices": [{}]}`: true,
		`{"claim": {"uid": "2"}, "devices": [{}]}`:               false,
		`{"claim": {"uid": "1"}}`:                                false,
		`{"claim": {"uid": "1"}, "devices": [{"gpu": 7}]}`:       false,
	} {
		if r := decodeCopy("1", Prepared, text); (r != nil) != valid || valid && (r.Version != 1 || r.State != Prepared) {
			t.Errorf("%s: got %+v", text, r)
		}
	}
}
