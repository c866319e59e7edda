package main

import (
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

	"apportion.dev/apportion/bench/allocator/internal/trace"
)

// command measures "apportion simulate" as a whole: start, files, catalog, plan and output.
func command(ctx context.Context, o options, out, progress io.Writer) (missed []string, err error) {
	if !o.run.MatchString("simulate") {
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
	priced := filepath.Join(dir, "types.json")
	types, err := json.Marshal(trace.PricedCatalog())
	if err := errors.Join(err, os.WriteFile(priced, types, 0o600)); err != nil {
		return nil, err
	}
	t := newTable("apportion simulate", "CPU", "memory", "target")
	// There is no peer, so the limits of CPU are twice the slowest run that was seen.
	for _, row := range []struct {
		name, types string
		objects     []any
		under       time.Duration
		mebibytes   int64
	}{
		{"100 pods of 11 Deployments", "*", trace.Deployments(100), 1500 * time.Millisecond, 150},
		{"5,000 pods of 11 Deployments", "*", trace.Deployments(5000), 6 * time.Second, 300},
		{"5,000 pods of 11 Deployments, with prices", priced, trace.Deployments(5000), 7 * time.Second, 300},
		{"5,000 Pods and their claims in random order", "*", trace.Objects(5000), 9 * time.Second, 300},
	} {
		var runs []usage
		for range 5 {
			u, err := simulateOnce(exec.CommandContext(ctx, program, "simulate", "-f", "-", "--instance-types", row.types), row.objects)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", row.name, err)
			}
			runs = append(runs, u)
		}
		slices.SortFunc(runs, func(a, b usage) int { return cmp.Compare(a.processor, b.processor) })
		u, target := runs[len(runs)/2], fmt.Sprintf("< %s, %d MiB", duration(row.under), row.mebibytes)
		t.add(row.name, duration(u.processor), fmt.Sprintf("%d MiB", u.mebibytes), target)
		if u.processor >= row.under || u.mebibytes >= row.mebibytes {
			missed = append(missed, row.name+": not "+target)
		}
	}
	return missed, t.write(out, "The program over the whole catalog, for whole GPUs, partitions and shares; median of 5 runs.")
}

// buildProgram builds apportion into a directory, and returns its path.
func buildProgram(ctx context.Context, dir string, progress io.Writer) (string, error) {
	program := filepath.Join(dir, "apportion")
	build := exec.CommandContext(ctx, "go", "build", "-C", "../..", "-tags=grpcnotrace", "-o", program, "./cmd/apportion")
	build.Stderr = progress
	return program, build.Run()
}

type usage struct {
	processor time.Duration
	mebibytes int64
}

func simulateOnce(cmd *exec.Cmd, objects []any) (usage, error) {
	var input, complaints bytes.Buffer
	for _, object := range objects {
		input.WriteString("---\n")
		if err := json.NewEncoder(&input).Encode(object); err != nil {
			return usage{}, err
		}
	}
	cmd.Stdin, cmd.Stderr = &input, &complaints
	if err := cmd.Run(); err != nil {
		return usage{}, fmt.Errorf("%w: %s", err, &complaints)
	}
	state := cmd.ProcessState
	return usage{state.UserTime() + state.SystemTime(), state.SysUsage().(*syscall.Rusage).Maxrss >> 10}, nil
}
