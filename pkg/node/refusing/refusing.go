// Package refusing decides on which GPUs the NVIDIA driver has refused partitions so often that they
// are not offered for a while. It is pure: it does no I/O and reads no clock.
package refusing

import (
	"time"

	"apportion.dev/apportion/pkg/node/mig"
)

const (
	// A GPU is paused after enough refusals over at least minSpan, so that a burst of pods that meets
	// a short refusal withholds nothing. The kubelet repeats a claim about once a minute.
	enough  = 3
	minSpan = 30 * time.Second
	// maxGap is the time after which a refusal no longer counts, unless another has followed it.
	maxGap = 10 * time.Minute
	// Length is how long a pause lasts.
	Length = time.Hour
	// untriedLength is how long the node's other GPUs are paused, which may well work.
	untriedLength = 10 * time.Minute
)

// Pause is the time in which a GPU offers no partitions to make.
type Pause struct {
	Until time.Time
	// Refusal began the pause. It is another GPU's if this one has not been tried.
	Refusal *mig.RefusedError
}

// History has what the NVIDIA driver did with a node's partitions. The zero value is ready for use.
type History struct {
	gpus map[string]record
	// node is the pause of all GPUs.
	node Pause
}

// record has a GPU's refusals since its last partition or pause.
type record struct {
	first, last time.Time
	count       int
	pause       Pause
}

// Made notes that a partition was made. That ends the GPU's pause, and shows that not all GPUs refuse.
func (h *History) Made(gpu string) {
	delete(h.gpus, gpu)
	h.node = Pause{}
}

// Refused notes a refusal. One during the GPU's pause does not prolong it.
func (h *History) Refused(refusal *mig.RefusedError, now time.Time) {
	r := h.gpus[refusal.GPU]
	if now.Before(r.pause.Until) {
		return
	}

	if r.count == 0 || now.Sub(r.last) > maxGap {
		r = record{first: now}
	}
	r.last = now
	r.count++
	if r.count >= enough && now.Sub(r.first) >= minSpan {
		r = record{pause: Pause{Until: now.Add(Length), Refusal: refusal}}
		if h.anotherRefuses(refusal.Cause, now) {
			h.node = Pause{Until: now.Add(untriedLength), Refusal: refusal}
		}
	}

	if h.gpus == nil {
		h.gpus = map[string]record{}
	}
	h.gpus[refusal.GPU] = r
}

// anotherRefuses reports whether a GPU is paused for a cause that is not that GPU's own.
func (h *History) anotherRefuses(cause mig.Cause, now time.Time) bool {
	for _, r := range h.gpus {
		if now.Before(r.pause.Until) && r.pause.Refusal.Cause == cause && cause.Processes == "" {
			return true
		}
	}
	return false
}

// PauseOf returns the pause of a GPU, and whether it has one now.
func (h *History) PauseOf(gpu string, now time.Time) (Pause, bool) {
	pause := h.gpus[gpu].pause
	if h.node.Until.After(pause.Until) {
		pause = h.node
	}
	return pause, now.Before(pause.Until)
}

// Earned reports whether a GPU is paused for its own refusals.
func (h *History) Earned(gpu string, now time.Time) bool { return now.Before(h.gpus[gpu].pause.Until) }
