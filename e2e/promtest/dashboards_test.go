package promtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/metrics/exporter"
	"apportion.dev/apportion/pkg/metrics/gpumetrics"
	"apportion.dev/apportion/pkg/ownership"
)

// The node has four GPUs that draw 300 W each. Pods come and go on the first two, and keep one busy.
// The third is lost at some time, and the fourth then has a fault that only the kubelet plugin knows.
const (
	restartAt = 10 * time.Minute
	breaksAt  = 15 * time.Minute
	shownFor  = 20 * time.Minute
	// tolerance is for rates over 45 seconds of values that are up to five seconds old.
	tolerance = 1.12
)

// podAt names the pod that holds two GPUs. One runs for 200 of every 240 seconds.
func podAt(after time.Duration) string {
	if after%(4*time.Minute) < 40*time.Second {
		return ""
	}
	return fmt.Sprint("job-", int(after/(4*time.Minute)))
}

func ownersAt(after time.Duration) (owners []ownership.Owner) {
	name := podAt(after)
	for i := 0; i < 2 && name != ""; i++ {
		owners = append(owners, ownership.Owner{
			Device: ownership.Device{Name: fmt.Sprint("gpu-", i), UUID: fmt.Sprint("GPU-", i), Fraction: 1},
			Claim:  ownership.ClaimRef{Namespace: name, Name: name, UID: types.UID(name)},
			Consumers: []ownership.Consumer{{
				Namespace: name, Name: name, UID: types.UID(name), State: ownership.Running,
				Containers: []ownership.Container{{Name: "main", ID: "containerd://main"}}, Workload: &ownership.Workload{Kind: "Job", Name: name},
			}},
		})
	}
	return owners
}

func devicesAt(after time.Duration) (devices []gpumetrics.Device) {
	for i, busy := range []float64{100, 0, 0, 0} {
		gpu := gpumetrics.GPUIdentity{Index: i, ModelName: "NVIDIA L40", UUID: fmt.Sprint("GPU-", i)}
		device := gpumetrics.Device{Kind: gpumetrics.GPU, UUID: gpu.UUID, GPU: gpu, Lost: i == 2 && after >= breaksAt}
		if !device.Lost {
			device.Values = []gpumetrics.Value{{Present: true, Number: watts}, {Present: true, Number: busy}}
			device.EnergyMillijoules = new(uint64(after.Milliseconds() * watts))
		}
		devices = append(devices, device)
	}
	return devices
}

// recordNode scrapes the node's exporter every 15 seconds of simulated time.
func recordNode(t *testing.T, start time.Time) *scraped {
	s := &scraped{metrics: regexp.MustCompile("")}
	synctest.Test(t, func(t *testing.T) {
		var e *exporter.Exporter
		for after := time.Duration(0); after <= shownFor; after += time.Second {
			if after == 0 || after == restartAt {
				e = exporter.New(exporter.Options{Hostname: "node-a", Fields: []gpumetrics.Field{
					{Name: "DCGM_FI_DEV_POWER_USAGE", Type: gpumetrics.Gauge}, {Name: "DCGM_FI_DEV_GPU_UTIL", Type: gpumetrics.Gauge},
				}})
				s.first = after // The new pod is another target.
			}
			if after%(5*time.Second) == 0 {
				e.SetOwners(ownership.Snapshot{Time: time.Now(), Owners: ownersAt(after)}, time.Now())
				e.Update(gpumetrics.Sample{Time: time.Now(), Devices: devicesAt(after)})
			}
			if after%(15*time.Second) == 7*time.Second {
				s.scrape(t, e, start.Add(after))
			}
			if after%(15*time.Second) == 0 && after >= breaksAt+2*time.Minute {
				fmt.Fprintf(&s.text, "apportion_device_health{uuid=\"GPU-3\",state=\"Fabric\"} 1 %d\n", start.Add(after).UnixMilli())
				fmt.Fprintf(&s.text, "apportion_device_not_ready{uuid=\"GPU-2\",reason=\"NVMLNotAnswering\"} 1 %d\n", start.Add(after).UnixMilli())
			}
			time.Sleep(time.Second)
		}
	})
	return s
}

// panelQueries returns the queries of all panels by "dashboard/title", with every node and namespace selected.
func panelQueries(t *testing.T) map[string][]string {
	variables := strings.NewReplacer("$__rate_interval", "1m", "$__range", "1h", "$node", ".*", "$namespace", ".*", "$workload", ".*", "$gpu", ".*")
	queries := map[string][]string{}
	for _, name := range []string{"gpu", "namespace", "node", "workload"} {
		var dashboard struct {
			Panels []struct {
				Title   string
				Targets []struct{ Expr string }
			}
		}
		text, err := os.ReadFile("../../deployments/helm/apportion/dashboards/" + name + ".json")
		if err := errors.Join(err, json.Unmarshal(text, &dashboard)); err != nil {
			t.Fatal(err)
		}
		for _, panel := range dashboard.Panels {
			for _, target := range panel.Targets {
				queries[name+"/"+panel.Title] = append(queries[name+"/"+panel.Title], variables.Replace(target.Expr))
			}
		}
	}
	return queries
}

func TestTheDashboardsTellTheTruth(t *testing.T) {
	start := time.Now().Add(-shownFor).Truncate(time.Second)
	s := store(t, []*scraped{recordNode(t, start)})
	queries := panelQueries(t)
	for name, expression := range expressionsOfAlerts(t) {
		queries[name] = []string{expression}
	}
	want := func(aggregation, panel string, after time.Duration, least, most float64) {
		t.Helper()
		if len(queries[panel]) == 0 {
			t.Errorf("there is no %s", panel)
		}
		for _, query := range queries[panel] {
			got, err := s.Query(t.Context(), aggregation+"("+query+") or vector(0)", start.Add(after))
			if err != nil || got[0].Samples[0].Value < least || got[0].Samples[0].Value > most {
				t.Errorf("after %s, %s shows %v, want %.4g to %.4g (%v)", after, panel, got, least, most, err)
			}
		}
	}

	for after := 10 * time.Second; after <= shownFor; after += 10 * time.Second {
		// A rate needs a minute to follow a change.
		settled := 0.0
		if podAt(after) != "" && podAt(after-70*time.Second) == podAt(after) && (after < restartAt || after > restartAt+70*time.Second) {
			settled = 1 / tolerance
		}
		for _, panel := range []string{"node/Held", "node/GPUs held", "namespace/GPUs held", "namespace/GPUs held now", "workload/GPUs held", "gpu/Held"} {
			want("sum", panel, after, 2*settled, 2*tolerance)
		}
		for _, panel := range []string{"namespace/Power", "workload/Power"} {
			want("sum", panel, after, 2*watts*settled, 2*watts*tolerance)
		}
		want("sum", "node/GPUs", after, 4, 4)
	}

	want("sum", "workload/Utilization of unshared GPUs", 3*time.Minute, 50, 50)
	for broken, after := range []time.Duration{breaksAt - time.Second, breaksAt + 50*time.Second, breaksAt + 4*time.Minute} {
		want("sum", "node/GPUs free", after, float64(2-broken)-0.01, float64(2-broken)+0.01)
		want("count", "node/GPUs with a problem", after, float64(broken), float64(broken))
	}
	for _, alert := range []string{"ApportionGPUUnhealthy", "ApportionGPUNotReady"} {
		want("count", alert, shownFor, 1, 1)
	}
	for panel := range queries {
		want("count", panel, shownFor, 0, 100) // Prometheus accepts every query.
	}

	// The first pod held two GPUs for 200 seconds. A rate over five minutes has seen all of that after nine.
	for name, total := range map[string]float64{"apportion_allocated_gpu_seconds": 400, "apportion_energy_joules": 400 * watts} {
		for _, rule := range rulesIn(t, "apportion.yaml") {
			if strings.Contains(rule.Record, ":"+name+":") {
				queries[name] = append(queries[name], "15 * sum_over_time(("+rule.Expr+`)[20m:15s]) and on (namespace) label_replace(vector(1), "namespace", "job-0", "", "")`)
			}
		}
		want("sum", name, shownFor, 0.95*total, 1.05*total)
	}
}
