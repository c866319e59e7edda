package overrun

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// byDefault is a share with the default settings. Its size is in GiB.
func byDefault(claim string, size int64, containers ...string) Hold {
	h := share(claim, size*gi, containers...)
	h.Reserved = size * gi
	h.Kill = true
	return h
}

func changed(h Hold, change func(*Hold)) Hold {
	change(&h)
	return h
}

func (n *node) killedAfter(seconds int, want ...int) {
	n.t.Helper()
	time.Sleep(time.Duration(seconds) * time.Second)
	synctest.Wait()

	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.Equal(n.killed, want) {
		n.t.Fatalf("the processes %v were killed, want %v", n.killed, want)
	}
}

// The GPU has 80Gi. The processes 1 and 3 are in the container a, 2 is in b, 4 is in c, and 5 is on the host.
func TestWhichProcessIsKilled(t *testing.T) {
	type memory = map[int]uint64
	a := byDefault("s", 20, "a")
	b := byDefault("t", 20, "b")
	c := byDefault("u", 20, "c")
	reported := func(h *Hold) { h.Kill = false }
	underMPS := func(h *Hold) { h.MPS = true }
	limited := func(h *Hold) { h.Limited = true }
	elsewhereUnderMPS := changed(byDefault("v", 20, "a"), func(h *Hold) {
		h.UUID = "GPU-2"
		h.MPS = true
	})

	for name, test := range map[string]struct {
		holds  []Hold
		memory memory
		want   []int
	}{
		"it takes a neighbor's memory":         {[]Hold{a, b}, memory{1: 60*gi + 1}, []int{1}},
		"it fits into unreserved memory":       {[]Hold{a, b}, memory{1: 60 * gi, 2: 20 * gi}, nil},
		"it is alone":                          {[]Hold{a}, memory{1: 80 * gi}, nil},
		"the neighbor has not started":         {[]Hold{a, byDefault("t", 20)}, memory{1: 70 * gi}, []int{1}},
		"the larger process of a container":    {[]Hold{a, b}, memory{1: 30 * gi, 3: 35 * gi}, []int{3}},
		"not a larger process within a share":  {[]Hold{a, byDefault("t", 60, "b")}, memory{1: 22 * gi, 2: 50 * gi}, []int{1}},
		"not a process of the host":            {[]Hold{a, b}, memory{1: 22 * gi, 5: 58 * gi}, nil},
		"the larger of two overruns":           {[]Hold{a, b, c}, memory{1: 31 * gi, 2: 32 * gi}, []int{2}},
		"an excess of 1 GiB":                   {[]Hold{a, byDefault("t", 60, "b")}, memory{1: 21 * gi}, nil},
		"an excess above 1 GiB":                {[]Hold{a, byDefault("t", 60, "b")}, memory{1: 21*gi + 1}, []int{1}},
		"it is terminating":                    {[]Hold{terminating(a, 0), b}, memory{1: 70 * gi}, nil},
		"its class or its record says Report":  {[]Hold{changed(a, reported), b}, memory{1: 70 * gi}, nil},
		"one of its two shares says Report":    {[]Hold{a, changed(byDefault("u", 1, "a"), reported), b}, memory{1: 70 * gi}, nil},
		"it is a client of MPS":                {[]Hold{changed(a, underMPS), b}, memory{1: 70 * gi}, nil},
		"it is a client of MPS on another GPU": {[]Hold{a, b, elsewhereUnderMPS}, memory{1: 70 * gi}, nil},
		"it is within its limitPercent":        {[]Hold{changed(a, func(h *Hold) { h.Bytes = 70 * gi }), b}, memory{1: 70 * gi}, nil},
		"a spared overrun fills the GPU":       {[]Hold{changed(a, reported), b, c}, memory{1: 50 * gi, 2: 25 * gi}, nil},
		"a tolerated overrun fills the GPU":    {[]Hold{a, b, c}, memory{1: 21 * gi, 2: 40 * gi}, nil},
		"two pods under one limit of NVML":     {[]Hold{changed(byDefault("s", 40, "a", "b"), limited), c}, memory{1: 39 * gi, 2: 38 * gi}, []int{1}},
		"one pod under NVML's limit":           {[]Hold{changed(a, limited), b, byDefault("u", 40, "c")}, memory{1: 25 * gi}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			onNode(t, test.holds, func(n *node) {
				n.set(func() {
					n.containers = map[int]string{1: "a", 2: "b", 3: "a", 4: "c"}
					n.memory = test.memory
				})
				n.killedAfter(3)
				n.killedAfter(3, test.want...)
				n.killedAfter(60, test.want...)
			})
		})
	}
}

func TestNothingIsKilledOnADoubtfulFigure(t *testing.T) {
	for name, device := range map[string]func() (uint64, uint64, error){
		"the device's memory is unknown":   func() (uint64, uint64, error) { return 0, 0, errors.New("not supported") },
		"a process has more than is used":  func() (uint64, uint64, error) { return 70*gi - 1, 80 * gi, nil },
		"processes have more than is used": func() (uint64, uint64, error) { return 71 * gi, 80 * gi, nil },
		"more is used than the device has": func() (uint64, uint64, error) { return 90 * gi, 80 * gi, nil },
	} {
		t.Run(name, func(t *testing.T) {
			onNode(t, []Hold{byDefault("s", 20, "a"), byDefault("t", 20, "b")}, func(n *node) {
				n.set(func() {
					n.device = device
					n.memory = map[int]uint64{1: 70 * gi, 2: 5 * gi}
				})
				n.after(60, Above)
				n.killedAfter(0)
			})
		})
	}
}

func TestAKillNeedsTwoReadingsInARow(t *testing.T) {
	onNode(t, []Hold{byDefault("s", 20, "a"), byDefault("t", 20, "b")}, func(n *node) {
		// An overrun that harms nobody is no first reading.
		n.use(1, 30*gi)
		n.killedAfter(9)
		n.use(1, 70*gi)
		n.killedAfter(3)

		n.set(func() { n.memoryErr = errors.New("released") })
		n.killedAfter(3)
		n.set(func() { n.memoryErr = nil })
		n.killedAfter(3)
		n.killedAfter(3, 1)
	})
}

func TestTheNextKillWaitsUntilNVMLHasDroppedTheLast(t *testing.T) {
	onNode(t, []Hold{byDefault("s", 20, "a"), byDefault("t", 20, "b"), byDefault("u", 40)}, func(n *node) {
		n.use(1, 40*gi)
		n.use(2, 30*gi)
		n.killedAfter(6, 1)

		// The process has ended, so its container is no longer known, and one reading fails.
		n.set(func() {
			delete(n.containers, 1)
			n.memoryErr = errors.New("busy")
		})
		n.killedAfter(3, 1)
		n.set(func() { n.memoryErr = nil })
		n.killedAfter(60, 1)

		n.set(func() { delete(n.memory, 1) })
		n.killedAfter(3, 1)
		n.killedAfter(3, 1, 2)
	})
}

func TestAShareUnderNVMLsLimitIsReadOnlyOnceItHasTwoContainers(t *testing.T) {
	limited := func(h *Hold) { h.Limited = true }
	onNode(t, []Hold{changed(byDefault("s", 20, "a"), limited)}, func(n *node) {
		n.use(1, 18*gi)
		n.after(60, NoneSeen)
		n.wantCount("calls of NVML", &n.reads, 0)

		// The kubelet does not prepare the claim again for its second pod.
		n.set(func() { n.holds = []Hold{changed(byDefault("s", 20, "a", "b"), limited)} })
		n.use(2, 18*gi)
		n.after(6, Above)
	})
}
