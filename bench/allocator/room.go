package main

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/bench/allocator/internal/measure"
	"apportion.dev/apportion/bench/allocator/internal/setting"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// roomNodes is the size of the cluster, and roomTarget the most CPU that a search in it may take.
const (
	roomNodes  = 1000
	roomTarget = 1500 * time.Millisecond
)

// roomRow is a search for room in a cluster whose GPUs are all in use.
type roomRow struct {
	name string
	// gaps leaves room for small shares and partitions.
	gaps bool
	// template is that of the pending pod's claim.
	template string
	priority int32
	// evict and move say which ways are searched, and found whether they have room.
	evict, move, found bool
}

func roomRows() []roomRow {
	return []roomRow{
		{name: "room: evict for 1 GPU", template: setting.WholeGPU, priority: 1000, evict: true, found: true},
		{name: "room: evict for a 3g.40gb partition", template: "3g.40gb", priority: 1000, evict: true, found: true},
		{name: "room: evict for 4 GPUs", template: setting.FourGPUs, priority: 1000, evict: true, found: true},
		{name: "room: neither, for 8 GPUs", template: setting.EightGPUs, priority: 100, evict: true, move: true},
		{name: "room: no move, for 1 GPU", template: setting.WholeGPU, priority: 1000, move: true},
		{name: "room: move for 1 GPU", gaps: true, template: setting.WholeGPU, priority: 1000, move: true, found: true},
		{name: "room: move for 4 GPUs", gaps: true, template: setting.FourGPUs, priority: 1000, move: true, found: true},
		{name: "room: evict and move for 1 GPU", gaps: true, template: setting.WholeGPU, priority: 1000, evict: true, move: true, found: true},
	}
}

// searchForRoom measures reading a cluster and one search in it, with empty caches.
func searchForRoom(ctx context.Context, o options, out, progress io.Writer) (missed []string, _ error) {
	t := newTable("1,000 nodes of 8 H100", "pods", "answer", "CPU", "memory", "target")
	var in *simulate.Input
	gaps, rounds := false, 5
	if o.short {
		rounds = 1
	}
	for _, r := range roomRows() {
		if !o.run.MatchString(r.name) {
			continue
		}
		fmt.Fprintln(progress, r.name)
		if in == nil || gaps != r.gaps {
			var err error
			if in, err = setting.BusyCluster(roomNodes, setting.Busy{Gaps: r.gaps}); err != nil {
				return nil, err
			}
			gaps = r.gaps
		}
		result, answer, err := r.measure(ctx, in, rounds)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", r.name, err)
		}
		t.add(r.name, fmt.Sprint(len(in.Pods)), answer, duration(result.Median), memory(result.Bytes), "< "+duration(roomTarget))
		if result.Median >= roomTarget {
			missed = append(missed, fmt.Sprintf("%s: %s, and not under %s", r.name, duration(result.Median), duration(roomTarget)))
		}
	}
	return missed, t.write(out, fmt.Sprintf("Reading the cluster and one search for room, with empty caches; median of %d.", rounds))
}

func (r roomRow) measure(ctx context.Context, in *simulate.Input, rounds int) (result measure.Result, answer string, _ error) {
	for range rounds {
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		start, err := measure.ProcessorTime()
		if err != nil {
			return result, "", err
		}
		if answer, err = r.search(ctx, in, setting.PodFor("urgent", r.template, r.priority)); err != nil {
			return result, "", err
		}
		end, err := measure.ProcessorTime()
		if err != nil {
			return result, "", err
		}
		runtime.ReadMemStats(&after)
		result.Times, result.Bytes = append(result.Times, end-start), after.TotalAlloc-before.TotalAlloc
	}
	result.Median = measure.Median(result.Times)
	return result, answer, nil
}

// search fails on a wrong answer, and on one that the limit has cut short.
func (r roomRow) search(ctx context.Context, in *simulate.Input, pod *corev1.Pod) (words string, _ error) {
	search, err := room.New(ctx, in, room.Options{})
	if err != nil {
		return "", err
	}
	var a room.Answer
	switch {
	case r.evict && r.move:
		a, err = search.Find(ctx, pod)
	case r.evict:
		a.Evict, a.NoEvict, err = search.Evict(ctx, pod)
	default:
		a.Move, a.NoMove, err = search.Move(ctx, pod)
	}
	if err != nil {
		return "", err
	}
	for _, found := range []*room.Room{a.Evict, a.Move} {
		if found == nil {
			continue
		}
		if !r.found || found.Limited {
			return "", fmt.Errorf("the search found %+v", found)
		}
		words += fmt.Sprintf(", %d to end", len(found.Pods))
	}
	for _, reason := range []*room.Reason{a.NoEvict, a.NoMove} {
		if reason == nil {
			continue
		}
		if r.found || reason.Kind == room.LimitReached {
			return "", fmt.Errorf("the search found no room: %+v", reason)
		}
		words += ", " + string(reason.Kind)
	}
	return words[len(", "):], nil
}
