// Command demo shows the driver at work: it starts a cluster with fake GPUs,
// installs the driver, runs the manifests of the demo folder, and prints who holds
// which GPU and what each pod sees of it. It can also use one of the machine's own GPUs.
//
//	go run ./cmd/demo up
//	go run ./cmd/demo up --cluster kind
//	go run ./cmd/demo down
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
)

const usage = `usage: demo up|down [--cluster local|kind|auto]
       demo up --programs DIR [--gpu INDEX] [--driver-root DIR]

  up     start the cluster, install the driver, run the demo's pods
  down   stop the cluster and remove all it made; with auto, whichever is up

With --programs, the cluster has one of this machine's own GPUs. "make demo
GPUS=real" builds the programs, and runs this. "down --cluster real" removes
only that cluster.

Example:
  demo up --cluster local
`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	switch {
	case errors.Is(err, errUsage):
		fmt.Fprint(os.Stderr, "demo: ", err, "\n\n", usage)
		os.Exit(2)
	case err != nil:
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

var errUsage = errors.New("wrong usage")

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errUsage
	}
	flags := flag.NewFlagSet("demo", flag.ContinueOnError)
	flags.SetOutput(os.Stderr)
	name := flags.String("cluster", auto, "local, kind, or auto: kind if Docker answers")
	var own ownGPU
	flags.StringVar(&own.programs, "programs", "", "the directory with the programs for a real GPU")
	flags.IntVar(&own.index, "gpu", -1, "the index of the real GPU in nvidia-smi")
	flags.StringVar(&own.driverRoot, "driver-root", "/", "the directory below which the NVIDIA driver is searched for")
	if err := flags.Parse(args[1:]); err != nil || flags.NArg() > 0 {
		return errUsage
	}
	if args[0] == "down" && *name == onGPU {
		return down(ctx, onGPU)
	}
	if !slices.Contains([]string{local, kind, auto}, *name) {
		return fmt.Errorf("%w: --cluster %q is unknown, choose local, kind or auto", errUsage, *name)
	}
	switch args[0] {
	case "up":
		if own.programs != "" {
			return own.up(ctx)
		}
		return up(ctx, *name)
	case "down":
		return down(ctx, *name)
	}
	return fmt.Errorf("%w: %q is unknown", errUsage, args[0])
}
