// Command schedulerbench measures what the real kube-scheduler pays for what nodes
// publish: with all partitions, without, and with those for which there is room, in both orders.
// The nodes and pods are objects without kubelets.
//
//	go run ./cmd/schedulerbench --nodes 500 --pods 200
//
// On free nodes all pods find a GPU. On full nodes they wait; one claim after the other
// ends, and the first pod of the queue gets its GPU. It then says how much processor time
// the scheduler used, and how often it tried to place a pod.
//
//	go run ./cmd/schedulerbench --packing
//
// instead replays a trace of pods with shares, and counts the GPUs that stay free.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"text/tabwriter"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
)

// options are the flags.
type options struct {
	nodes, pods, events int
	// dir is for the cluster's files.
	dir string
	// only are the states and ways to measure, all if it is empty.
	only string
	// kubernetes is the release whose programs are run.
	kubernetes string
	// packing replays a trace with that many events.
	packing bool
	trace   int
	seed    uint64
}

func main() {
	var o options
	flag.IntVar(&o.nodes, "nodes", 500, "how many nodes of 8 H100 there are")
	flag.IntVar(&o.pods, "pods", 200, "how many pods want a GPU each")
	flag.IntVar(&o.events, "events", 1, "how many claims end on full nodes while pods wait")
	flag.StringVar(&o.dir, "dir", os.TempDir(), "where the folder for etcd's data and for logs is made")
	flag.StringVar(&o.only, "run", "", "measure only rows whose names have this in them")
	flag.StringVar(&o.kubernetes, "kubernetes", cluster.KubernetesVersion, "the release of Kubernetes, which is compiled the first time")
	flag.BoolVar(&o.packing, "packing", false, "count the GPUs that stay free with and without packing")
	flag.IntVar(&o.trace, "trace", 450, "how many jobs arrive or end, with --packing")
	flag.Uint64Var(&o.seed, "seed", 1, "the seed of the trace")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "schedulerbench:", err)
		os.Exit(1)
	}
}

func ways() []busynodes.Way {
	return []busynodes.Way{
		{Name: "no partitions", Policy: devicemodel.Policy{NoPartitions: true}},
		{Name: "all partitions", Unavailable: true},
		{Name: "partitions with room"},
		{Name: "whole GPUs first, with room", Policy: devicemodel.Policy{WholeGPUsFirst: true}},
		{Name: "2 profiles, with room", Policy: devicemodel.Policy{Profiles: []string{"1g.10gb", "3g.40gb"}}},
	}
}

func run(ctx context.Context, o options) error {
	if o.packing {
		return runPacking(ctx, o)
	}
	if o.nodes < 1 || o.pods < 1 || o.events < 1 || o.events > min(o.nodes, o.pods) {
		return errors.New("--nodes, --pods and --events must be at least 1, and there must be as many nodes and pods as events")
	}
	fmt.Printf("kube-scheduler %s, %d nodes of 8 H100, %d pods that want one GPU each, %d claims end on full nodes; %s/%s, %d CPUs\n\n",
		o.kubernetes, o.nodes, o.pods, o.events, runtime.GOOS, runtime.GOARCH, runtime.NumCPU())
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "nodes\tpublished\tCPU seconds\tratio\tattempts\tCPU ms an attempt\tslices written")
	for _, full := range []bool{false, true} {
		var first float64
		for _, way := range ways() {
			name := map[bool]string{false: "free", true: "full"}[full]
			if !strings.Contains(name+": "+way.Name, o.only) {
				continue
			}
			fmt.Fprintf(os.Stderr, "%s nodes, %s\n", name, way.Name)
			r, err := measure(ctx, o, way, full)
			if err != nil {
				return fmt.Errorf("%s nodes, %s: %w", name, way.Name, err)
			}
			if first == 0 {
				first = r.processor
			}
			fmt.Fprintf(os.Stderr, "  %+v\n", r)
			fmt.Fprintf(table, "%s\t%s\t%.1f\t%.1f\t%.0f\t%.1f\t%d\n", name, way.Name, r.processor, r.processor/first, r.attempts, 1000*r.processor/r.attempts, r.written)
		}
	}
	return table.Flush()
}

// result is what the scheduler did while it was measured.
type result struct {
	// processor is in seconds.
	processor, attempts float64
	// written is how many ResourceSlices changed.
	written int
}

// measure starts a cluster for one row of the table and stops it.
func measure(ctx context.Context, o options, way busynodes.Way, full bool) (_ result, err error) {
	dir, err := os.MkdirTemp(o.dir, "sb-") // short, as a cluster's folder must be
	if err != nil {
		return result{}, err
	}
	central, err := cluster.StartCentral(ctx, cluster.Options{Dir: dir, Kubernetes: o.kubernetes, Log: os.Stderr})
	if err != nil {
		return result{}, errors.Join(err, os.RemoveAll(dir))
	}
	defer func() { err = errors.Join(err, central.Stop()) }()
	n, err := newNodes(ctx, central.Config, way, o.nodes, full)
	if err != nil {
		return result{}, err
	}
	if err := central.StartScheduler(ctx); err != nil {
		return result{}, err
	}
	s := scheduler{url: central.Scheduler}
	// Measuring begins once the scheduler has started.
	before, err := s.started(ctx)
	if err != nil {
		return result{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	followed := make(chan error, 1)
	go func() { followed <- n.follow(ctx) }()
	after, err := workload(ctx, o, n, s, full)
	cancel()
	if err := errors.Join(err, <-followed); err != nil {
		return result{}, err
	}
	return result{processor: after.processor - before.processor, attempts: after.attempts - before.attempts, written: n.written}, nil
}

// workload has pods arrive and claims end, and returns when the scheduler has nothing left
// to try.
func workload(ctx context.Context, o options, n *nodes, s scheduler, full bool) (counts, error) {
	if err := n.addPods(ctx, o.pods); err != nil {
		return counts{}, err
	}
	if !full {
		return s.quiet(ctx, o.pods, 0)
	}
	after, err := s.quiet(ctx, 0, o.pods)
	for event := 0; event < o.events && err == nil; event++ {
		if err := n.endClaim(ctx, event); err != nil {
			return counts{}, err
		}
		after, err = s.quiet(ctx, event+1, o.pods-event-1)
	}
	return after, err
}
