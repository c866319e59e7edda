package main

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestGrowthMissed(t *testing.T) {
	sizes := []int{500, 5000, 50_000}
	if got := growthMissed("r", sizes, []usage{{time.Second / 5, 80}, {4 * time.Second, 200}, {80 * time.Second, 2047}}); got != nil {
		t.Errorf("targets that are just met: %q", got)
	}
	want := []string{"r: 5000 pods cost 24.0 times as much as 500, and not at most 20", "r: 50000 pods take 120 s and 900 MiB"}
	if diff := cmp.Diff(want, growthMissed("r", sizes, []usage{{time.Second / 4, 80}, {6 * time.Second, 200}, {2 * time.Minute, 900}})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
