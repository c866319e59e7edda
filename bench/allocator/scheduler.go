package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"apportion.dev/apportion/bench/allocator/internal/contender"
	"apportion.dev/apportion/bench/allocator/internal/measure"
	"apportion.dev/apportion/bench/allocator/internal/setting"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
)

// The cluster whose scheduler is measured, and how many of its nodes a pod is tried on.
const (
	fleetNodes = 1000
	triedNodes = 10
)

// ways are what nodes may publish. The others are compared with the first.
func ways() []busynodes.Way {
	few := devicemodel.Policy{Profiles: []string{"1g.10gb", "3g.40gb"}}
	return []busynodes.Way{
		{Name: "no partitions", Policy: devicemodel.Policy{NoPartitions: true}},
		{Name: "all", Unavailable: true},
		{Name: "with room", Policy: devicemodel.Policy{}},
		{Name: "2 profiles, with room", Policy: few},
		{Name: "no shares, with room", Policy: devicemodel.Policy{NoShares: true}},
		{Name: "a pool for each GPU, with room", PoolOfGPU: true},
		{Name: "GPUs first, with room", GPUsFirst: true},
	}
}

// schedulers are kube-scheduler's allocator and ours.
func schedulers() []contender.Contender {
	return []contender.Contender{{Name: "kube-scheduler", Prepare: contender.KubeSchedulerPods}, contender.All()[0]}
}

// scheduler measures what a pod costs for each node on which it is tried, by what the nodes
// publish.
func scheduler(ctx context.Context, o options, out, progress io.Writer) ([]string, error) {
	for _, c := range schedulers() {
		header := []string{c.Name}
		for _, way := range ways() {
			header = append(header, way.Name)
		}
		t := newTable(header...)
		for _, state := range setting.States() {
			cluster := setting.Cluster{Nodes: fleetNodes, Asked: triedNodes, State: state}
			for _, wish := range setting.Wishes() {
				name := state.Name + ": " + wish.Name
				if !o.run.MatchString(name) {
					continue
				}
				if _, err := fmt.Fprintln(progress, c.Name+": "+name); err != nil {
					return nil, err
				}
				cells, err := perNode(ctx, o.plan(), c, cluster, wish)
				if err != nil {
					return nil, fmt.Errorf("%s: %s: %w", c.Name, name, err)
				}
				t.add(append([]string{name}, cells...)...)
			}
		}
		if err := t.write(out, fmt.Sprintf("Processor time of one pod for each node of 8 H100 on which it is tried, in a cluster of %d, by what nodes publish, with the ratio to no partitions.", fleetNodes)); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// perNode returns the cells of one row.
func perNode(ctx context.Context, plan measure.Plan, c contender.Contender, cluster setting.Cluster, wish setting.Wish) ([]string, error) {
	plan.Clock, plan.Deadline = measure.ProcessorTime, time.Minute
	var funcs []measure.Func
	for _, way := range ways() {
		s, err := cluster.Setting(way, wish)
		if err != nil {
			return nil, err
		}
		start, err := c.Prepare(s)
		if err != nil {
			return nil, err
		}
		call, err := start(ctx)
		if err != nil {
			return nil, err
		}
		funcs = append(funcs, checked(way.Name, call, s.Fit))
	}
	results, err := measure.Compare(ctx, plan, funcs...)
	if err != nil {
		return nil, err
	}
	cells := []string{duration(results[0].Median / triedNodes)}
	for _, r := range results[1:] {
		cells = append(cells, fmt.Sprintf("%s %7s", duration(r.Median/triedNodes), ratioOf(r, results[0])))
	}
	return cells, nil
}
