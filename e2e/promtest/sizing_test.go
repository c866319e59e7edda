package promtest

import (
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestRightSizingKeepsPodsWithoutAControllerApart(t *testing.T) {
	var samples scraped
	at := time.Now().Add(-time.Minute)
	for labels, usedGiB := range map[string]int{`pod="small"`: 1, `pod="large"`: 29, `pod="a",workload="server"`: 3, `pod="b",workload="server"`: 9} {
		for kind, gib := range map[string]int{"requested": 30, "used": usedGiB} {
			fmt.Fprintf(&samples.text, "apportion_share_memory_%s_bytes{namespace=\"team\",container=\"main\",%s} %d %d\n", kind, labels, gib<<30, at.UnixMilli())
		}
	}
	s := store(t, []*scraped{&samples})
	guide, err := os.ReadFile("../../docs/guides/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}

	got := map[string][]float64{}
	for _, query := range regexp.MustCompile("```promql\n([^`]*apportion_share_memory_used_bytes[^`]*7d[^`]*)").FindAllStringSubmatch(string(guide), -1) {
		all, err := s.Query(t.Context(), query[1], at.Add(time.Second))
		if err != nil {
			t.Fatal(err)
		}
		for _, series := range all {
			name := series.Labels["workload"] + series.Labels["pod"]
			got[name] = append(got[name], series.Samples[0].Value)
		}
	}

	// What is unused, and the peak plus a fifth.
	if diff := cmp.Diff(map[string][]float64{"small": {29, 2}, "large": {1, 35}, "server": {21, 11}}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
