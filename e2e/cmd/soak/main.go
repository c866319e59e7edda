// Command soak runs random claims, faults and restarts on a local cluster with fake GPUs
// for a long time, and compares who holds what on the nodes with a model that has nothing
// of the driver. It needs root.
//
//	go run ./cmd/soak --duration 30m --seed 7
//
// It uses the cluster in the folder E2E_CLUSTER_DIR and leaves it running, or starts one of
// its own.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"apportion.dev/apportion/e2e/cluster"
)

func main() {
	duration := flag.Duration("duration", 30*time.Minute, "how long rounds are begun, without the start of the cluster")
	seed := flag.Uint64("seed", uint64(time.Now().Unix()), "seed of the random changes")
	packing := flag.Bool("packing", false, "install the driver with packing.enabled")
	fillOrder := flag.Bool("fill-order", false, "install the driver with fillOrder.enabled")
	spread := flag.Bool("spread", false, "install the driver with requests.spread")
	flag.Func("faults", "cause only the faults whose names contain this text, such as hang", selectFaults)
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	values := map[string]any{
		"fake": map[string]any{"driverVersion": cluster.LimitingDriver}, "packing": map[string]any{"enabled": *packing},
		"fillOrder": map[string]any{"enabled": *fillOrder},
	}
	if *spread {
		values["requests"] = map[string]any{"counts": "all", "spread": true}
	}

	err := run(ctx, *duration, *seed, values)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, duration time.Duration, seed uint64, values map[string]any) (err error) {
	c, down, err := cluster.UpForTests(ctx, values, os.Stderr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, down()) }()
	s, err := newSoak(ctx, c, seed)
	if err != nil {
		return err
	}
	fmt.Printf("--seed %d, for %s\n", seed, duration)
	began := time.Now()
	for err == nil && time.Since(began) < duration {
		if err = s.round(ctx); err == nil && s.rounds%10 == 0 {
			fmt.Printf("%s: %d rounds, %d differences\n", time.Since(began).Round(time.Second), s.rounds, len(s.differences))
		}
	}
	if err == nil {
		err = s.end(ctx)
	}
	fmt.Printf("\n--seed %d, %s, %s\n", seed, time.Since(began).Round(time.Second), s.summary())
	if len(s.differences) > 0 {
		err = errors.Join(err, errors.New("the cluster differs from the model, see above"))
	}
	return err
}
