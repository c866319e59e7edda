package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"apportion.dev/apportion/bench/allocator/internal/growth"
	"apportion.dev/apportion/bench/allocator/internal/trace"
)

// Targets of growth: what ten times the pods may cost, and what any run may. Growth with the
// square of the pods would be 100.
const (
	mostGrowth    = 20
	mostProcessor = 2 * time.Minute
	mostMebibytes = 2048
)

// notAllPlaced is the exit status of a plan that leaves pods.
const notAllPlaced = 3

// grow measures how the cost of "apportion simulate" grows with the number of pods.
func grow(ctx context.Context, o options, out, progress io.Writer) (missed []string, err error) {
	rows := slices.DeleteFunc(growth.Rows(), func(r growth.Row) bool { return !o.run.MatchString("growth: " + r.Name) })
	if len(rows) == 0 {
		return nil, nil
	}
	dir, err := os.MkdirTemp("", "bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	program, err := buildProgram(ctx, dir, progress)
	if err != nil {
		return nil, err
	}
	sizes := []int{500, 5000, 50_000}
	if o.short {
		sizes = sizes[:2]
	}
	t := newTable("growth", "500 pods", "5,000 pods", "ratio", "50,000 pods", "ratio", "memory")
	for _, row := range rows {
		fmt.Fprintln(progress, "growth:", row.Name)
		var costs []usage
		for _, pods := range sizes {
			u, err := planFor(ctx, program, dir, row, pods)
			if err != nil {
				return nil, fmt.Errorf("%s, %d pods: %w", row.Name, pods, err)
			}
			costs = append(costs, u)
		}
		t.add(growthCells(row.Name, costs)...)
		missed = append(missed, growthMissed(row.Name, sizes, costs)...)
	}
	return missed, t.write(out, fmt.Sprintf("CPU time of the program, and its ratio to a tenth of the pods; targets: at most %dx, under %s and %d MiB.",
		mostGrowth, duration(mostProcessor), mostMebibytes))
}

func ratioTo(u, smaller usage) float64 { return float64(u.processor) / float64(smaller.processor) }

func growthCells(name string, costs []usage) []string {
	cells := []string{name, duration(costs[0].processor), "", "", "", "", fmt.Sprintf("%d MiB", costs[len(costs)-1].mebibytes)}
	for i := 1; i < len(costs); i++ {
		cells[2*i], cells[2*i+1] = duration(costs[i].processor), digits(ratioTo(costs[i], costs[i-1]))+"x"
	}
	return cells
}

func growthMissed(name string, sizes []int, costs []usage) (missed []string) {
	for i, u := range costs {
		if i > 0 && ratioTo(u, costs[i-1]) > mostGrowth {
			missed = append(missed, fmt.Sprintf("%s: %d pods cost %.1f times as much as %d, and not at most %d", name, sizes[i], ratioTo(u, costs[i-1]), sizes[i-1], mostGrowth))
		}
		if u.processor >= mostProcessor || u.mebibytes >= mostMebibytes {
			missed = append(missed, fmt.Sprintf("%s: %d pods take %s and %d MiB", name, sizes[i], duration(u.processor), u.mebibytes))
		}
	}
	return missed
}

// planFor runs the program for a row: once for many pods, and else for the median of three runs.
func planFor(ctx context.Context, program, dir string, row growth.Row, pods int) (usage, error) {
	manifests, types := filepath.Join(dir, "pods.json"), filepath.Join(dir, "types.json")
	offers := map[growth.Offer]any{
		growth.ThreeTypes: growth.Types(true), growth.ThreeWithoutPrices: growth.Types(false), growth.CatalogWithPrices: trace.PricedCatalog(),
	}
	if err := errors.Join(writeJSON(manifests, row.Workload(pods)...), writeJSON(types, offers[row.Offer])); err != nil {
		return usage{}, err
	}
	if row.Offer == growth.Catalog {
		types = "*"
	}
	runs := make([]usage, 3)
	if pods > 10_000 {
		runs = runs[:1]
	}
	for i := range runs {
		var complaints bytes.Buffer
		cmd := exec.CommandContext(ctx, program, append([]string{"simulate", "-f", manifests, "--instance-types", types}, row.Flags...)...)
		cmd.Stderr = &complaints
		err := cmd.Run()
		switch left := cmd.ProcessState.ExitCode() == notAllPlaced; {
		case row.Leaves && err == nil:
			return usage{}, errors.New("all pods were placed, and some should not be")
		case err != nil && (!row.Leaves || !left):
			return usage{}, fmt.Errorf("%w: %s", err, &complaints)
		}
		state := cmd.ProcessState
		runs[i] = usage{state.UserTime() + state.SystemTime(), state.SysUsage().(*syscall.Rusage).Maxrss >> 10}
	}
	slices.SortFunc(runs, func(a, b usage) int { return cmp.Compare(a.processor, b.processor) })
	return runs[len(runs)/2], nil
}

// writeJSON writes objects to a file, one after another.
func writeJSON[T any](path string, objects ...T) (err error) {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	w := bufio.NewWriter(f)
	for _, object := range objects {
		if err := json.NewEncoder(w).Encode(object); err != nil {
			return err
		}
	}
	return w.Flush()
}
