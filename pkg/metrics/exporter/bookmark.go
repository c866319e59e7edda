package exporter

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/metrics/gpumetrics"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/ownership/journal"
	"apportion.dev/apportion/pkg/protocol/stored"
	"apportion.dev/apportion/pkg/util/atomicfile"
	"apportion.dev/apportion/pkg/util/uptime"
)

// longestOutage is how much time is charged afterwards. All of it counts for the moment of the start.
const longestOutage = 24 * time.Hour

// bookmark says which GPU time a scraper may have seen: all before the moment, except what is owed. The next
// process charges the rest. Its counters still begin at 0, because one that went on from a value below
// the last scraped one would look like a reset, and be counted twice.
type bookmark struct {
	stored.Header
	uptime.Moment
	Owed []owed `json:"owed,omitempty"`
	// Pod is the exporter's, and ScrapeInterval the time between its last two scrapes.
	Pod            string        `json:"pod"`
	ScrapeInterval time.Duration `json:"scrapeInterval,omitempty"`
}

// owed is the time of a total that is still served as 0.
type owed struct {
	Model         string             `json:"model"`
	Namespace     string             `json:"namespace"`
	PriorityClass string             `json:"priorityClass,omitempty"`
	OfWorkload    bool               `json:"ofWorkload,omitempty"`
	Workload      ownership.Workload `json:"workload,omitzero"`
	Seconds       float64            `json:"seconds"`
}

// bookmark is that of the last sample, and nil until the time before this process has been charged.
func (e *Exporter) bookmark() *bookmark {
	if !e.caughtUp {
		return nil
	}

	b := &bookmark{Version: stored.First, Moment: e.o.Journal.Clock.Moment(e.charger.now), Pod: e.o.Pod}
	for k, t := range e.charger.totals {
		if k.namespace != "" && t.seconds > 0 && e.charger.servesZero(t.firstTimed) {
			b.Owed = append(b.Owed, owed{k.model, k.namespace, k.priorityClass, k.ofWorkload, k.workload, t.seconds})
		}
	}
	return b
}

// bookmarkFile keeps the newest bookmark that was scraped.
type bookmarkFile struct {
	mu      sync.Mutex
	saved   *bookmark
	scraped time.Time
	failing bool
}

// noteScrape must return before a scraper gets the values. The bookmark never moves back, however scrapes overlap.
func (f *bookmarkFile) noteScrape(j *journal.Journal, served *bookmark, now time.Time) {
	if served == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()

	b := *served
	if !f.scraped.IsZero() {
		b.ScrapeInterval = min(now.Sub(f.scraped), beginsAtZero)
	}
	f.scraped = now
	if f.saved == nil || f.saved.Uptime < b.Uptime {
		if f.save(j, &b) {
			f.saved = &b
		}
	}
}

func (f *bookmarkFile) save(j *journal.Journal, b *bookmark) (ok bool) {
	data, err := json.Marshal(b)
	if err == nil {
		err = atomicfile.WriteVolatile(j.BookmarkFile(), data, 0o600)
	}
	if err != nil {
		// With an older bookmark, the next process would charge this time again.
		if err = errors.Join(err, j.DropBookmark()); !f.failing {
			klog.Background().Error(err, "The bookmark cannot be saved, so a restart of the exporter will lose GPU time")
		}
		f.failing = true
		return false
	}
	f.failing = false
	return true
}

// catchUp charges the GPU time that no scraper got from earlier processes. It follows the first sample that
// has a GPU, from which on this process charges.
func (e *Exporter) catchUp() error {
	j, c := e.o.Journal, e.charger
	e.caughtUp = true

	last := e.bookmark()
	last.Owed = nil
	data, err := os.ReadFile(j.BookmarkFile())
	if err == nil && j.IsKept() {
		err = stored.Unmarshal(data, stored.First, last)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	// A bookmark that cannot be replaced would be used again by each restart. No scrape saves one yet.
	if err != nil || !e.scraped.save(j, last) {
		return err
	}

	// A crash of the node may have left a bookmark whose debts were paid afterwards.
	if last.Boot == j.Clock.Boot {
		for _, o := range last.Owed {
			c.total(totalKey{o.Model, o.Namespace, o.PriorityClass, o.OfWorkload, o.Workload}).addTime(o.Seconds)
		}
	}

	since := j.Clock.Time(last.Moment)
	if last.Pod != e.o.Pod {
		// The old pod's series have ended, and Prometheus extends those by half an interval.
		since = since.Add(max(last.ScrapeInterval, 0) / 2)
	}
	return c.chargePast(j, latest(since, c.now.Add(-longestOutage)))
}

// chargePast charges the journal's owners by the same rules as present ones. Only the totals get that time,
// because Prometheus would miss it in counters that do not begin at 0.
func (c *charger) chargePast(j *journal.Journal, since time.Time) error {
	past := newCharger(&Options{})
	var owners []ownership.Owner
	err := j.Replay(since, c.now, func(from, to time.Time, then []ownership.Owner) {
		owners = keepConsumers(owners, then)
		past.now = to
		past.setOwners(owners, from, from)
		for _, uuid := range slices.Sorted(maps.Keys(past.gpus)) {
			r := reading{gpu: gpumetrics.GPUIdentity{UUID: uuid}}
			if g := c.gpus[uuid]; g != nil && g.rest != nil {
				r.gpu = g.rest.gpu
			}
			past.gpus[uuid].timed = from
			past.charge(&r)
		}
	})

	for key, t := range past.totals {
		if key.namespace != "" && t.seconds > 0 {
			c.total(key).addTime(t.seconds)
		}
	}
	return err
}
