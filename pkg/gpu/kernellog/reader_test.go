//go:build linux

package kernellog

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newLog returns a reader of a file, and a function that appends lines to that.
func newLog(t *testing.T) (*Reader, func(lines ...string)) {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "kmsg"))
	must(t, err)
	r := &Reader{Path: file.Name}
	t.Cleanup(func() {
		must(t, r.Close())
		must(t, file.Close())
	})

	return r, func(lines ...string) {
		_, err := file.WriteString(strings.Join(lines, "\n") + "\n")
		must(t, err)
	}
}

// The forms of the lines are those of kernel_rc.c and nv.c in NVIDIA's open kernel modules.
func TestTheLinesThatCount(t *testing.T) {
	const (
		xid  = "NVRM: Xid (PCI:0000:18:00): 140, pid=7, name=train, an error"
		load = "NVRM: loading NVIDIA UNIX Open Kernel Module for x86_64  580.95.05"
	)
	found := func(line uint64) []XID { return []XID{{line, "0000:18:00", 140, WholeGPU}} }

	for name, test := range map[string]struct {
		lines []string
		want  Log
	}{
		"an error":          {[]string{"6,0,1,-;Linux", "4,1,2,-;" + xid, "6,2,3,-;eth0: up"}, Log{XIDs: found(1), Next: 2}},
		"more header":       {[]string{"4,0,2,-,caller=T7;" + xid, " SUBSYSTEM=pci,1;" + xid}, Log{XIDs: found(0), Next: 1}},
		"an error recurs":   {[]string{"4,0,1,-;" + xid, "4,1,2,-;" + xid}, Log{XIDs: found(1), Next: 2}},
		"a program's line":  {[]string{"12,0,1,-;" + xid}, Log{}},
		"a quoted error":    {[]string{"4,0,1,-;audit: " + xid}, Log{}},
		"a reload":          {[]string{"4,0,1,-;" + xid, "4,1,2,-;" + load}, Log{Next: 1}},
		"a program's load":  {[]string{"4,0,1,-;" + xid, "12,1,2,-;" + load}, Log{XIDs: found(0), Next: 1}},
		"a process's name":  {[]string{"4,0,1,-;" + xid, "6,1,2,-;NVRM: loading N[31]: segfault at 0"}, Log{XIDs: found(0), Next: 1}},
		"a lost beginning":  {[]string{"4,7,1,-;" + xid}, Log{XIDs: found(7), Next: 8, CompleteFrom: 7}},
		"a gap":             {[]string{"6,0,1,-;Linux", "6,5,2,-;eth0: up"}, Log{CompleteFrom: 5}},
		"a gap before load": {[]string{"6,7,1,-;eth0: up", "4,8,2,-;" + load}, Log{}},
		"a partition": {
			[]string{"4,0,1,-;NVRM: Xid (PCI:10001:3b:00 GPU-I:09 GPU-CI:00): 95, an error"},
			Log{XIDs: []XID{{0, "10001:3b:00", 95, 9}}, Next: 1},
		},
	} {
		r, write := newLog(t)
		write(test.lines...)
		got, _ := r.Read()
		test.want.Readable = true
		if diff := cmp.Diff(test.want, got, cmp.FilterValues(func(a, b []XID) bool { return len(a)+len(b) == 0 }, cmp.Ignore())); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestOnlyAnErrorsFirstLineIsNews(t *testing.T) {
	r, write := newLog(t)
	for i, test := range []struct {
		code int
		want bool
	}{{31, true}, {31, false}, {140, true}} {
		write(fmt.Sprintf("4,%d,1,-;NVRM: Xid (PCI:0000:18:00): %d, an error", i, test.code))
		if _, got := r.Read(); got != test.want {
			t.Errorf("line %d is news: %t", i, got)
		}
	}
}

func TestOtherLinesMoveThePositionRarely(t *testing.T) {
	r, write := newLog(t)
	for i := range 5050 {
		write(fmt.Sprintf("6,%d,1,-;eth0: up", i))
	}
	if got, _ := r.Read(); got.Next != 5000 || got.CompleteFrom != 0 {
		t.Errorf("got %+v", got)
	}
}

func TestAMissingLogIsTriedAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kmsg")
	r := &Reader{Path: func() string { return path }}
	if got, _ := r.Read(); got.Readable || !strings.Contains(got.Problem, path) {
		t.Errorf("got %+v", got)
	}

	must(t, os.WriteFile(path, nil, 0o600))
	if got, _ := r.Read(); !got.Readable || got.Problem != "" {
		t.Errorf("got %+v", got)
	}
	must(t, r.Close())
}
