package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"apportion.dev/apportion/e2e/workload"
)

// mostPods is the largest number of pods at any time. The GPUs have room for about as
// many, so that there is contention.
const mostPods = 12

// faultKind is what goes wrong, empty for nothing.
type faultKind string

const (
	gpuLost            faultKind = "GPU lost and restored"
	xidRaised          faultKind = "Xid raised"
	partitionMade      faultKind = "partition made and destroyed by somebody else"
	pluginKilled       faultKind = "plugin killed"
	kubeletRestarted   faultKind = "kubelet restarted"
	apiServerRestarted faultKind = "API server restarted"
	gpuHangs           faultKind = "calls of one GPU hang"
	nvmlHangs          faultKind = "all of NVML hangs"
	sharedLockHeld     faultKind = "a hang holds the lock of all GPUs"
	cleanupsFail       faultKind = "cleanups fail after a hang"
	partitionsRefused  faultKind = "partitions refused"
)

var faultKinds = []faultKind{gpuLost, xidRaised, partitionMade, pluginKilled, kubeletRestarted, apiServerRestarted, gpuHangs, nvmlHangs, partitionsRefused, sharedLockHeld, cleanupsFail}

// selectFaults narrows faultKinds. It must be called before the run begins.
func selectFaults(text string) error {
	selected := slices.DeleteFunc(slices.Clone(faultKinds), func(kind faultKind) bool { return !strings.Contains(string(kind), text) })
	if len(selected) == 0 {
		return fmt.Errorf("the faults are %q", faultKinds)
	}

	faultKinds = selected
	return nil
}

// resetXID is an error after which the GPU must be reset. After the others of xids the
// application is restarted, or nothing is done (NVIDIA's Xid catalog).
const resetXID = 95

var xids = []uint64{31, 63, resetXID}

// fault is one that begins some time after a round did.
type fault struct {
	kind faultKind
	// gpu is the number of the GPU; faults of a node are of the GPU's.
	gpu          int
	xid          uint64
	after, lasts time.Duration
}

// needsReset says whether the GPU may be out of use afterwards until it is reset.
func (f fault) needsReset() bool {
	return f.kind == gpuLost || f.kind == xidRaised && f.xid == resetXID
}

// change is what one round does to the cluster.
type change struct {
	// remove and create are names of pods. One to create is "p7-KIND", with a claim of
	// that kind.
	remove, create []string
	fault          fault
}

// generator makes random changes, the same for the same seed and the same pods.
type generator struct {
	random *rand.Rand
	// kinds are those of claims, the frequent ones several times.
	kinds []string
	gpus  int
	made  int
}

func newGenerator(seed uint64, kinds []workload.Kind, gpus int) *generator {
	g := &generator{random: rand.New(rand.NewPCG(seed, 0)), gpus: gpus}
	for _, kind := range kinds {
		g.kinds = append(g.kinds, slices.Repeat([]string{kind.Name}, kind.Weight)...)
	}
	return g
}

// next is the next change to a cluster in which pods run and others wait. Those that wait
// make room, so that others are tried.
func (g *generator) next(running, waiting []string) change {
	c := change{remove: slices.Sorted(slices.Values(waiting))}
	for _, name := range slices.Sorted(slices.Values(running)) {
		if g.random.IntN(100) < 40 {
			c.remove = append(c.remove, name)
		}
	}
	left := len(running) + len(waiting) - len(c.remove)
	for range min(2+g.random.IntN(5), mostPods-left) {
		c.create = append(c.create, fmt.Sprintf("p%d-%s", g.made, g.kinds[g.random.IntN(len(g.kinds))]))
		g.made++
	}
	if g.random.IntN(3) > 0 {
		c.fault = fault{
			kind: faultKinds[g.random.IntN(len(faultKinds))], gpu: g.random.IntN(g.gpus), xid: xids[g.random.IntN(len(xids))],
			after: time.Duration(g.random.IntN(6000)) * time.Millisecond, lasts: time.Duration(g.random.IntN(8000)) * time.Millisecond,
		}
	}
	return c
}
