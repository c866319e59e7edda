package gpumetrics

import (
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/nvmlcalls"
)

// deviceState is what is remembered about a GPU or a partition between readings.
type deviceState struct {
	// driver is the driver's version at the time.
	driver string
	// used is true if the device is in the reading that is under way.
	used bool
	// maxPartitions is how many MIG devices a GPU can have, 0 until that is known.
	maxPartitions int
	// handle is a partition's, if it is kept. It and the samples are from the era.
	handle nvml.Device
	era    nvmlcalls.Era
	// pause is that of a GPU's partitions.
	pause samplingPause
	// unlicensable says that the GPU takes no vGPU license, which only another driver could change.
	unlicensable bool
	// fixed are values that do not change, rates what counters grow by; both by the field's index.
	fixed     []Value
	rates     []rate
	sampler   gpmSampler
	processes processUtilization
	xids      xidState
	clocks    clockState
}

// shortest is the shortest time over which anything is measured: NVML updates the counters no
// more often than that (nvmlGpmSampleGet). A Read that comes sooner repeats the previous value.
const shortest = 100 * time.Millisecond

// rate is a counter's growth per second.
type rate struct {
	at    time.Time
	count float64
	// perSecond is the last rate, measured from since; it is valid if ok.
	perSecond float64
	since     time.Time
	ok        bool
}

// add notes the counter at a time and returns its growth per second since the last time, or the
// previous rate if that was too recent. There is none at first, nor where the counter started
// again.
func (r *rate) add(count float64, at time.Time) (float64, bool) {
	elapsed := at.Sub(r.at)
	if !r.at.IsZero() && elapsed >= 0 && elapsed < shortest {
		return r.perSecond, r.ok
	}
	r.ok = !r.at.IsZero() && elapsed > 0 && count >= r.count
	if r.ok {
		r.perSecond = (count - r.count) / elapsed.Seconds()
	}
	r.since, r.at, r.count = r.at, at, count
	return r.perSecond, r.ok
}
