// Command try shows the driver at work without root, a cluster or a GPU. It runs the kubelet plugin
// and the exporter on fake nodes, gives devices to the pods of some manifests, and prints what
// the programs then say. The programs are those in its own directory, where "make try" builds them.
// A release's Linux archive has it as apportion-try.
//
//	try [FILE...]
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"golang.org/x/term"
)

// version is set when a release is built.
var version = "dev"

const usage = `Usage: %s [FILE...]

Shows how pods get fake GPUs, without root, Docker or a cluster. In a terminal, it then serves a map
of the GPUs until you press Ctrl-C. The files are Kubernetes manifests, or directories of them. The
default is pods.yaml in the program's own directory.

`

func main() {
	name := filepath.Base(os.Args[0])
	flags := flag.NewFlagSet(name, flag.ExitOnError)
	showVersion := flags.Bool("version", false, "Print the version and exit.")
	flags.Usage = func() {
		fmt.Fprintf(os.Stderr, usage, name)
		flags.PrintDefaults()
	}
	_ = flags.Parse(os.Args[1:]) // It exits on an error.
	if *showVersion {
		fmt.Println(name, "version", version)
		return
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	// Without this, a reader that ends early would kill the program before it has cleaned up.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	status := run(ctx, flags.Args())
	stop()
	os.Exit(status)
}

// run returns the exit status: 2 for faulty files, 130 if it was interrupted before the map, and
// 1 for other errors.
func run(ctx context.Context, paths []string) int {
	self, err := os.Executable()
	if err != nil {
		fmt.Fprintln(os.Stderr, "try: find the program's directory:", err)
		return 1
	}
	programs := filepath.Dir(self)
	if len(paths) == 0 {
		paths = []string{filepath.Join(programs, "pods.yaml")}
	}

	cluster, err := load(ctx, paths)
	status := 2
	if err == nil {
		status, err = 1, try(ctx, cluster, programs)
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

func try(ctx context.Context, cluster *cluster, programs string) (err error) {
	r, err := start(ctx, cluster, programs)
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
