// Command bench measures how long the driver takes to prepare and unprepare
// claims for whole GPUs and for MIG partitions: the real plugin, a process of its own,
// called over its socket as the kubelet does, on a fake machine of 8 GPUs. The API
// server is a small one in this process, so that the figures are the driver's, and counts
// what it is asked for.
//
//	go run ./cmd/bench --plugin ../bin/apportion-kubelet-plugin
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/prometheus/procfs"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/try/standalone"
)

func main() {
	plugin := flag.String("plugin", "", "the apportion-kubelet-plugin program to measure")
	rounds := flag.Int("rounds", 200, "how many claims of each kind are prepared one at a time, and how many times all at once")
	atOnce := flag.Int("at-once", 8, "how many claims are prepared at the same time, and how many GPUs there are for them, 1 to 16")
	dir := flag.String("dir", os.TempDir(), "where the plugin's folders are made; its disk is part of what is measured")
	idle := flag.Duration("idle", 75*time.Second, "how long to count what the API server is asked for while nothing happens; the controller of ResourceSlices looks at them again after a minute")
	onlyOrders := flag.Bool("orders", false, "only count the writes of slices with each order of publishing")
	onlyPodCPU := flag.Bool("pod-cpu", false, "only measure the CPU time of a pod's life")
	onlyShares := flag.Bool("shares", false, "only measure the Prepare and Unprepare of a share")
	beside := flag.String("beside", "", "a directory with the programs of another release, whose CPU time for a pod and whose Prepare and Unprepare of a share are measured in the same run")
	flag.Parse()
	programs := slices.DeleteFunc([]string{filepath.Dir(*plugin), *beside}, func(dir string) bool { return dir == "" })
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	switch {
	case *onlyOrders && *plugin != "":
		err = orders(ctx, *plugin, *dir)
	case *onlyPodCPU && *plugin != "":
		err = podCPU(ctx, *dir, programs...)
	case *onlyShares && *plugin != "":
		err = shares(ctx, *dir, *rounds, programs...)
	default:
		err = run(ctx, *plugin, *dir, *rounds, *atOnce, *idle)
		if err == nil {
			err = podCPU(ctx, *dir, programs...)
		}
		if err == nil {
			err = shares(ctx, *dir, *rounds, programs...)
		}
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, program, dir string, rounds, atOnce int, idle time.Duration) (err error) {
	if program == "" {
		return fmt.Errorf("--plugin is missing: build one with \"make build\" and give its path")
	}
	if rounds < 1 {
		return fmt.Errorf("--rounds is %d: at least one is needed to measure anything", rounds)
	}
	// The table is of the calls alone. churn measures them while pods are made and deleted.
	p, err := standalone.Start(ctx, standalone.Options{Program: program, Parent: dir, GPUs: fmt.Sprintf("h100-sxm5-80gb:%d", atOnce), NoPods: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Stop()) }()

	fmt.Printf("apportion-kubelet-plugin, %d rounds, %s/%s, %d CPUs, %s; records in %s, CDI specs in memory as on a node, no pods\n\n",
		rounds, runtime.GOOS, runtime.GOARCH, runtime.NumCPU(), cpuModel(), dir)
	b := &bench{Plugin: p}
	var rows []row
	var ratios, bounds []string
	for _, kind := range []struct {
		name, many string
		devices    []resourceapi.Device
	}{
		{"GPU", fmt.Sprintf("%d GPUs", atOnce), b.wholeGPUs()},
		{"partition", fmt.Sprintf("%d partitions on as many GPUs", atOnce), b.partitions()},
	} {
		if len(kind.devices) != atOnce {
			return fmt.Errorf("the plugin published a %s for %d GPUs, want it for %d", kind.name, len(kind.devices), atOnce)
		}
		alone, err := b.measure(ctx, rounds, kind.devices[:1])
		if err != nil {
			return fmt.Errorf("one %s at a time: %w", kind.name, err)
		}
		together, err := b.measure(ctx, rounds, kind.devices)
		if err != nil {
			return fmt.Errorf("%s at once: %w", kind.many, err)
		}
		rows = append(rows,
			row{"prepare, one " + kind.name + " at a time", alone.prepare},
			row{"unprepare, one " + kind.name + " at a time", alone.unprepare},
			row{"prepare, " + kind.many + " at once", together.prepare},
			row{"unprepare, " + kind.many + " at once", together.unprepare})
		ratios = append(ratios, fmt.Sprintf("%ss: prepare %.2f, unprepare %.2f", kind.name, ratio(together.prepare, alone.prepare), ratio(together.unprepare, alone.unprepare)))
		bounds = append(bounds, bound(kind.many, atOnce, together))
	}
	if err := show(rows); err != nil {
		return err
	}
	fmt.Printf("\n%d at once / one alone, at p50: %s\n", atOnce, strings.Join(ratios, "; "))
	fmt.Println(strings.Join(bounds, "\n"))
	if err := churn(ctx, program, dir); err != nil {
		return err
	}
	if err := publishing(ctx, program, dir); err != nil {
		return err
	}
	if err := orders(ctx, program, dir); err != nil {
		return err
	}
	return requests(ctx, program, dir, idle)
}

// bound is the least time in which the processors of this machine can prepare claims at
// once, whatever waits for what.
func bound(what string, atOnce int, t timings) string {
	plugin, caller := t.busy(t.plugin), t.busy(t.caller)
	cpus := min(runtime.NumCPU(), atOnce)
	return fmt.Sprintf("%s: each claim prepared takes %s of a processor, and %s for the caller and the API server; %d of them take %d CPUs %s",
		what, plugin, caller, atOnce, cpus, (plugin+caller)*time.Duration(atOnce)/time.Duration(cpus))
}

// row is a line of the table of results.
type row struct {
	name string
	took []time.Duration
}

func show(rows []row) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "\tp50\tp90\tp99\tmax\t")
	for _, r := range rows {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t\n", r.name, percentile(r.took, 50), percentile(r.took, 90), percentile(r.took, 99), percentile(r.took, 100))
	}
	return w.Flush()
}

// publishing restarts a plugin with 16 GPUs and counts what it writes.
func publishing(ctx context.Context, program, dir string) (err error) {
	p, err := standalone.Start(ctx, standalone.Options{Program: program, Parent: dir, GPUs: "h100-sxm5-80gb:16"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Stop()) }()
	first := p.Traffic()
	if err := p.Restart(ctx); err != nil {
		return err
	}
	fmt.Printf("publishing 16 GPUs: %d API writes at first, %d after a restart with nothing changed\n",
		first.Of("resourceslices").Requests, p.Traffic().Since(first).Of("resourceslices").Requests)
	return nil
}

func percentile(took []time.Duration, p int) time.Duration {
	sorted := slices.Sorted(slices.Values(took))
	i := (len(sorted)*p + 99) / 100
	return sorted[max(i, 1)-1].Round(10 * time.Microsecond)
}

func ratio(a, b []time.Duration) float64 {
	return float64(percentile(a, 50)) / float64(percentile(b, 50))
}

func cpuModel() string {
	if proc, err := procfs.NewDefaultFS(); err == nil {
		if all, err := proc.CPUInfo(); err == nil && len(all) > 0 {
			return all[0].ModelName
		}
	}
	return "unknown CPU"
}
