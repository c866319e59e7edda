package memory

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/promtest"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

func TestWhoUsesWhatTheyHold(t *testing.T) {
	r := shell.Start(t, "use", cluster.NodeSpec{Name: node, FakeGPUs: "h100-sxm5-80gb:3"})
	r.Install("{}")
	for name, pod := range map[string]struct{ limits, use string }{
		"share":     {share + "20Gi", "3Gi"},
		"partition": {"apportion.dev/partition-memory: 10Gi", "1500Mi"},
		"whole":     {"nvidia.com/gpu: 1", "6Gi --sm-percent 50"},
	} {
		program := "apportion fake allocate --machine " + cluster.MachineDir + " --gpu visible --hold " + pod.use
		run(r, name, "", strings.Replace(container(name, pod.limits, ""), "sleep 1d", program, 1))
	}

	pod := r.Do("kubectl get pods -A -l app.kubernetes.io/component=exporter -o jsonpath={.items[0].metadata.name}")
	metrics := r.Await(`(?s)^(?:.*\napportion_share_memory_used_bytes[^\n]*e\+09){3}.*`, "scrape "+pod+" 9400")
	r.Step("the guide's queries", func(r shell.Rig) { rightSizes(r, metrics) })

	r.Step("the share and the partition are idle", func(r shell.Rig) {
		r.Await(`0\.376`, "apportion owners --idle -A")
	})

	r.Step("a process on the host takes the share's memory", func(r shell.Rig) {
		gpu := r.Await(`GPU-[-\w]+`, "kubectl exec share -- nvidia-smi -L")
		r.Must(r.Machine(node).UpdateLoad(gpu, func(load *fakegpu.Load) error {
			// The share leaves 61079 MiB of the H100, of which the NVIDIA driver keeps 551.
			load.Processes = append(load.Processes, fakegpu.Process{PID: 1, MemoryBytes: 61000 << 20, Graphics: true})
			return nil
		}))
		r.Await("HostProcessUsesMemory.*sharing.reservedMemory", "kubectl events --for=pod/share")
	})
}

func rightSizes(r shell.Rig, metrics string) {
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		fmt.Fprint(w, metrics)
	}))
	defer exporter.Close()
	program, err := cluster.BuildPrometheus(r.Context(), cluster.Options{Log: r.Output()})
	r.Must(err)
	server, err := promtest.Start(r.Context(), promtest.Options{Binary: program, Dir: r.TempDir(), Interval: time.Second, Targets: []string{exporter.Listener.Addr().String()}})
	r.Must(err)
	defer func() { r.Must(server.Stop()) }()
	r.Must(server.WaitScrapes(r.Context(), 2))

	guide, err := os.ReadFile("../../../docs/guides/monitoring.md")
	r.Must(err)
	got := map[string][]float64{}
	for _, query := range regexp.MustCompile("```promql\n([^`]*apportion_share_memory_used_bytes[^`]*)").FindAllStringSubmatch(string(guide), -1) {
		all, err := server.Query(r.Context(), query[1], time.Now())
		r.Must(err)
		for _, series := range all {
			got[series.Labels["container"]] = append(got[series.Labels["container"]], series.Samples[0].Value)
		}
	}

	// What is unused, and the peak plus a fifth, in GiB. An H100 has 81559 MiB, and its 1g.10gb has 9984.
	want := map[string][]float64{"share": {17, 4}, "partition": {(9984 - 1500) / 1024.0, 2}, "whole": {81559/1024.0 - 6, 8}}
	if diff := cmp.Diff(want, got); diff != "" {
		r.Errorf("(-want +got):\n%s", diff)
	}
}
