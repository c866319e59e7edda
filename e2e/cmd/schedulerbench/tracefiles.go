package main

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation"

	"apportion.dev/apportion/pkg/plan/busynodes"
	"apportion.dev/apportion/pkg/util/userfile"
)

const (
	// wholeGPU is one GPU in the trace's unit.
	wholeGPU = 1000
	// modelLabel has the trace's name for the GPUs of a node.
	modelLabel = "example.com/gpu-model"
)

// tracePod is a row of a workload.
type tracePod struct {
	requests corev1.ResourceList
	// It asks for thousandths of each of gpus GPUs, which are of one of the models if it names any.
	gpus, thousandths int
	models            []string
}

func (p tracePod) demand() int { return p.gpus * p.thousandths }

func readNodes(dir string) ([]nodeSpec, error) {
	seen := map[string]bool{}
	return readRows(filepath.Join(dir, "openb_node_list_gpu_node.csv"), func(r *row) nodeSpec {
		node := newNode(r.text("sn"))
		r.require(len(validation.IsDNS1123Subdomain(node.Name)) == 0 && !seen[node.Name], "sn", "a valid node name that no other row has")
		seen[node.Name] = true

		node.Labels[modelLabel] = r.model("model", r.text("model"))
		maps.Copy(node.Status.Allocatable, r.resources())
		return nodeSpec{node, r.number("gpu", 1, busynodes.GPUs)}
	})
}

func readPods(dir, workload string) ([]tracePod, error) {
	path := filepath.Join(dir, "openb_pod_list_"+workload+".csv")
	pods, err := readRows(path, func(r *row) tracePod {
		p := tracePod{requests: r.resources(), gpus: r.number("num_gpu", 0, busynodes.GPUs), thousandths: r.number("gpu_milli", 0, wholeGPU)}
		r.require((p.gpus == 0) == (p.thousandths == 0), "gpu_milli", "0 exactly if num_gpu is 0")
		r.require(p.gpus < 2 || p.thousandths == wholeGPU, "gpu_milli", "1000 for a pod with several GPUs")

		if spec := r.cells["gpu_spec"]; spec != "" {
			for model := range strings.SplitSeq(spec, "|") {
				p.models = append(p.models, r.model("gpu_spec", model))
			}
		}
		return p
	})

	if err == nil && !slices.ContainsFunc(pods, func(p tracePod) bool { return p.gpus > 0 }) {
		return nil, fmt.Errorf("%s: no pod requests a GPU", path)
	}
	return pods, err
}

// readRows reads a CSV file whose first row names the columns.
func readRows[T any](path string, parse func(*row) T) ([]T, error) {
	data, err := userfile.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err := userfile.Text(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	var all []T
	reader := csv.NewReader(bytes.NewReader(text))
	header, err := reader.Read()
	for err == nil {
		var cells []string
		if cells, err = reader.Read(); err != nil {
			break
		}

		r := row{cells: map[string]string{}}
		for i, column := range header {
			r.cells[strings.ToLower(strings.TrimSpace(column))] = strings.TrimSpace(cells[i])
		}
		all = append(all, parse(&r))
		if r.err != nil {
			line, _ := reader.FieldPos(0)
			err = fmt.Errorf("line %d: %w", line, r.err)
		}
	}

	if !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no rows", path)
	}
	return all, nil
}

// row has the cells by column, and the first error that reading them found.
type row struct {
	cells map[string]string
	err   error
}

func (r *row) require(ok bool, column, want string) {
	if !ok {
		r.err = cmp.Or(r.err, fmt.Errorf("%s is %q, but must be %s", column, r.cells[column], want))
	}
}

func (r *row) text(column string) string {
	text, ok := r.cells[column]
	if !ok {
		r.err = cmp.Or(r.err, fmt.Errorf("the comma-separated header has no column %s", column))
	}
	return text
}

func (r *row) number(column string, least, most int) int {
	number, err := strconv.Atoi(r.text(column))
	r.require(err == nil && number >= least && number <= most, column, fmt.Sprintf("a whole number from %d to %d", least, most))
	return number
}

func (r *row) model(column, name string) string {
	r.require(len(validation.IsValidLabelValue(name)) == 0, column, "valid in a label")
	return name
}

func (r *row) resources() corev1.ResourceList {
	const most = 1_000_000_000
	return corev1.ResourceList{
		corev1.ResourceCPU:    *resource.NewMilliQuantity(int64(r.number("cpu_milli", 0, most)), resource.DecimalSI),
		corev1.ResourceMemory: *resource.NewQuantity(int64(r.number("memory_mib", 0, most))<<20, resource.BinarySI),
	}
}
