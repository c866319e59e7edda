// Command try shows the driver at work without root, a cluster or a GPU. It runs the kubelet plugin
// and the exporter on fake nodes, gives devices to the pods of some manifests, and prints what
// the programs then say. The programs are those in its own directory, where "make try" builds them.
//
//	try FILE...
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/term"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	// Without this, a reader that ends early would kill the program before it has cleaned up.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	status := run(ctx, os.Args[1:])
	stop()
	os.Exit(status)
}

// run returns the exit status: 2 for faulty files, 130 if it was interrupted before the map, and
// 1 for other errors.
func run(ctx context.Context, paths []string) int {
	cluster, err := load(ctx, paths)
	status := 2
	if err == nil {
		status, err = 1, try(ctx, cluster)
	}
	switch {
	case err == nil:
		return 0
	case ctx.Err() != nil:
		return 130
	}
	fmt.Fprintln(os.Stderr, "try:", err)
	return status
}

func try(ctx context.Context, cluster *cluster) (err error) {
	r, err := start(ctx, cluster)
	defer func() { err = errors.Join(err, r.stop()) }()
	if err != nil {
		return err
	}
	fmt.Println("The plugin, the exporter and kube-scheduler's allocator are real. The GPUs are fake,")
	fmt.Println("the API server and the kubelet are stand-ins, and no container runs.")
	for _, step := range []func(context.Context) error{r.showOffers, r.runPods, r.showOwners, r.showSpec, r.showMetric, r.showWaiting} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if !term.IsTerminal(int(os.Stdout.Fd())) {
		return nil
	}
	heading("apportion map, until Ctrl-C")
	if err := r.apportion(ctx, "map", "--no-browser").Run(); ctx.Err() == nil {
		return err
	}
	return nil
}
