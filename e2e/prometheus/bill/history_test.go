// Package bill tests the bill as a user computes it: the real exporter and the real join of
// owners run in virtual time, and Prometheus' own storage and engine answer the manual's queries.
//
// NVML, the kubelet, the gRPC stream and the scrape loop are modelled.
package bill

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	second, minute, hour, day = time.Second, time.Minute, time.Hour, 24 * time.Hour

	// A history has a lead before the billed period, so that the period begins amid running pods.
	lead = 90 * minute

	memoryMiB            = 81559
	idleWatts, busyWatts = 70.0, 630.0
)

// The node has four H100s, and each is used in one way.
const (
	wholeGPU = iota
	sharedGPU
	replicatedGPU
	partitionedGPU
	gpus
)

type period struct{ from, to time.Duration }

func (p period) has(t time.Duration) bool { return p.from <= t && t < p.to }
func (p period) overlap(q period) float64 {
	return max(min(p.to, q.to)-max(p.from, q.from), 0).Seconds()
}

type periods []period

func (all periods) have(t time.Duration) bool {
	return slices.ContainsFunc(all, func(p period) bool { return p.has(t) })
}

// workload is as the manual names it. Bare pods have neither kind nor name.
type workload struct{ namespace, kind, name string }

type pod struct {
	period
	workload
	name, uid string
	pid       int
	// busy is the part of its device's time in which the device works for it.
	busy float64
}

// running is when its process exists.
func (p *pod) running() period { return period{p.from + 1500*time.Millisecond, p.to - second} }

// claim is held from its pod's arrival on the node until its Unprepare.
type claim struct {
	period
	namespace, name string
	gpu             int
	// part is the fraction of the GPU that the manual says is charged.
	part    float64
	mebi    int
	profile string
	start   int
	id      int
	admin   bool
	pod     *pod
	// waits is how long its pod waits on the node before the kubelet prepares it. The period includes that.
	waits time.Duration
}

// exporterLife is one process of the exporter. Prometheus knows its address from found on.
type exporterLife struct {
	period
	address string
	found   time.Duration
	// old is true for an exporter of 0.17.0, which keeps no bookmark.
	old bool
}

type history struct {
	random *rand.Rand
	billed period
	claims []*claim

	collectEvery time.Duration
	exporters    []exporterLife
	// The kubelet prepares nothing while pluginDown, off or hung, and goes on during a handover.
	pluginDown, handovers, off periods
	// The node has no claims while drained.
	drained, released periods
	// Readings of all GPUs block while hung, and take slowReading while slow.
	hung, slow  periods
	slowReading time.Duration
	// The GPUs of wholeGPU and sharedGPU do not answer while lost, and are not listed while leftOut.
	lost, leftOut periods
	// All GPUs are in excludeDevices during these periods. Claims keep them.
	excluded periods
	// Prometheus does not scrape during an outage.
	outages periods
	// interruptions are the faults whose time the manual says may go unbilled.
	interruptions periods
	// The exporter is down during restarts. Their time is billed late, and their energy is not.
	restarts periods
	// The kubelet plugin is that of 0.17.0 if it starts while rolledBack.
	rolledBack periods
	// clockSteps say by how much the node's clock is set forward, and when.
	clockSteps map[time.Duration]time.Duration

	steps [gpus][]step
	next  int
}

func newHistory(seed uint64, length time.Duration) *history {
	h := &history{random: rand.New(rand.NewPCG(seed, 13)), billed: period{lead, lead + length}, collectEvery: 5 * second, clockSteps: map[time.Duration]time.Duration{}}
	h.exporters = []exporterLife{{period: period{0, h.end()}, address: "10.0.0.1:9400"}}
	return h
}

func (h *history) end() time.Duration { return h.billed.to + 10*minute }

// between draws a duration whose logarithm is uniform.
func (h *history) between(least, most time.Duration) time.Duration {
	return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), h.random.Float64())).Round(time.Millisecond)
}

// faults draws n periods, each in its own part of the billed period.
func (h *history) faults(n int, least, most time.Duration) (all periods) {
	slot := (h.billed.to - h.billed.from) / time.Duration(n)
	for i := range n {
		length := h.between(least, most)
		from := h.billed.from + slot*time.Duration(i) + time.Duration(h.random.Float64()*float64(slot-length-10*minute)).Round(time.Millisecond)
		all = append(all, period{from, from + length})
	}
	return all
}

// restartExporter ends the exporter for a period. A new pod has a new address, which Prometheus
// learns when the pod is ready and its discovery has run.
func (h *history) restartExporter(newPod bool, down period) {
	last := &h.exporters[len(h.exporters)-1]
	next := *last
	last.to = down.from
	next.from, next.old = down.to, false
	if newPod {
		next.address = fmt.Sprintf("10.0.%d.2:9400", len(h.exporters))
		next.found = down.to + h.between(5*second, 20*second)
	}
	h.exporters = append(h.exporters, next)
}

// whenKubeletCan is the first time from t on at which the kubelet reaches the plugin.
func (h *history) whenKubeletCan(t time.Duration) time.Duration {
	for _, p := range slices.Concat(h.pluginDown, h.off, h.hung) {
		if p.has(t) {
			return h.whenKubeletCan(p.to + second)
		}
	}
	return t
}

// readingTime is how long a reading of the GPUs takes that begins at t.
func (h *history) readingTime(t time.Duration) time.Duration {
	for _, hang := range h.hung {
		if hang.has(t) {
			return hang.to - t
		}
	}
	if h.slow.have(t) {
		return h.slowReading
	}
	return 0
}

// A lane is a place on a GPU that one claim after the other holds.
type lane struct {
	gpu     int
	profile string
	start   int
	slices  int
	admin   bool
}

var (
	whole      = []lane{{gpu: wholeGPU}}
	shares     = slices.Repeat([]lane{{gpu: sharedGPU}}, 3)
	replicas   = slices.Repeat([]lane{{gpu: replicatedGPU}}, 2)
	partitions = []lane{{gpu: partitionedGPU, profile: "3g.40gb", start: 4, slices: 4}, {gpu: partitionedGPU, profile: "1g.10gb", start: 0, slices: 1}}
	admin      = []lane{{gpu: wholeGPU, admin: true}}
)

// load says which pods come. A kind of "" draws one for each claim.
type load struct {
	kind                 string
	least, most, mostGap time.Duration
}

func (h *history) run(lanes []lane, l load) {
	for n, where := range lanes {
		for t := 3*minute + h.between(second, l.mostGap); t < h.end(); t += h.between(max(l.mostGap/20, second), l.mostGap) {
			p := period{from: h.whenKubeletCan(t)}
			p.to = h.whenKubeletCan(p.from + h.between(l.least, l.most))
			for _, d := range h.drained {
				if p.overlap(d) > 0 {
					p.to = d.from
					t = d.to
				}
			}
			if p.to-p.from >= 4*second {
				h.add(where, n, l, p)
			}
			t = max(t, p.to)
		}
	}
}

func (h *history) add(where lane, n int, l load, p period) {
	h.next++
	c := &claim{period: p, namespace: fmt.Sprintf("team-%d", h.random.IntN(3)), name: fmt.Sprintf("claim-%d", h.next), gpu: where.gpu, id: h.next, admin: where.admin}

	most := 1.0
	switch where.gpu {
	case wholeGPU:
		c.part = 1
	case sharedGPU:
		c.mebi = 1024 * (4 + h.random.IntN(22))
		c.part = float64(c.mebi) / memoryMiB
		most = 0.33
	case replicatedGPU:
		c.part = 0.25
		most = 0.5
	case partitionedGPU:
		c.profile = where.profile
		c.start = where.start
		c.part = float64(where.slices) / 8
	}
	if where.admin {
		c.namespace = "monitoring"
		c.part = 0
		most = 0
	}

	// Some pods wait for a volume. They must not be prepared while the kubelet cannot.
	if waits := h.between(minute, hour); p.to-p.from > 2*waits && h.random.IntN(8) == 0 && h.whenKubeletCan(p.from+waits) == p.from+waits {
		c.waits = waits
		p.from += waits
	}

	x := &pod{period: p, name: fmt.Sprintf("pod-%d", h.next), uid: fmt.Sprintf("%08x-0000-4000-8000-000000000001", h.next), pid: h.next}
	if h.random.IntN(4) > 0 {
		x.busy = most * (0.3 + 0.7*h.random.Float64())
	}

	x.workload = workload{c.namespace, cmp.Or(l.kind, []string{"Deployment", "StatefulSet", "Job", "Job", "Job", "Pod"}[h.random.IntN(6)]), ""}
	switch x.kind {
	case "Pod":
		x.kind = ""
	case "Job":
		x.workload.name = fmt.Sprintf("job-%d", h.next)
	case "Sweep":
		x.kind = "Job"
		x.workload.name = fmt.Sprintf("sweep-%d", p.from/(6*hour))
	case "StatefulSet":
		x.workload.name = "db"
		x.name = fmt.Sprintf("db-%d%d", where.gpu, n)
	default:
		x.workload.name = "web"
	}

	c.pod = x
	h.claims = append(h.claims, c)
}

// step is a GPU's power from a time on, and what it had drawn until then.
type step struct {
	from          time.Duration
	watts, joules float64
}

// weight is the part of the GPU that a fully busy pod of the claim keeps busy.
func (c *claim) weight() float64 {
	if c.gpu == partitionedGPU {
		return c.part
	}
	return 1
}

// finish works out the power of each GPU.
func (h *history) finish() {
	for gpu := range gpus {
		changes := []step{{watts: idleWatts}}
		for _, c := range h.claims {
			if c.gpu == gpu {
				watts := busyWatts * c.pod.busy * c.weight()
				changes = append(changes, step{from: c.pod.running().from, watts: watts}, step{from: c.pod.running().to, watts: -watts})
			}
		}

		slices.SortStableFunc(changes, func(a, b step) int { return cmp.Compare(a.from, b.from) })
		now := step{}
		for _, c := range changes {
			now = step{c.from, now.watts + c.watts, now.joules + now.watts*(c.from-now.from).Seconds()}
			h.steps[gpu] = append(h.steps[gpu], now)
		}
	}
}

// joules is what a GPU has drawn in a period, if it was on.
func (h *history) joules(gpu int, p period) float64 {
	until := func(t time.Duration) float64 {
		i, _ := slices.BinarySearchFunc(h.steps[gpu], t+1, func(s step, t time.Duration) int { return cmp.Compare(s.from, t) })
		s := h.steps[gpu][i-1]
		return s.joules + s.watts*(t-s.from).Seconds()
	}
	if p.to <= p.from {
		return 0
	}
	return until(p.to) - until(p.from)
}

// seconds is the GPU time of each workload in a period, by the manual's table.
func (h *history) seconds(billed period) map[workload]float64 {
	return h.owed(billed, func(c *claim, p period) float64 { return c.part * p.overlap(p) })
}

// energy is what the GPUs of each workload have drawn in a period. It is the workload's own only for a whole GPU.
func (h *history) energy(billed period) map[workload]float64 {
	return h.owed(billed, func(c *claim, p period) float64 { return h.joules(c.gpu, p) })
}

// owed adds up the cost of the claims in a period. Nothing is owed for admin access, or while the node is off.
func (h *history) owed(billed period, cost func(*claim, period) float64) map[workload]float64 {
	sums := map[workload]float64{}
	for _, c := range h.claims {
		if c.admin || c.overlap(billed) == 0 {
			continue
		}

		held := period{max(c.from, billed.from), min(c.to, billed.to)}
		sums[c.pod.workload] += cost(c, held)
		for _, off := range h.off {
			sums[c.pod.workload] -= cost(c, period{max(held.from, off.from), min(held.to, off.to)})
		}
	}
	return sums
}
