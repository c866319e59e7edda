package main

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
)

const (
	twoNodes  = "sn,cpu_milli,memory_mib,gpu,model\na,8000,8192,2,X\nb,8000,8192,4,Y\n"
	podHeader = "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec\n"
	// These ask for exactly six GPUs. In any order, the four halves fill node a, the pair fits on node b,
	// one pod lacks CPUs, and one names a model that no node has.
	sevenPods = podHeader + "h,1,1,1,500,X\nh,1,1,1,500,X\nh,1,1,1,500,X\nh,1,1,1,500,X|Z\npair,1,1,2,1000,Y\ncpus,9000,1,1,1000,\nmodel,1,1,1,1000,Z\n"
)

func traceOf(t *testing.T, nodes, pods string) options {
	o := options{trace: t.TempDir(), results: t.TempDir(), workload: "w", seed: 1, dir: "/tmp", kubernetes: cluster.KubernetesVersion}
	for name, text := range map[string]string{"openb_node_list_gpu_node.csv": nodes, "openb_pod_list_w.csv": pods} {
		if text == "" {
			continue
		}
		if err := os.WriteFile(filepath.Join(o.trace, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return o
}

func TestABadTraceIsRefused(t *testing.T) {
	for want, files := range map[string][2]string{
		"gpu_node.csv: no such file":         {"", sevenPods},
		"w.csv has no rows":                  {twoNodes, podHeader},
		"header has no column sn":            {strings.ReplaceAll(twoNodes, ",", ";"), sevenPods},
		`line 4: sn is "a"`:                  {twoNodes + "a,1,1,1,X", sevenPods},
		"must be a whole number from 1 to 8": {twoNodes + "c,1,1,16,X", sevenPods},
		`line 2: gpu_milli is "0.5"`:         {twoNodes, podHeader + "p,1,1,1,0.5,"},
		"1000 for a pod with several":        {twoNodes, podHeader + "p,1,1,2,500,"},
		"line 2: wrong number of fields":     {twoNodes, podHeader + "p,1,1"},
		"no pod requests a GPU":              {twoNodes, podHeader + "p,1,1,0,0,"},
	} {
		if _, err := newExperiment(traceOf(t, files[0], files[1])); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestPodsAreDrawnUntilTheyAskForAllGPUs(t *testing.T) {
	const pods = "cpu_milli,memory_mib,num_gpu,gpu_milli\n1,1,1,700\n"
	clean, err := newExperiment(traceOf(t, twoNodes, pods))
	if err != nil || len(clean.pods) != 8 {
		t.Errorf("%d pods of 0.7 GPUs for six GPUs: %v", len(clean.pods), err)
	}

	saved, err := newExperiment(traceOf(t, "\ufeff"+twoNodes, strings.NewReplacer("\n", "\r\n", ",", ", ").Replace(pods)))
	if err != nil || !reflect.DeepEqual(clean, saved) {
		t.Errorf("files from Windows give %v, %v", saved, err)
	}
}

func TestASmallTraceIsReplayedAndDrawn(t *testing.T) {
	if testing.Short() {
		t.Skip("starts four control planes; make e2e-long runs it")
	}
	o := traceOf(t, twoNodes, sevenPods)
	var out strings.Builder
	if err := runTrace(t.Context(), o, &out); err != nil {
		t.Fatal(err)
	}

	for result, shares := range map[string]int{"whole GPUs: 50.0": 2, "default: 66.7": 4, "packing: 66.7": 4, "fill order: 66.7": 4} {
		want := fmt.Sprintf(`%s %%.*\s+1-GPU pods: 0 of 2.*\s+2-GPU pods: 1 of 1.*\s+share pods: %d of 4`, result, shares)
		if !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("want %s in\n%s", want, &out)
		}
	}

	picture := filepath.Join(o.results, "plot.svg")
	if err := drawResults(picture, []string{filepath.Join(o.results, "w-2-nodes-seed-1-fill-order.json")}); err != nil {
		t.Fatal(err)
	}
	if svg, err := os.ReadFile(picture); err != nil || !strings.Contains(string(svg), "fill order: 66.7 %") {
		t.Errorf("the plot lacks the result: %v", err)
	}
}
