package sharelib

import (
	"fmt"
	"os/exec"
	"testing"
	"time"
)

// BenchmarkStart starts a small program with and without the library, in turns.
func BenchmarkStart(b *testing.B) {
	must(b, build())
	start := func(preload string) time.Duration {
		cmd := exec.Command("true")
		cmd.Env = []string{"LD_PRELOAD=" + preload}
		began := time.Now()
		must(b, cmd.Run())
		return time.Since(began)
	}

	var with, without time.Duration
	for b.Loop() {
		with += start(built + "/library.so")
		without += start("")
	}
	b.ReportMetric(float64((with-without).Microseconds())/float64(b.N), "added-µs/start")
	b.ReportMetric(float64(with)/float64(without), "ratio")
}

// BenchmarkAllocation allocates and frees over the stand-in for the module, which takes almost no time itself.
func BenchmarkAllocation(b *testing.B) {
	for _, test := range []struct{ processes, allocations int }{{1, 2000}, {1, 20000}, {5, 2000}, {48, 2000}} {
		b.Run(fmt.Sprintf("%d processes, %d allocations", test.processes, test.allocations), func(b *testing.B) {
			c := withShare(b, gpuKiB)
			for range test.processes - 1 {
				c.start().want("allocate", 100, 4, allowed)
			}
			p := c.start()

			for b.Loop() {
				p.want("fill", test.allocations, 4, 0)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/1000/float64(b.N*test.allocations), "µs/allocation")
		})
	}
}
