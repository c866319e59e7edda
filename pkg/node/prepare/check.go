package prepare

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// recordsDir is the directory of claim records, below [Options.Dir].
const recordsDir = "claims"

// CheckRecords returns an error if a Preparer for the directory dir could not read the record of a
// claim, or would lose it because of its format. Damaged records pass: every version of the driver
// sets them aside. It changes nothing, so it may run while another process prepares claims.
func CheckRecords(dir string, specs Specs) error {
	dir = filepath.Join(dir, recordsDir)
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list claim records: %w", err)
	}
	for _, entry := range entries {
		if err := checkRecord(dir, entry, specs); err != nil {
			return fmt.Errorf("claim record %s: %w", filepath.Join(dir, entry.Name()), err)
		}
	}
	return nil
}

func checkRecord(dir string, entry fs.DirEntry, specs Specs) error {
	uid, state, ok := recordName(entry.Name())
	if !ok || entry.IsDir() {
		return nil
	}
	data, err := os.ReadFile(filepath.Join(dir, entry.Name()))
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.EIO):
		return nil // Unprepared or renamed meanwhile, or damaged.
	case err != nil:
		return err
	}
	_, undecodable := decodeRecord(uid, state, data)
	if undecodable == nil || !json.Valid(data) {
		return nil
	}
	copied, err := specs.Note(uid)
	if decodeCopy(uid, state, copied) != nil {
		return nil
	}
	return errors.Join(fmt.Errorf("%w, and its CDI spec has no copy to restore it from", undecodable), err)
}
