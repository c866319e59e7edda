// Package journal keeps the recent changes of a node's owners in a file, so that the exporter can charge
// for the time in which it was down. The kubelet plugin writes the journal, and the exporter keeps a
// bookmark that says how far it has charged. Neither waits for the disk, because a reboot voids both.
package journal

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/protocol/stored"
	"apportion.dev/apportion/pkg/util/uptime"
)

// SocketMode is the mode of the ownership socket, which lets only root connect. Releases without a journal use
// 0o600, and remove the socket when they end. So the socket tells whether the latest plugin kept the journal.
const SocketMode = 0o700

// largestFile is the size at which a new file is begun. It holds at least 10,000 claims.
const largestFile = 16 << 20

// Journal is the journal that lies beside an ownership socket.
type Journal struct {
	Socket string
	Clock  uptime.Clock
}

// entry is a line of the journal.
type entry struct {
	stored.Header
	uptime.Moment
	// Whole is true if Changed are all the owners.
	Whole   bool              `json:"whole,omitempty"`
	Changed []ownership.Owner `json:"changed,omitempty"`
	Removed []ownership.Key   `json:"removed,omitempty"`
}

func (j Journal) file(name string) string { return filepath.Join(filepath.Dir(j.Socket), name) }
func (j Journal) newer() string           { return j.file("journal.jsonl") }
func (j Journal) older() string           { return j.file("journal.old.jsonl") }

// BookmarkFile is the exporter's. Whoever cannot vouch for it removes it.
func (j Journal) BookmarkFile() string { return j.file("bookmark.json") }

// DropBookmark is for when time may have been charged that the bookmark does not show.
func (j Journal) DropBookmark() error { return remove(j.BookmarkFile()) }

// IsKept reports whether the kubelet plugin that runs, or that ran last, keeps the journal.
func (j Journal) IsKept() bool {
	socket, err := os.Lstat(j.Socket)
	return err == nil && socket.Mode().Perm() == SocketMode
}

// Begin must be called before the socket is replaced. After a rollback, the journal and the bookmark are stale.
func (j Journal) Begin() error {
	if j.IsKept() {
		return nil
	}
	return remove(j.BookmarkFile(), j.newer(), j.older())
}

func remove(files ...string) error {
	var errs []error
	for _, file := range files {
		if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Writer adds to a journal. It is for one goroutine.
type Writer struct {
	Journal
	// noted is nil before the first line.
	noted []ownership.Owner
}

// Note adds the owners, if they have changed in what is charged for.
func (w *Writer) Note(owners []ownership.Owner, now time.Time) error {
	owners = forBill(owners)
	if w.noted != nil && ownership.Equal(w.noted, owners) {
		return nil
	}

	if err := w.add(owners, now); err != nil {
		// With a line missing, a claim that has ended would be charged further.
		w.noted = nil
		return fmt.Errorf("write the journal of owners: %w", errors.Join(err, remove(w.newer(), w.older())))
	}
	w.noted = owners
	return nil
}

func (w *Writer) add(owners []ownership.Owner, now time.Time) error {
	switch file, err := os.Stat(w.newer()); {
	case err != nil:
		w.noted = nil
	case file.Size() > largestFile:
		w.noted = nil
		if err := os.Rename(w.newer(), w.older()); err != nil {
			return err
		}
	}

	e := entry{Version: stored.First, Moment: w.Clock.Moment(now), Whole: w.noted == nil}
	e.Changed, e.Removed = ownership.Diff(w.noted, owners)
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}

	file, err := os.OpenFile(w.newer(), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	// The first newline ends a line that a crash has cut short.
	_, err = fmt.Fprintf(file, "\n%s\n", line)
	return errors.Join(err, file.Close())
}

// forBill leaves out what no charge depends on, which includes all that a user could make long.
func forBill(owners []ownership.Owner) []ownership.Owner {
	billed := make([]ownership.Owner, len(owners))
	for i, o := range owners {
		billed[i] = ownership.Owner{Device: o.Device, Claim: o.Claim, Request: o.Request, AdminAccess: o.AdminAccess}
		for _, c := range o.Consumers {
			pod := ownership.Consumer{UID: c.UID, Workload: c.Workload, PriorityClass: c.PriorityClass}
			if c.State == ownership.Gone {
				pod.State = c.State
			}
			billed[i].Consumers = append(billed[i].Consumers, pod)
		}
	}
	return billed
}

// Replay calls visit for each period between two times in which the owners stayed the same. Where the
// journal knows nothing, as before the kubelet plugin's first start in this boot, there are no owners.
func (j Journal) Replay(from, until time.Time, visit func(from, to time.Time, owners []ownership.Owner)) error {
	// The newer file is opened first. If it becomes the older one meanwhile, it is read twice, which does no harm.
	var files []io.Reader
	for _, name := range []string{j.newer(), j.older()} {
		file, err := os.Open(name) //nolint:gosec // The names are constants beside the socket.
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		defer file.Close() //nolint:errcheck // It is only read.
		files = slices.Insert(files, 0, io.Reader(file))
	}

	held := map[ownership.Key]ownership.Owner{}
	advance := func(to time.Time) {
		if to.After(from) {
			owners := slices.Collect(maps.Values(held))
			ownership.Sort(owners)
			visit(from, to, owners)
			from = to
		}
	}

	lines := bufio.NewReader(io.MultiReader(files...))
	for {
		e, err := j.next(lines)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if err != nil || j.Clock.Time(e.Moment).After(until) {
			advance(until)
			return nil
		}
		advance(j.Clock.Time(e.Moment))
		e.applyTo(held)
	}
}

// next reads an entry. One that is damaged, or of another boot, says that no owner is known. A line that
// is still being written counts as the end.
func (j Journal) next(lines *bufio.Reader) (entry, error) {
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			return entry{}, err
		}
		if strings.TrimSpace(line) == "" {
			continue
		}

		var e entry
		if json.Unmarshal([]byte(line), &e) != nil || e.Version != stored.First || e.Boot != j.Clock.Boot {
			return entry{Whole: true}, nil
		}
		return e, nil
	}
}

func (e entry) applyTo(held map[ownership.Key]ownership.Owner) {
	if e.Whole {
		clear(held)
	}
	for _, key := range e.Removed {
		delete(held, key)
	}
	for _, o := range e.Changed {
		held[o.Key()] = o
	}
}
