package overrun

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"apportion.dev/apportion/pkg/ownership"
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
	leaving := func(h *Hold) { h.Leaving = true }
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
		"the neighbor is leaving":              {[]Hold{a, changed(b, leaving)}, memory{1: 70 * gi, 2: 5 * gi}, nil},
		"it takes only a leaving pod's memory": {[]Hold{a, changed(b, leaving), c}, memory{1: 60 * gi}, nil},
		"it also takes a staying pod's memory": {[]Hold{a, changed(b, leaving), c}, memory{1: 60*gi + 1}, []int{1}},
		"two containers fit in their share":    {[]Hold{byDefault("s", 60, "a", "b"), c}, memory{1: 50 * gi, 2: 10 * gi}, nil},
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

func TestOneContainersOverrunDoesNotConfirmThatOfAnother(t *testing.T) {
	onNode(t, []Hold{byDefault("s", 20, "a"), byDefault("t", 20, "b")}, func(n *node) {
		n.use(1, 70*gi)
		n.killedAfter(3)

		n.use(1, 5*gi)
		n.use(2, 70*gi)
		n.killedAfter(3)
		n.killedAfter(3, 2)
	})
}

// afterAKill runs a test in which process 1 has just been killed, and process 2 is the next offender.
func afterAKill(t *testing.T, test func(*node)) {
	onNode(t, []Hold{byDefault("s", 20, "a"), byDefault("t", 20, "b"), byDefault("u", 40)}, func(n *node) {
		n.use(1, 40*gi)
		n.use(2, 30*gi)
		n.killedAfter(6, 1)
		test(n)
	})
}

func TestTheNextKillWaitsUntilTheLastProcessHasEnded(t *testing.T) {
	afterAKill(t, func(n *node) {
		n.set(func() { n.memoryErr = errors.New("busy") })
		n.killedAfter(3, 1)
		n.set(func() { n.memoryErr = nil })
		n.killedAfter(15, 1)

		n.set(func() { delete(n.memory, 1) })
		n.killedAfter(3, 1)
		n.killedAfter(3, 1, 2)
	})
}

func TestAKilledProcessWhoseMemoryStaysDoesNotProtectLaterOffenders(t *testing.T) {
	t.Run("it is in no container", func(t *testing.T) {
		afterAKill(t, func(n *node) {
			n.set(func() { delete(n.containers, 1) })
			n.killedAfter(3, 1)
			n.killedAfter(3, 1, 2)
		})
	})
	t.Run("its parent does not reap it", func(t *testing.T) {
		afterAKill(t, func(n *node) {
			n.killedAfter(30, 1)
			n.killedAfter(3, 1, 2)
			n.killedAfter(600, 1, 2)
		})
	})
}

func TestTheMemoryOfAnEndedProcessIsOnlyReported(t *testing.T) {
	onNode(t, []Hold{evicting(byDefault("s", 20, "a")), byDefault("t", 20, "b")}, func(n *node) {
		n.use(1, 70*gi)
		n.after(3, NoneSeen)

		// Process 1 ends, and the container starts a program that fits.
		n.set(func() { n.containers = map[int]string{3: "a"} })
		n.use(3, 5*gi)
		n.after(600, Above)
		n.killedAfter(0)

		// An unrelated process of the container gets the ID.
		n.set(func() { n.containers[1] = "a" })
		n.after(60, NoneSeen)
		n.killedAfter(0)
	})
}

func TestAStandingOverrunEndsBeforeANewNeighborStarts(t *testing.T) {
	server := byDefault("s", 19, "a")
	for name, test := range map[string]struct {
		before, now uint64
		want        []int
	}{
		"it takes the neighbor's memory":  {72 * gi, 72 * gi, []int{1}},
		"it leaves room for the neighbor": {61 * gi, 61 * gi, nil},
		"it has just freed its memory":    {72 * gi, 19 * gi, nil},
		"it has just begun":               {19 * gi, 72 * gi, nil},
		"it has just grown":               {30 * gi, 72 * gi, nil},
	} {
		t.Run(name, func(t *testing.T) {
			onNode(t, []Hold{server}, func(n *node) {
				n.use(1, test.before)
				n.killedAfter(60)

				n.use(1, test.now)
				n.set(func() { n.holds = []Hold{server, byDefault("t", 19)} })
				n.wakeOften()
				n.killedAfter(0, test.want...)
			})
		})
	}
}

// wakeOften stands for many claims that are prepared at one moment.
func (n *node) wakeOften() {
	for range 5 {
		n.watchdog.Wake()
		synctest.Wait()
	}
}

func TestNewClaimsNeitherHastenNorDelayTheConfirmation(t *testing.T) {
	onNode(t, []Hold{byDefault("s", 20, "a"), byDefault("t", 20, "b")}, func(n *node) {
		n.use(1, 70*gi)
		n.after(3, NoneSeen)
		n.wakeOften()
		n.after(1, NoneSeen)
		n.killedAfter(0)

		n.after(1, Above)
		n.killedAfter(0, 1)
	})
}

func TestANewClaimAddsNoReadingWithoutAnOverrun(t *testing.T) {
	onNode(t, []Hold{byDefault("s", 20, "a")}, func(n *node) {
		n.wakeOften()
		n.wantCount("calls of NVML", &n.reads, 1)
	})
}

// Processes grow, shrink and end while claims are prepared. Each kill is compared with a plain sum.
func TestNoProcessIsKilledWhileTheContainersOfItsShareFit(t *testing.T) {
	holds := []Hold{byDefault("s", 20, "a", "b"), byDefault("t", 20, "c"), byDefault("u", 40)}
	containers := map[int]string{1: "a", 2: "a", 3: "b", 4: "c", 5: "c"}
	inShareWith := map[int][]int{1: {1, 2, 3}, 2: {1, 2, 3}, 3: {1, 2, 3}, 4: {4, 5}, 5: {4, 5}}
	random := rand.New(rand.NewPCG(1, 2))

	onNode(t, holds, func(n *node) {
		n.set(func() { n.containers = containers })
		kills := 0
		for range 3000 {
			n.use(1+random.IntN(len(containers)), random.Uint64N(16*gi))
			if random.IntN(3) == 0 {
				n.watchdog.Wake()
			}
			time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
			synctest.Wait()

			var killed []int
			n.set(func() { killed = n.killed[kills:] })
			for _, victim := range killed {
				var sum uint64
				for _, pid := range inShareWith[victim] {
					sum += n.memory[pid]
				}
				if sum <= 20*gi {
					t.Errorf("process %d was killed while the processes used %v", victim, n.memory)
				}

				kills++
				n.set(func() { delete(n.memory, victim) })
				time.Sleep(interval) // NVML drops the ID before it is used again.
				synctest.Wait()
			}
		}

		if kills < 100 {
			t.Errorf("only %d processes were killed, which is too few for this test", kills)
		}
	})
}

func TestAShareIsLeavingOnceNoPodStays(t *testing.T) {
	type states = []ownership.PodState
	for name, test := range map[string]struct {
		pods states
		want bool
	}{
		"its pod has not started":      {states{ownership.Waiting}, false},
		"its pod runs":                 {states{ownership.Running}, false},
		"its pod is being deleted":     {states{ownership.Terminating}, true},
		"its pod has ended":            {states{ownership.Gone}, true},
		"its pod was deleted by force": {nil, true},
		"a second pod will use it":     {states{ownership.Terminating, ownership.Waiting}, false},
	} {
		var owner ownership.Owner
		for _, state := range test.pods {
			owner.Consumers = append(owner.Consumers, ownership.Consumer{State: state})
		}
		if got := IsLeaving(&owner); got != test.want {
			t.Errorf("%s: leaving is %v, want %v", name, got, test.want)
		}
	}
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
