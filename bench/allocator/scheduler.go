package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"

	"apportion.dev/apportion/bench/allocator/internal/contender"
	"apportion.dev/apportion/bench/allocator/internal/measure"
	"apportion.dev/apportion/bench/allocator/internal/setting"
	"apportion.dev/apportion/bench/allocator/kubescheduler"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
)

// The cluster whose scheduler is measured, and how many of its nodes a pod is tried on.
const (
	fleetNodes = 1000
	triedNodes = 5
)

// mostRounds keeps the tables to minutes: one pod can take a tenth of a second.
const mostRounds = 15

// ways are what nodes may publish. The others are compared with the first.
func ways() []busynodes.Way {
	return []busynodes.Way{
		{Name: "no partitions", Policy: devicemodel.Policy{NoPartitions: true}},
		{Name: "default"},
		{Name: "whole GPUs first", Policy: devicemodel.Policy{WholeGPUsFirst: true}},
		{Name: "2 profiles", Policy: devicemodel.Policy{Profiles: []string{"1g.10gb", "3g.40gb"}}},
		{Name: "no shares", Policy: devicemodel.Policy{NoShares: true}},
		{Name: "no shares, whole GPUs first", Policy: devicemodel.Policy{NoShares: true, WholeGPUsFirst: true}},
		{Name: "unavailable too", Unavailable: true},
	}
}

// release is a version of kube-scheduler's allocator.
type release struct {
	name    string
	measure func(context.Context, kubescheduler.Job) ([]measure.Result, error)
}

// releases are the one in this program and, if the options name its program, the next.
func (o options) releases() []release {
	all := []release{{"1.37", func(ctx context.Context, job kubescheduler.Job) ([]measure.Result, error) {
		return job.Measure(ctx, contender.KubeScheduler137)
	}}}
	if o.kube138 == "" {
		return all
	}
	return append(all, release{"1.38", func(ctx context.Context, job kubescheduler.Job) ([]measure.Result, error) {
		return measureIn(ctx, o.kube138, job)
	}})
}

// measureIn gives a job to a program that calls [kubescheduler.Serve].
func measureIn(ctx context.Context, program string, job kubescheduler.Job) ([]measure.Result, error) {
	input, err := json.Marshal(job)
	if err != nil {
		return nil, fmt.Errorf("write the job: %w", err)
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &stderr
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("run %s: %w: %s", program, err, bytes.TrimSpace(stderr.Bytes()))
	}
	var results []measure.Result
	if err := json.Unmarshal(output, &results); err != nil {
		return nil, fmt.Errorf("read the results of %s: %w", program, err)
	}
	if len(results) != len(job.Clusters) {
		return nil, fmt.Errorf("%s gave %d results for %d clusters", program, len(results), len(job.Clusters))
	}
	return results, nil
}

// headline measures one GPU in a cluster that is seven eighths full.
func headline(ctx context.Context, o options, out, progress io.Writer) ([]string, error) {
	return nil, costTable(ctx, o, out, progress, setting.Headline(), "that is seven eighths full")
}

// scheduler measures other claims, and other states of the cluster.
func scheduler(ctx context.Context, o options, out, progress io.Writer) ([]string, error) {
	return nil, costTable(ctx, o, out, progress, setting.OtherCases(), "with other claims and in other states")
}

// costTable prints what a pod costs for each node on which it is tried, by what the nodes publish.
func costTable(ctx context.Context, o options, out, progress io.Writer, cases []setting.Case, about string) error {
	header := []string{"node: claim", "Kubernetes"}
	for _, way := range ways() {
		header = append(header, way.Name)
	}
	t := newTable(header...)
	for _, c := range cases {
		if !o.run.MatchString(c.Name()) {
			continue
		}
		if _, err := fmt.Fprintln(progress, c.Name()); err != nil {
			return err
		}
		job, err := jobOf(c, min(o.plan().Rounds, mostRounds))
		if err != nil {
			return fmt.Errorf("%s: %w", c.Name(), err)
		}
		for _, r := range o.releases() {
			results, err := r.measure(ctx, job)
			if err != nil {
				return fmt.Errorf("%s: Kubernetes %s: %w", c.Name(), r.name, err)
			}
			cells := []string{c.Name(), r.name, duration(results[0].Median / triedNodes)}
			for _, result := range results[1:] {
				cells = append(cells, fmt.Sprintf("%s %7s", duration(result.Median/triedNodes), ratioOf(result, results[0])))
			}
			t.add(cells...)
		}
	}
	return t.write(out, fmt.Sprintf("Processor time of kube-scheduler's allocator for one pod on one node of 8 H100, in a cluster of %d %s, with the ratio to no partitions.", fleetNodes, about))
}

// jobOf has a cluster for each way.
func jobOf(c setting.Case, rounds int) (kubescheduler.Job, error) {
	job := kubescheduler.Job{Rounds: rounds}
	for _, way := range ways() {
		cluster, err := setting.Cluster{Nodes: fleetNodes, Asked: triedNodes, State: c.State}.ForKubeScheduler(way, c.Wish)
		if err != nil {
			return kubescheduler.Job{}, err
		}
		job.Clusters = append(job.Clusters, cluster)
	}
	return job, nil
}
