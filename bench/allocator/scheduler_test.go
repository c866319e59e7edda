package main

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/bench/allocator/internal/contender"
	"apportion.dev/apportion/bench/allocator/internal/measure"
	"apportion.dev/apportion/bench/allocator/internal/setting"
	"apportion.dev/apportion/bench/allocator/kubescheduler"
)

// TestFleet has kube-scheduler's allocator and ours answer each case, whatever is published.
func TestFleet(t *testing.T) {
	for _, c := range slices.Concat(setting.Headline(), setting.OtherCases()) {
		small := setting.Cluster{Nodes: 2, Asked: 1, State: c.State}
		for _, way := range ways() {
			s, err := small.Setting(way, c.Wish)
			if err != nil {
				t.Fatal(err)
			}
			start, err := contender.All()[0].Prepare(s)
			if err != nil {
				t.Fatal(err)
			}
			call, err := start(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if err := checked("Apportion", call, s.Fit)(t.Context()); err != nil {
				t.Errorf("%s: %s: %v", c.Name(), way.Name, err)
			}

			cluster, err := small.ForKubeScheduler(way, c.Wish)
			if err != nil {
				t.Fatal(err)
			}
			job := kubescheduler.Job{Clusters: []kubescheduler.Cluster{cluster}}
			if _, err := job.Measure(t.Context(), contender.KubeScheduler137); err != nil {
				t.Errorf("%s: %v", c.Name(), err)
			}
		}
	}
}

func TestTheHeadlinesClusterIsSevenEighthsFull(t *testing.T) {
	for i, held := range []int{0, 4, 7} {
		job, err := jobOf(setting.Headline()[i], 1)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range job.Clusters {
			onFirst := 0
			for _, result := range c.Held {
				if result.Pool == c.Nodes[0].Name {
					onFirst++
				}
				if shared := result.ShareID != nil; shared == strings.HasPrefix(c.Name, "no shares") {
					t.Fatalf("%s: a GPU is held as a share: %t", c.Name, shared)
				}
			}
			if want := 995*7 + 5*held; len(c.Held) != want || onFirst != held {
				t.Errorf("%s: %d GPUs are held, %d on a node that is tried; want %d and %d", c.Name, len(c.Held), onFirst, want, held)
			}
		}
	}
}

func TestAJobSurvivesTheWayToAnotherProcess(t *testing.T) {
	c := setting.Headline()[2]
	cluster, err := setting.Cluster{Nodes: 2, Asked: 1, State: c.State}.ForKubeScheduler(ways()[1], c.Wish)
	if err != nil {
		t.Fatal(err)
	}
	serve := func() (results []measure.Result, err error) {
		input, err := json.Marshal(kubescheduler.Job{Rounds: 3, Clusters: []kubescheduler.Cluster{cluster}})
		if err != nil {
			t.Fatal(err)
		}
		var output bytes.Buffer
		if err := kubescheduler.Serve(t.Context(), bytes.NewReader(input), &output, contender.KubeScheduler137); err != nil {
			return nil, err
		}
		err = json.Unmarshal(output.Bytes(), &results)
		return results, err
	}
	if results, err := serve(); err != nil || len(results) != 1 || len(results[0].Times) != 3 || results[0].Median <= 0 {
		t.Errorf("got %+v, %v; want one result of 3 rounds", results, err)
	}
	cluster.Fit = 0
	if _, err := serve(); err == nil || !strings.Contains(err.Error(), "fits on 1 nodes, want 0") {
		t.Errorf("a wrong answer gave the error %v", err)
	}
}
