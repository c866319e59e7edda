// Package samples gives tests a frozen sample of everything that a release stores. A sample is
// never changed: a release with new formats gets a directory beside "first", with what its own
// programs wrote.
package samples

import (
	"embed"
	"encoding/json"
	"io/fs"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
)

//go:embed first 5202e85 853ff05 606a82f 92dca42 e74c5e7 9fb8d10 27d9588 2a0c06d d702ba0 983f799 dd9c006 af671882 c57d7602 7d9ce34c fe353940
var files embed.FS

// Read returns a sample, such as "first/fence.json".
func Read(t testing.TB, name string) []byte {
	t.Helper()
	data, err := files.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// Copy writes the files of a sample directory, such as "92dca42/library-data", into dir.
func Copy(t testing.TB, name, dir string) {
	t.Helper()
	sample, err := fs.Sub(files, name)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(dir, sample); err != nil {
		t.Fatal(err)
	}
}

// Whole fails unless loaded, written as JSON, has every field of the sample with the same value.
// It may have more fields.
func Whole(t testing.TB, sample []byte, loaded any) {
	t.Helper()
	written, err := json.Marshal(loaded)
	if err != nil {
		t.Fatal(err)
	}
	var want, got any
	if err := json.Unmarshal(sample, &want); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(written, &got); err != nil {
		t.Fatal(err)
	}
	dropAdded(want, got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("what an earlier release stored is not loaded whole (-stored +loaded):\n%s", diff)
	}
}

// dropAdded deletes the fields of now that old lacks.
func dropAdded(old, now any) {
	switch now := now.(type) {
	case map[string]any:
		fields, _ := old.(map[string]any)
		for key, value := range now {
			if _, had := fields[key]; !had {
				delete(now, key)
			}
			dropAdded(fields[key], value)
		}
	case []any:
		items, _ := old.([]any)
		for i := range min(len(items), len(now)) {
			dropAdded(items[i], now[i])
		}
	}
}
