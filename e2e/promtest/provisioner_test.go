package promtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestTheAlertsAboutTheProvisioner(t *testing.T) {
	start := time.Now().Add(-observed).Truncate(time.Second)
	provisioner := &scraped{}
	// Machines are not used in the minutes 5 and 15, and a launch fails in minute 8. The provisioner
	// restarts in minute 12, hangs from minute 20 to 35, and is down from minute 45 on. A standby does nothing.
	for minute := range 60 {
		sample := func(name, labels string, value int) {
			fmt.Fprintf(&provisioner.text, "test_%s{scraped=\"apportion-provisioner\",%s} %d %d\n", name, labels, value, start.Add(time.Duration(minute)*time.Minute).UnixMilli())
		}
		within := func(from, to int) int {
			if minute >= from && minute < to {
				return 1
			}
			return 0
		}
		sample("up", `pod="leader"`, within(0, 45))
		if minute < 45 {
			sample("rounds_total", `pod="leader"`, (min(minute, 20)+max(minute-35, 0))-12*within(12, 60))
			sample("rounds_total", `pod="standby"`, 0)
			sample("events_total", `reason="NodeNotUsed"`, within(5, 12)+within(15, 60))
			sample("events_total", `reason="LaunchFailed"`, within(8, 12))
			sample("events_total", `reason="NodePlanned"`, minute)
		}
	}
	s := store(t, []*scraped{provisioner})
	// The Prometheus of the test has a job and a metric "up" of its own.
	rename := strings.NewReplacer("apportion_provisioner_", "test_", "up{", "test_up{", "job=", "scraped=")
	for minute, want := range map[int][]string{
		3: nil, 10: {"ApportionLaunchesFail"}, 19: {"ApportionMachinesLaunchedInVain"},
		33: {"ApportionMachinesLaunchedInVain", "ApportionProvisionerStuck"}, 40: {"ApportionMachinesLaunchedInVain"},
		50: {"ApportionMachinesLaunchedInVain", "ApportionProvisionerDown"},
	} {
		var got []string
		for name, expression := range expressionsIn(t, "provisioner.yaml") {
			firing, err := s.Query(t.Context(), rename.Replace(expression), start.Add(time.Duration(minute)*time.Minute))
			if err != nil {
				t.Fatal(err)
			}
			if len(firing) > 0 {
				got = append(got, name)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("after %d minutes: %v, want %v", minute, got, want)
		}
	}
}
