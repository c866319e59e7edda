package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/internal/try/standalone"
	"apportion.dev/apportion/internal/util/child"
)

// callsSettling is how long the daemons run before their calls are counted, so that their first
// readings are over.
const callsSettling = 20 * time.Second

// nvmlCalls prints how often the idle plugin and the idle exporter call NVML in a minute.
func nvmlCalls(ctx context.Context, program, dir string) error {
	const format = "%10v  %-8v  %6v  %15v\n"
	fmt.Println("\nNVML calls in an idle minute (a node with 8 H100):")
	fmt.Printf(format, "partitions", "daemon", "calls", "lookups by UUID")

	for _, partitions := range []int{0, 56} {
		calls, err := idleCalls(ctx, program, dir, partitions)
		if err != nil {
			return fmt.Errorf("count NVML calls with %d partitions: %w", partitions, err)
		}
		for i, daemon := range []string{"plugin", "exporter"} {
			total := 0
			for _, count := range calls[i] {
				total += count
			}
			if total == 0 {
				return fmt.Errorf("the %s did not call NVML for a minute", daemon)
			}
			fmt.Printf(format, partitions, daemon, total, calls[i]["nvmlDeviceGetHandleByUUID"])
		}
	}
	return nil
}

// idleCalls returns the calls of the plugin and of the exporter during a minute in which pods
// hold a number of partitions.
func idleCalls(ctx context.Context, program, dir string, partitions int) (calls [2]map[string]int, err error) {
	p, err := standalone.Start(ctx, standalone.Options{Program: program, Parent: dir, GPUs: "h100-sxm5-80gb:8"})
	if err != nil {
		return calls, err
	}
	defer func() { err = errors.Join(err, p.Stop()) }()
	if err := holdPartitions(ctx, p, partitions); err != nil {
		return calls, err
	}

	command := exec.CommandContext(ctx, filepath.Join(filepath.Dir(program), "apportion-exporter"),
		"--driver-name="+standalone.DriverName, "--kubelet-plugins-directory-path="+p.PluginsDir(),
		"--container-driver-root="+p.Machine().DriverRoot(), "--web.listen-address=127.0.0.1:0")
	exporter, err := child.Start(command, filepath.Join(p.PluginsDir(), "exporter.log"))
	if err != nil {
		return calls, err
	}
	defer func() { err = errors.Join(err, exporter.Stop(os.Interrupt)) }()

	if err := pause(ctx, callsSettling); err != nil {
		return calls, err
	}
	if err := p.Machine().CountCalls(); err != nil {
		return calls, err
	}
	if err := pause(ctx, time.Minute); err != nil {
		return calls, err
	}

	for i, pid := range []int{p.PID(), exporter.PID()} {
		if calls[i], err = p.Machine().Calls(pid); err != nil {
			return calls, err
		}
	}
	return calls, nil
}

// holdPartitions prepares claims for a number of the smallest partitions.
func holdPartitions(ctx context.Context, p *standalone.Plugin, count int) error {
	held := 0
	for _, device := range p.Devices() {
		if held == count || text(device, "profile") != "1g.10gb" {
			continue
		}
		claim, err := p.Allocate(types.UID(fmt.Sprintf("00000000-0000-4000-a000-%012d", held)), device)
		if err != nil {
			return err
		}
		if err := p.Prepare(ctx, claim); err != nil {
			return err
		}
		held++
	}
	if held < count {
		return fmt.Errorf("the plugin published only %d partitions of 1g.10gb", held)
	}
	return nil
}

func pause(ctx context.Context, length time.Duration) error {
	select {
	case <-time.After(length):
	case <-ctx.Done():
	}
	return ctx.Err()
}
