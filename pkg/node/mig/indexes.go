package mig

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// indexes remembers which GPU instance had the MIG device at each index of one GPU. NVML visits all
// partitions for each index that is asked for, so a new device is searched where it most likely is. Each
// answer is checked, so what is out of date only costs calls.
type indexes struct {
	// mutex is for a call that hangs, and that later ones have passed.
	mutex  sync.Mutex
	owners map[int]indexOwner
}

type indexOwner struct {
	instance  int
	destroyed bool
}

// order returns the indexes below a limit, the likeliest for an instance first. NVML gives a device the
// index that it had before, or else the lowest free one.
func (x *indexes) order(limit, instance int) []int {
	x.mutex.Lock()
	defer x.mutex.Unlock()
	rank := func(index int) int {
		switch owner, known := x.owners[index]; {
		case known && owner.instance == instance:
			return 0
		case !known || owner.destroyed:
			return 1
		}
		return 2
	}

	all := make([]int, limit)
	for i := range all {
		all[i] = i
	}
	slices.SortStableFunc(all, func(a, b int) int { return cmp.Compare(rank(a), rank(b)) })
	return all
}

func (x *indexes) found(index, instance int) {
	x.mutex.Lock()
	defer x.mutex.Unlock()
	maps.DeleteFunc(x.owners, func(_ int, owner indexOwner) bool { return owner.instance == instance })
	x.owners[index] = indexOwner{instance: instance}
}

func (x *indexes) destroyed(instance int) {
	x.mutex.Lock()
	defer x.mutex.Unlock()
	for index, owner := range x.owners {
		if owner.instance == instance {
			x.owners[index] = indexOwner{instance: instance, destroyed: true}
		}
	}
}
