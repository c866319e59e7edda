//go:build linux && cgo

package inventory

import (
	"slices"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// depth says how much of a known GPU a reading reads.
type depth int

const (
	// afterEvent reads what NVML's events are about: the GPU's condition and its partitions.
	afterEvent depth = iota
	// atPoll also reads the links once a minute, because their changes cause no event.
	atPoll
	// inFull also reads the product, its place in the machine, the links' peers and the MIG profiles.
	inFull
)

// settledFor is how long polls rely on a full reading. Those facts change only with the driver, the
// GPU, its MIG mode or its links, and each of these causes a full reading at once. This limit only
// guards against a cause that we do not know.
const settledFor = 10 * time.Minute

// linksEvery is how often a poll reads the links, of which an H100 has 18.
const linksEvery = time.Minute

// settled describes the last full reading of a GPU.
type settled struct {
	at time.Time
	// failed says that a call failed in it, so that the next poll repeats it.
	failed     bool
	migEnabled *bool
	links      []linkState
	// linksAt is when the links were last read.
	linksAt time.Time
}

// linkState is the state of an NVLink that the GPU has.
type linkState struct {
	link  int
	state nvml.EnableState
}

// stillSettled reports whether the facts of the GPU's last full reading still hold.
func (g *gpuReading) stillSettled() bool {
	before := g.pass.settled[g.gpu.UUID]
	if before.failed || time.Since(before.at) > settledFor {
		return false
	}

	if before.migEnabled != nil {
		if g.mode.ret != nvml.SUCCESS || *before.migEnabled != (g.mode.current == nvml.DEVICE_MIG_ENABLE) {
			return false
		}
	}
	if time.Since(before.linksAt) < linksEvery {
		return true
	}

	before.linksAt = time.Now()
	g.pass.settled[g.gpu.UUID] = before
	return !slices.ContainsFunc(before.links, func(was linkState) bool {
		state, ret := g.dev.GetNvLinkState(was.link)
		return ret != nvml.SUCCESS || state != was.state
	})
}

// settle remembers a full reading, unless the very next reading must repeat it. That is so if it lacks
// a fact whose failure NVML may remember. It is also so if the number of MIG profiles has changed,
// because driver 535 reports a profile as not supported if a call times out while it is read.
func (g *gpuReading) settle() {
	if g.lacking || len(g.gpu.MIG.Profiles) != len(g.pass.known[g.gpu.PCIBusID].MIG.Profiles) {
		delete(g.pass.settled, g.gpu.UUID)
		return
	}
	g.pass.settled[g.gpu.UUID] = settled{at: time.Now(), failed: g.failed, migEnabled: g.gpu.MIG.Enabled, links: g.links, linksAt: time.Now()}
}
