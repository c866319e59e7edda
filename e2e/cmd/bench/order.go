package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"text/tabwriter"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/try/standalone"
)

// sliceWrites is what an event caused to be written.
type sliceWrites struct {
	event string
	standalone.Amount
}

// orders counts the writes of slices with each order of publishing.
func orders(ctx context.Context, program, dir string) error {
	usual, err := writesWith(ctx, program, dir, "WHOLE_GPUS_FIRST=false")
	if err != nil {
		return fmt.Errorf("the default order: %w", err)
	}
	wholeFirst, err := writesWith(ctx, program, dir, "WHOLE_GPUS_FIRST=true")
	if err != nil {
		return fmt.Errorf("whole GPUs first: %w", err)
	}
	fmt.Println("\nwrites of slices, by the order of publishing (a node with 8 H100):")
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "when\tdefault\tbytes\twhole GPUs first\tbytes")
	for i, u := range usual {
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\n", u.event, u.Requests, u.Bytes, wholeFirst[i].Requests, wholeFirst[i].Bytes)
	}
	return w.Flush()
}

// writesWith takes a plugin with a setting through the events.
func writesWith(ctx context.Context, program, dir, setting string) (all []sliceWrites, err error) {
	p, err := standalone.Start(ctx, standalone.Options{Program: program, Parent: dir, GPUs: "h100-sxm5-80gb:8", Environment: []string{setting}})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, p.Stop()) }()
	b := &bench{Plugin: p}
	gpus, partitions := b.wholeGPUs(), b.partitions()
	var claim *resourceapi.ResourceClaim
	take := func(device resourceapi.Device) func() error {
		return func() (err error) {
			if claim, err = p.Allocate(types.UID(fmt.Sprintf("00000000-0000-4000-a000-%012d", len(all))), device); err != nil {
				return err
			}
			return p.Prepare(ctx, claim)
		}
	}
	end := func() error { return p.Unprepare(ctx, claim) }
	fault := func(gpu resourceapi.Device) func() error {
		// An uncontained memory error.
		return func() error { return p.Machine().RaiseXID(text(gpu, "uuid"), 95) }
	}
	seen := standalone.Traffic{}
	for _, event := range []struct {
		name string
		do   func() error
	}{
		{"the node starts", func() error { return nil }},
		{"a claim takes GPU 0", take(gpus[0])}, {"it ends", end},
		{"a claim takes GPU 7", take(gpus[7])}, {"it ends", end},
		{"a claim takes a partition of GPU 7", take(partitions[7])}, {"it ends", end},
		{"GPU 0 gets a taint", fault(gpus[0])},
		{"GPU 7 gets a taint", fault(gpus[7])},
	} {
		now, err := writesAfter(ctx, p, seen, event.do)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", event.name, err)
		}
		all, seen = append(all, sliceWrites{event.name, now.Since(seen).Of("resourceslices")}), now
	}
	return all, nil
}

// writesAfter returns the traffic once an event has caused slices to be written, and no more are.
func writesAfter(ctx context.Context, p *standalone.Plugin, before standalone.Traffic, event func() error) (standalone.Traffic, error) {
	if err := event(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		now, err := p.Quiet(ctx, silence)
		if err != nil {
			return nil, fmt.Errorf("wait for slices to be written: %w", err)
		}
		if now.Since(before).Of("resourceslices").Requests > 0 {
			return now, nil
		}
	}
}
