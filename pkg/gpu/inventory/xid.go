//go:build linux && cgo

package inventory

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// xidLog counts the XIDs that were reported, by the GPU's UUID. Events come in while the
// hardware is read, so it has a lock of its own.
type xidLog struct {
	// quiet is how long an XID must be absent before it counts as news again.
	quiet time.Duration

	mu    sync.Mutex
	heard map[string][]XID
}

// add counts an XID, and says whether it is news: a GPU may report the same one thousands
// of times a second.
func (l *xidLog) add(uuid string, code int, instance *int) (news bool) {
	now := time.Now()
	xid := XID{Code: code, GPUInstance: instance, Count: 1, First: now, Last: now}
	l.mu.Lock()
	defer l.mu.Unlock()
	xids := l.heard[uuid]
	i, known := slices.BinarySearchFunc(xids, xid, compareXIDs)
	if !known {
		l.heard[uuid] = slices.Insert(xids, i, xid)
		return true
	}
	news = xids[i].OfOldDriver || now.Sub(xids[i].Last) >= l.quiet
	xids[i].Count++
	xids[i].Last = now
	xids[i].OfOldDriver = false
	return news
}

// changeDriver marks the XIDs that were last reported before NVML was opened with another driver.
func (l *xidLog) changeDriver(opened time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, xids := range l.heard {
		for i := range xids {
			xids[i].OfOldDriver = xids[i].Last.Before(opened)
		}
	}
}

// compareXIDs orders by code and instance. The whole GPU comes first.
func compareXIDs(a, b XID) int {
	instance := func(x XID) int {
		if x.GPUInstance == nil {
			return -1
		}
		return *x.GPUInstance
	}
	return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(instance(a), instance(b)))
}

// fill puts the XIDs into the GPUs.
func (l *xidLog) fill(gpus []GPU) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range gpus {
		gpus[i].XIDs = slices.Clone(l.heard[gpus[i].UUID])
	}
}
