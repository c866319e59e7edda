package promtest

import (
	"fmt"
	"testing"
	"time"
)

func TestTheAlertAboutAnIdleGPU(t *testing.T) {
	start := time.Now().Add(-observed).Truncate(time.Second)
	exporter := &scraped{}
	// The notebook has been idle for 100 minutes at the start, and works from minute 40 on.
	for minute := range 60 {
		idle := 0
		if minute < 40 {
			idle = (100 + minute) * 60
		}
		fmt.Fprintf(&exporter.text, "apportion_idle_seconds{Hostname=\"a\",namespace=\"team\",pod=\"notebook\",claim=\"c\",device=\"gpu-1\"} %d %d\n",
			idle, start.Add(time.Duration(minute)*time.Minute).UnixMilli())
	}
	s := store(t, []*scraped{exporter})
	for minute, want := range map[int]bool{5: false, 20: false, 21: true, 39: true, 41: false} {
		firing, err := s.Query(t.Context(), expressionsOfAlerts(t)["ApportionGPUIdle"], start.Add(time.Duration(minute)*time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		if len(firing) == 1 != want || want && (firing[0].Labels["pod"] != "notebook" || firing[0].Samples[0].Value != float64(100+minute)*60) {
			t.Errorf("after %d minutes: %v, want that it fires: %t", minute, firing, want)
		}
	}
}
