// Command apportion inspects, plans and simulates GPU allocation. Installed as
// kubectl-apportion it is a plugin of kubectl. It builds without cgo for Linux, macOS and
// Windows; only the commands that load NVML need Linux and cgo.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args, os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}
