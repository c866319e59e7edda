package promtest

import (
	"fmt"
	"math"
	"os"
	"regexp"
	"testing"
	"time"
)

// For two hours, each team holds half a GPU. That of team late is idle in the second hour.
func TestTheGuidesQueryGivesTheIdleHoursOfEachTeam(t *testing.T) {
	var held, idle scraped
	start := time.Now().Add(-3 * time.Hour).Truncate(time.Minute)
	for team, busyFor := range map[string]int{"busy": 7200, "late": 3600, "idle": 0} {
		labels := fmt.Sprintf(`{namespace=%q,claim="c",device="gpu-0"}`, team)
		for second := 0; second <= 7200; second += 30 {
			at := start.Add(time.Duration(second) * time.Second).UnixMilli()
			fmt.Fprintf(&held.text, "apportion_allocated_gpu_seconds_total%s %d %d\n", labels, second/2, at)
			fmt.Fprintf(&idle.text, "apportion_idle_seconds%s %d %d\n", labels, max(0, second-busyFor), at)
		}
	}
	guide, err := os.ReadFile("../../docs/guides/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}

	query := regexp.MustCompile("```promql\n([^`]*apportion_idle_seconds[^`]*)").FindSubmatch(guide)[1]
	all, err := store(t, []*scraped{&held, &idle}).Query(t.Context(), string(query), start.Add(2*time.Hour))
	if err != nil || len(all) != 2 {
		t.Fatalf("the query gives %v, %v", all, err)
	}
	for _, series := range all {
		want := map[string]float64{"late": 0.5, "idle": 1}[series.Labels["namespace"]]
		if got := series.Samples[0].Value; math.Abs(got-want) > 0.02 {
			t.Errorf("%v has %f idle hours, want %f", series.Labels, got, want)
		}
	}
}
