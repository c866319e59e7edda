//go:build linux && cgo

package nvmlcalls

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/klog/v2"
)

// Result is a code that a function has returned.
type Result struct {
	// Name is as in [Call].
	Name string
	Code nvml.Return
}

const (
	// LogResults is the flag with which a program logs each result once, and nothing more than usual.
	LogResults    = "--vmodule=nvmlresults=4"
	resultMessage = "A function of NVML has returned a code for the first time"
)

func (t *Tracker) record(r Result) {
	t.mu.Lock()
	known := t.results[r]
	t.results[r] = true
	t.mu.Unlock()

	if !known {
		klog.Background().V(4).Info(resultMessage, "function", r.Name, "code", int(r.Code))
	}
}

// Results returns each result of the tracked calls once, in any order.
func (t *Tracker) Results() []Result {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.results))
}

// ResultIn reads a line that a program has logged under [LogResults].
func ResultIn(line string) (r Result, found bool) {
	_, values, _ := strings.Cut(line, resultMessage)
	_, err := fmt.Sscanf(values, `" function=%q code=%d`, &r.Name, &r.Code)
	return r, err == nil
}
