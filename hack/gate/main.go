// Gate runs a list of checks in lanes, and prints how long each took. The lists are in steps.go.
// It builds the image once, and runs three clusters at a time beside one step that only computes.
// Run it through make, which sets the compiler's flags:
//
//	make check
//	make e2e-long PART=upgrades
//	make e2e-long ONLY='lifecycle|kind' LANES=1
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
)

func main() {
	lanes := flag.Int("lanes", 3, "How many clusters run at once, 1 to 6.")
	only := flag.String("only", "", "Pattern of the names of the steps to run.")
	partName := flag.String("part", "", "Part of e2e-long to run; all by default.")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, flag.Arg(0), *partName, *only, *lanes)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "gate:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, name, partName, only string, lanes int) error {
	chosen, err := regexp.Compile(only)
	if err != nil {
		return fmt.Errorf("ONLY: %w", err)
	}
	if lanes < 1 || lanes > 6 {
		return fmt.Errorf("LANES is %d: specify 1 to 6", lanes)
	}
	packages, err := testedPackages(ctx)
	if err != nil {
		return err
	}
	g, err := gateOf(name, packages)
	if err != nil {
		return err
	}
	if partName != "" {
		g, err = g.inPart(partName)
		if err != nil {
			return err
		}
	}

	g = g.without(func(s step) bool { return !chosen.MatchString(s.name) })
	if len(g.alone)+len(g.computing)+len(g.clusters) == 0 {
		return fmt.Errorf("no step of %s matches PART=%s ONLY=%s; they are in hack/gate/steps.go", name, partName, only)
	}
	r := &runner{logs: filepath.Join("bin", "logs", name), out: os.Stdout}
	return r.all(ctx, g, lanes)
}
