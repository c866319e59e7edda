package overrun

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// node is what a running watchdog reads. Its time is that of synctest.
type node struct {
	t        *testing.T
	watchdog *Watchdog

	mu         sync.Mutex
	holds      []Hold
	memory     map[int]uint64
	containers map[int]string
	// holdsErr and memoryErr are what the calls fail with. NVML hangs until hang is closed.
	holdsErr, memoryErr error
	hang                chan struct{}
	noProc              bool
	// looks and reads count the calls of Holds and Memory, and changes those of any status.
	looks, reads, changes int
	// device returns the device's own figures. By default, they are those of a GPU of 80Gi.
	device func() (used, usable uint64, _ error)
	// killed are the processes that the watchdog wanted killed, in order.
	killed []int
}

// onNode runs a test in which process 1 is in the container a, and process 2 in b.
func onNode(t *testing.T, holds []Hold, test func(*node)) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{t: t, holds: holds, memory: map[int]uint64{}, containers: map[int]string{1: "a", 2: "b"}}
		n.watchdog = New(Options{
			Holds: func() (holds []Hold, err error) {
				n.set(func() { n.looks++; holds, err = n.holds, n.holdsErr })
				return holds, err
			},
			Memory: func(string) (memory map[int]uint64, err error) {
				var hang chan struct{}
				n.set(func() { n.reads++; memory, err, hang = maps.Clone(n.memory), n.memoryErr, n.hang })
				if hang != nil {
					<-hang
				}
				return memory, err
			},
			DeviceMemory: func(string) (used, usable uint64, _ error) {
				n.mu.Lock()
				defer n.mu.Unlock()
				if n.device != nil {
					return n.device()
				}
				for _, bytes := range n.memory {
					used += bytes
				}
				return used, 80 * gi, nil
			},
			ContainerOf: func(pid int) (id string, ok bool) {
				n.set(func() { id, ok = n.containers[pid], !n.noProc })
				return id, ok
			},
			Stepped: func(_ context.Context, before, now View) {
				for _, k := range now.Kills {
					n.set(func() { n.killed = append(n.killed, k.PID) })
				}
				for key, s := range now.Shares {
					if s.Status != before.Shares[key].Status {
						n.set(func() { n.changes++ })
					}
				}
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go n.watchdog.Run(ctx)
		time.Sleep(time.Second) // Changes come between two readings.
		test(n)
	})
}

func (n *node) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

func (n *node) use(pid int, bytes uint64) { n.set(func() { n.memory[pid] = bytes }) }

// after lets seconds pass, and compares the state of the claim s and the pods to evict.
func (n *node) after(seconds int, state State, evicted ...string) Status {
	n.t.Helper()
	time.Sleep(time.Duration(seconds) * time.Second)
	synctest.Wait()
	view := n.watchdog.View()
	var pods []string
	for _, e := range view.Evictions {
		pods = append(pods, e.Pod.Name)
	}
	got := view.Shares[share("s", 0).Key()].Status
	if got.State != state || !slices.Equal(pods, evicted) {
		n.t.Fatalf("the status is %+v and %q are evicted, want the state %d and %q", got, pods, state, evicted)
	}
	return got
}

func (n *node) wantCount(what string, count *int, want int) {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if *count != want {
		n.t.Errorf("%d %s, want %d", *count, what, want)
	}
}

func evicting(h Hold) Hold { h.Evict = true; return h }

func terminating(h Hold, container int) Hold {
	h.Containers = slices.Clone(h.Containers)
	h.Containers[container].Terminating = true
	return h
}

func TestAnOverrunIsReportedAndClears(t *testing.T) {
	onNode(t, []Hold{share("s", gi, "a"), evicting(share("t", gi, "b"))}, func(n *node) {
		n.set(func() { n.containers[3] = "a"; n.memory = map[int]uint64{1: gi, 2: gi} })
		n.after(60, NoneSeen)
		n.use(3, gi)
		n.after(3, NoneSeen)
		if s := n.after(3, Above); s.Message != "container main of pod a uses 2048Mi, but the share has 1024Mi" {
			t.Errorf("the message is %q", s.Message)
		}
		n.use(3, 0)
		n.after(27, Above)
		n.after(3, NoneSeen)
		n.wantCount("changes of status", &n.changes, 2)
	})
}

func TestOneReadingAboveIsNoOverrun(t *testing.T) {
	onNode(t, []Hold{evicting(share("s", gi, "a"))}, func(n *node) {
		n.use(1, 2*gi)
		n.after(3, NoneSeen)
		n.use(1, gi)
		n.after(60, NoneSeen)
		n.wantCount("changes of status", &n.changes, 0)
	})
}

func TestUseThatGoesUpAndDownIsReportedOnce(t *testing.T) {
	onNode(t, []Hold{evicting(share("s", gi, "a"))}, func(n *node) {
		for i := range uint64(50) {
			n.use(1, 2*gi+i<<20)
			n.after(6, Above, "a")
			n.use(1, gi)
			n.after(3, Above)
		}
		n.wantCount("changes of status", &n.changes, 1)
	})
}

func TestAMissingMeasurementIsNoOverrun(t *testing.T) {
	for why, fault := range map[string]func(*node){
		"released":        func(n *node) { n.memoryErr = errors.New("released") },
		"no pods":         func(n *node) { n.holdsErr = errors.New("no pods") },
		"needs hostPID":   func(n *node) { n.noProc = true },
		"does not answer": func(n *node) { n.hang = make(chan struct{}) },
	} {
		t.Run(why, func(t *testing.T) {
			onNode(t, []Hold{evicting(share("s", gi, "a"))}, func(n *node) {
				n.use(1, 2*gi)
				n.after(6, Above, "a")
				n.set(func() { fault(n) })
				n.after(15, Above)
				if s := n.after(21, NotMeasured); !strings.Contains(s.Message, why) {
					t.Errorf("the message is %q", s.Message)
				}
				n.set(func() {
					if n.hang != nil {
						close(n.hang)
					}
					n.memoryErr, n.holdsErr, n.noProc, n.hang, n.memory = nil, nil, false, nil, nil
				})
				n.after(6, NoneSeen)
			})
		})
	}
}

func TestOnlyOnePodOfAClaimIsEvictedIfThatIsEnough(t *testing.T) {
	both := evicting(share("s", 10*gi, "a", "b"))
	onNode(t, []Hold{both}, func(n *node) {
		n.use(1, 5*gi)
		n.use(2, 6*gi)
		n.after(6, Above, "b")
		// The operator may be evicting b already.
		n.use(1, 7*gi)
		n.after(6, Above, "b")
		n.set(func() { n.holds = []Hold{terminating(both, 1)} })
		n.after(60, Above)
		n.use(1, 11*gi)
		n.after(3, Above, "a")
	})
}

func TestAPodThatFitsIsSparedForOneThatDoesNot(t *testing.T) {
	onNode(t, []Hold{evicting(share("s", 10*gi, "a", "b"))}, func(n *node) {
		n.use(1, 5*gi)
		n.use(2, 6*gi)
		n.after(6, Above, "b")
		n.use(1, 11*gi)
		n.after(3, Above, "a")
	})
}

func TestASecondShareThatIsOnlyReportedDoesNotPreventEviction(t *testing.T) {
	onNode(t, []Hold{share("s", gi, "a"), evicting(share("t", gi, "a"))}, func(n *node) {
		n.use(1, 3*gi)
		n.after(6, Above, "a")
		if claim := n.watchdog.View().Evictions[0].Claim.Name; claim != "t" {
			t.Errorf("the eviction names the claim %s, want t", claim)
		}
	})
}

func TestTheMessageFollowsWhenAnotherPodOverruns(t *testing.T) {
	onNode(t, []Hold{share("s", gi, "a", "b")}, func(n *node) {
		n.use(1, 2*gi)
		first := n.after(6, Above)
		n.set(func() { n.memory = map[int]uint64{2: 2 * gi} })
		if s := n.after(33, Above); !strings.Contains(s.Message, "pod b") || !s.Since.Equal(first.Since) {
			t.Errorf("the status is %+v after %+v", s, first)
		}
	})
}

func TestAReusedProcessIDIsNotChargedToItsNewContainer(t *testing.T) {
	onNode(t, []Hold{evicting(share("s", gi, "a")), share("t", 8*gi, "b")}, func(n *node) {
		n.use(2, 8*gi)
		n.after(3, NoneSeen)
		n.set(func() { n.containers[2] = "a" })
		n.after(60, NoneSeen)
		// Once NVML has dropped the old process, the ID counts again.
		n.set(func() { delete(n.memory, 2) })
		n.after(3, NoneSeen)
		n.use(2, 8*gi)
		n.after(6, Above, "a")
	})
}

func TestNothingIsReadWithoutAWatchedShareInUse(t *testing.T) {
	onNode(t, []Hold{share("whole", 0, "a")}, func(n *node) {
		n.after(3600, NoneSeen)
		n.wantCount("looks at the records", &n.looks, 1)
		n.set(func() { n.holds = []Hold{share("whole", 0, "a"), share("s", gi)} })
		n.watchdog.Wake()
		n.after(3600, NoneSeen)
		n.wantCount("calls of NVML", &n.reads, 0)
		n.use(2, 2*gi)
		n.set(func() { n.holds = []Hold{share("s", gi, "b")} })
		n.after(6, Above)
		n.set(func() { n.holds = nil })
		n.after(3, NoneSeen)
	})
}
