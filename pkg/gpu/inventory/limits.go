//go:build linux && cgo

package inventory

import (
	"context"
	"maps"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// LimitsProber tries a memory limit on each of the GPUs with these UUIDs, and returns the errors of
// those on which it did not work. It is an interface so that [Options] stay comparable.
type LimitsProber interface {
	Probe(ctx context.Context, uuids []string) map[string]error
}

// LimitsProbe is a function as a [LimitsProber].
type LimitsProbe func(ctx context.Context, uuids []string) map[string]error

// Probe calls the function.
func (f LimitsProbe) Probe(ctx context.Context, uuids []string) map[string]error {
	return f(ctx, uuids)
}

// memoryLimits notes a driver that is too old for memory limits. Of any other no read tells: NVML
// answers NOT_SUPPORTED for the root cgroup also where limits work.
func (g *gpuReading) memoryLimits() {
	if !g.pass.symbols.Has("nvmlDeviceSetMemoryLimits_v1", "nvmlDeviceGetMemoryLimits_v1") {
		g.gpu.MemoryLimits = new(false)
	} else if _, ret := g.dev.GetMemoryLimits_v1("/sys/fs/cgroup"); ret == nvml.ERROR_FUNCTION_NOT_FOUND {
		g.gpu.MemoryLimits = new(false)
	}
}

// A probe that failed is repeated, after pauses that double from the first to the longest.
const (
	firstLimitsPause   = 30 * time.Second
	longestLimitsPause = 30 * time.Minute
)

// limitsProof remembers what a probe found for each GPU, so that readings do not repeat it.
type limitsProof struct {
	probe LimitsProber
	// found is by UUID, and holds for the driver of that version.
	found   map[string]limitsResult
	version string
}

type limitsResult struct {
	err error
	// at is when the probe ran, and pause how long a failure stands.
	at    time.Time
	pause time.Duration
}

// forget is for a kernel module that may have been loaded again, with another backend.
func (p *limitsProof) forget() { p.found = nil }

// keepSuccesses is for NVML that was opened again over the same kernel module. A probe that is repeated
// may time out on a busy node, and new shares would then be unlimited.
func (p *limitsProof) keepSuccesses() {
	maps.DeleteFunc(p.found, func(_ string, result limitsResult) bool { return result.err != nil })
}

// fill completes the GPUs whose driver has the functions for limits. It probes within the reading,
// so that a plugin that starts never publishes or prepares a share as unlimited for a moment.
func (p *limitsProof) fill(ctx context.Context, node Node) {
	if p.probe == nil {
		return
	}
	if p.found == nil || p.version != node.DriverVersion.Raw {
		p.found, p.version = map[string]limitsResult{}, node.DriverVersion.Raw
	}
	p.probeDue(ctx, node.GPUs)
	for i := range node.GPUs {
		gpu := &node.GPUs[i]
		result, probed := p.found[gpu.UUID]
		if !probed || gpu.MemoryLimits != nil {
			continue
		}
		gpu.MemoryLimits = new(result.err == nil)
		if result.err != nil {
			gpu.MemoryLimitsProblem = result.err.Error()
		}
	}
}

func (p *limitsProof) probeDue(ctx context.Context, gpus []GPU) {
	var due []string
	for _, gpu := range gpus {
		result, probed := p.found[gpu.UUID]
		if gpu.MemoryLimits == nil && gpu.Problem == "" && (!probed || result.err != nil && time.Since(result.at) >= result.pause) {
			due = append(due, gpu.UUID)
		}
	}
	if len(due) == 0 {
		return
	}
	errs := p.probe.Probe(ctx, due)
	if ctx.Err() != nil {
		return // The reading is not used.
	}
	for _, uuid := range due {
		pause := min(max(2*p.found[uuid].pause, firstLimitsPause), longestLimitsPause)
		p.found[uuid] = limitsResult{err: errs[uuid], at: time.Now(), pause: pause}
	}
}
