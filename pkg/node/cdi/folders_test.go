package cdi

import (
	"testing"
	"time"
)

// With HZ=100 the kernel's clock for files moves every 10 ms, so two changes that close can have the same time.
func TestAFolderThatChangedAroundTheSearchIsReadAgain(t *testing.T) {
	folder := t.TempDir()
	stamp, err := stampOf(folder)
	if err != nil {
		t.Fatal(err)
	}

	for after, trusted := range map[time.Duration]bool{-time.Second: false, 10 * time.Millisecond: false, time.Second: true} {
		watched := folders{}
		if err := watched.add(folder, time.Unix(stamp.changed.Unix()).Add(after)); err != nil || watched.unchanged() != trusted {
			t.Errorf("a search %s after the change: want trusted to be %t; error: %v", after, trusted, err)
		}
	}
}
