package prepare

import (
	"sync"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/mig"
)

// Held returns the partitions made on demand, according to the records of their claims.
// The instance is nil while a partition is being made or removed.
func (p *Preparer) Held() (map[inventory.Partition]*mig.Instance, error) {
	records, err := p.store.list()
	if err != nil {
		return nil, err
	}
	held := map[inventory.Partition]*mig.Instance{}
	for _, r := range records {
		for _, d := range r.Devices {
			if !d.onDemand() || held[d.partition()] != nil {
				continue
			}
			held[d.partition()] = nil
			// An undo that has failed may have destroyed the partition first.
			if _, undoing := p.undoing.Load(r.Claim.UID); !undoing && !p.awaitsUndo(r) {
				held[d.partition()] = d.MIG
			}
		}
	}
	return held, nil
}

// releases notes the partitions of claims whose records are removed while a caller
// of NoteReleased waits for them.
type releases struct {
	mu     sync.Mutex
	noting bool
	noted  []inventory.Partition
}

// NoteReleased begins to note the partitions of claims that are unprepared; the function that it
// returns stops that and returns them. A partition that is made and removed between two calls to
// Held is in neither result, although it belonged to a claim. One caller at a time.
func (p *Preparer) NoteReleased() (released func() []inventory.Partition) {
	r := &p.releases
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noting, r.noted = true, nil
	return func() []inventory.Partition {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.noting = false
		return r.noted
	}
}

// note is called before a record is removed.
func (r *releases) note(record *Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.noting {
		return
	}
	for _, d := range record.Devices {
		if d.onDemand() {
			r.noted = append(r.noted, d.partition())
		}
	}
}
