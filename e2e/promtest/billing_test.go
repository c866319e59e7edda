package promtest

import (
	"bytes"
	"context"
	"encoding/csv"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/metrics/exporter"
	"apportion.dev/apportion/pkg/metrics/gpumetrics"
	"apportion.dev/apportion/pkg/ownership"
)

// Jobs of 10 s hold a GPU that draws 300 W for ten minutes, one after the other, from
// five minutes after the exporter's start on.
const (
	jobs       = 60
	jobLength  = 10 * time.Second
	beforeJobs = 5 * time.Minute
	watts      = 300
	// observed is how long the exporter is scraped.
	observed = time.Hour
)

// busyNode is a node with one GPU, which may fall off the bus for a time, and busyOwners its
// driver's ownership service.
type busyNode struct {
	started     time.Time
	lost, found time.Duration
}

type busyOwners struct{}

func (busyNode) Snapshot(context.Context) (inventory.Node, error) { return inventory.Node{}, nil }
func (busyNode) Watch(ctx context.Context, changed func(inventory.Node)) {
	changed(inventory.Node{})
	<-ctx.Done()
}

func (n busyNode) Read(_ context.Context, _ inventory.Node, now time.Time) gpumetrics.Sample {
	after := now.Sub(n.started)
	gpu := gpumetrics.GPUIdentity{UUID: "GPU-1", ModelName: "NVIDIA T"}
	device := gpumetrics.Device{Kind: gpumetrics.GPU, UUID: gpu.UUID, GPU: gpu, Values: []gpumetrics.Value{{Present: true}}}
	if after >= n.lost && after < n.found {
		device.Lost, device.Values[0].Number = true, 79
	} else {
		device.EnergyMillijoules = new(uint64(after.Milliseconds() * watts))
	}
	return gpumetrics.Sample{Time: now, Devices: []gpumetrics.Device{device}}
}

func (busyNode) Current() bool               { return true }
func (busyNode) AwaitResume(context.Context) {}
func (busyNode) SetReopenWanted(bool)        {}

func (busyOwners) Current() (ownership.Snapshot, error) { return ownership.Snapshot{}, nil }
func (busyOwners) Errors() uint64                       { return 0 }
func (busyOwners) Run(ctx context.Context, changed func(ownership.Snapshot)) {
	changed(ownership.Snapshot{Time: time.Now()})
	time.Sleep(beforeJobs)
	for i := range jobs {
		name, now := fmt.Sprintf("job-%d", i), time.Now()
		changed(ownership.Snapshot{Time: now, Owners: []ownership.Owner{{
			Device: ownership.Device{Name: "gpu-1", UUID: "GPU-1", Fraction: 1}, Since: now,
			Claim: ownership.ClaimRef{Namespace: "team", Name: name, UID: types.UID(name)},
			Consumers: []ownership.Consumer{{
				Namespace: "team", Name: name, UID: types.UID(name), State: ownership.Running,
				Workload: &ownership.Workload{APIVersion: "batch/v1", Kind: "Job", Name: name},
			}},
		}}})
		time.Sleep(jobLength)
	}
	changed(ownership.Snapshot{Time: time.Now()})
	<-ctx.Done()
}

// scraped is the text of all scrapes of an exporter at an interval, the first after a
// part of it. Time is simulated; the samples' times are given from another start on. Only the
// metrics are kept whose names match.
type scraped struct {
	interval, first time.Duration
	metrics         *regexp.Regexp
	text            strings.Builder
}

var counters = regexp.MustCompile("_total$")

func (s *scraped) run(t *testing.T, e *exporter.Exporter, start time.Time) {
	time.Sleep(s.first)
	for after := s.first; after <= observed; after += s.interval {
		s.scrape(t, e, start.Add(after))
		time.Sleep(s.interval)
	}
}

func (s *scraped) scrape(t *testing.T, e *exporter.Exporter, at time.Time) {
	families, err := e.Gather()
	if err != nil {
		t.Error(err)
		return
	}
	for _, f := range families {
		if !s.metrics.MatchString(f.GetName()) {
			continue
		}
		for _, m := range f.Metric {
			fmt.Fprintf(&s.text, "%s{scraper=\"%s+%s\"", f.GetName(), s.interval, s.first)
			for _, l := range m.Label {
				fmt.Fprintf(&s.text, ",%s=%q", l.GetName(), l.GetValue())
			}
			fmt.Fprintf(&s.text, "} %v %d\n", m.Counter.GetValue()+m.Gauge.GetValue(), at.UnixMilli())
		}
	}
}

// observe runs an exporter for an hour of simulated time, scraped by several at once.
func observe(t *testing.T, start time.Time, node busyNode, scrapers []*scraped) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		node.started = time.Now()
		e := exporter.New(exporter.Options{Hostname: "node-a", Fields: []gpumetrics.Field{{Name: "DCGM_FI_DEV_XID_ERRORS", Help: "Last.", Type: gpumetrics.Gauge}}})
		var running, scraping sync.WaitGroup
		running.Go(func() {
			if err := e.Run(ctx, node, node, busyOwners{}); err != nil {
				t.Error(err)
			}
		})
		for _, s := range scrapers {
			scraping.Go(func() { s.run(t, e, start) })
		}
		scraping.Wait()
		cancel()
		running.Wait()
	})
}

// store starts a Prometheus that has what was scraped, until the test ends.
func store(t *testing.T, scrapers []*scraped) *Server {
	t.Helper()
	var once sync.Once
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		once.Do(func() {
			for _, s := range scrapers {
				_, _ = w.Write([]byte(s.text.String()))
			}
		})
	}))
	t.Cleanup(target.Close)
	s, err := Start(t.Context(), Options{Binary: binary(t), Dir: t.TempDir(), Interval: 10 * time.Second, Targets: []string{strings.TrimPrefix(target.URL, "http://")}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	})
	if err := s.WaitScrapes(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	return s
}

// TestShortJobsAreBilled has a Prometheus with its default settings count the time and
// energy of jobs that are shorter than its scrape interval. Its data are those of two
// scrapers at each interval, with an hour's samples in one scrape.
func TestShortJobsAreBilled(t *testing.T) {
	const second = time.Second
	scrapers := []*scraped{
		{interval: 15 * second, first: 4 * second, metrics: counters}, {interval: 15 * second, first: 11 * second, metrics: counters},
		{interval: 60 * second, first: 7 * second, metrics: counters}, {interval: 60 * second, first: 51 * second, metrics: counters},
	}
	start := time.Now().Add(-observed).Truncate(second)
	observe(t, start, busyNode{}, scrapers)
	s := store(t, scrapers)
	held := (jobs * jobLength).Seconds()
	ended := start.Add(beforeJobs + jobs*jobLength)
	for _, bill := range []struct {
		metric, over string
		at           time.Time
		want         float64
	}{
		{"apportion_namespace_gpu_seconds_total", "10m", ended, held},
		{"apportion_namespace_energy_joules_total", "10m", ended, held * watts},
		{"apportion_namespace_gpu_seconds_total", "1h", start.Add(observed), held},
		{"apportion_namespace_energy_joules_total", "1h", start.Add(observed), held * watts},
		{"apportion_workload_gpu_seconds_total", "1h", start.Add(observed), held},
		{"apportion_workload_energy_joules_total", "1h", start.Add(observed), held * watts},
	} {
		billed, err := s.Query(t.Context(), fmt.Sprintf(`sum by (scraper) (increase(%s{namespace="team"}[%s]))`, bill.metric, bill.over), bill.at)
		if err != nil {
			t.Fatal(err)
		}
		if len(billed) != len(scrapers) {
			t.Errorf("%s over %s: %d scrapers, want %d", bill.metric, bill.over, len(billed), len(scrapers))
		}
		for _, one := range billed {
			got := one.Samples[0].Value
			t.Logf("%s over %s, scraped every %s: %.1f %% of %.0f", bill.metric, bill.over, one.Labels["scraper"], 100*got/bill.want, bill.want)
			if math.Abs(got/bill.want-1) > 0.02 {
				t.Errorf("%s over %s, scraped every %s: billed %.1f, want %.1f", bill.metric, bill.over, one.Labels["scraper"], got, bill.want)
			}
		}
	}
}

// TestTheGuidesCommandPrintsAMonthAsCSV runs the command with curl and jq. Only its date is changed.
func TestTheGuidesCommandPrintsAMonthAsCSV(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guides/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	script := regexp.MustCompile("(?s)```sh\n(curl [^`]*@csv.*?)```").FindSubmatch(guide)
	if script == nil {
		t.Fatal("the guide has no command that prints CSV")
	}

	scrapers := []*scraped{{interval: 30 * time.Second, first: 4 * time.Second, metrics: counters}}
	start := time.Now().Add(-observed).Truncate(time.Second)
	observe(t, start, busyNode{}, scrapers)
	s := store(t, scrapers)

	monthEnds := start.Add(observed).UTC().Format(time.RFC3339)
	command := exec.CommandContext(t.Context(), "bash", "-o", "pipefail", "-c", strings.Replace(string(script[1]), "2027-02-01T00:00:00Z", monthEnds, 1))
	command.Env = []string{"PATH=" + os.Getenv("PATH"), "PROMETHEUS_URL=" + s.client.URL("", nil).String()}
	command.Stderr = t.Output()
	output, err := command.Output()
	if err != nil {
		t.Fatal(err)
	}

	rows, err := csv.NewReader(bytes.NewReader(output)).ReadAll()
	if err != nil || len(rows) != 1 || len(rows[0]) != 3 {
		t.Fatalf("the command prints %q (%v)", output, err)
	}
	hours, err := strconv.ParseFloat(rows[0][2], 64)
	if want := (jobs * jobLength).Hours(); err != nil || rows[0][0] != "team" || rows[0][1] != "NVIDIA T" || math.Abs(hours/want-1) > 0.02 {
		t.Errorf("the command prints %q, want %.3f hours for team", output, want)
	}
}
