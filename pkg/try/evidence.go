package try

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/prometheus/common/model"

	"apportion.dev/apportion/pkg/gpu/nvmlcalls"
)

// logLines is how many of a log's last lines the report has.
const logLines = 40

// attachEvidence adds what the programs have published and logged, as far as they ran.
func (t *trial) attachEvidence() {
	if t.host == nil {
		return
	}

	results := t.host.Calls.Results()
	if t.rig != nil {
		for _, n := range t.nodes {
			t.report.attachJSON("GPUNode", n.Status())
			t.report.attachJSON("ResourceSlices", n.Slices())
			results = slices.Concat(results, t.attachLog("kubelet plugin", n.LogPath()), t.attachLog("exporter", n.exporterLog))
		}
	}

	var lines []string
	for _, r := range results {
		lines = append(lines, fmt.Sprintf("%s: %d %s", r.Name, r.Code, r.Code))
	}
	t.report.attach("Return codes of NVML", sortedLines(lines), nil)
}

// attachLog takes NVML's results out of a log, and returns them.
func (t *trial) attachLog(program, path string) (results []nvmlcalls.Result) {
	var lines []string
	log, err := os.ReadFile(path)
	for line := range strings.Lines(string(log)) {
		if result, found := nvmlcalls.ResultIn(line); found {
			results = append(results, result)
		} else {
			lines = append(lines, line)
		}
	}

	t.report.attach("Log of the "+program, strings.Join(lines[max(0, len(lines)-logLines):], ""), err)
	return results
}

// readingsText leaves out the labels, which may name anything.
func readingsText(samples model.Vector) string {
	var lines []string
	for _, s := range samples {
		lines = append(lines, fmt.Sprintf("%s %s", s.Metric[model.MetricNameLabel], s.Value))
	}
	return sortedLines(lines)
}

func sortedLines(lines []string) string {
	slices.Sort(lines)
	return strings.Join(slices.Compact(lines), "\n")
}
