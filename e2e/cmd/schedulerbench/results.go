package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/plotutil"
	"gonum.org/v1/plot/vg"
)

// traceResult is the outcome of an experiment under one setting.
type traceResult struct {
	Experiment, Setting string
	// Curve has a point for each percent of demand, and ends with the last pod.
	Curve      []point
	Sizes      map[string]tally
	CPUSeconds float64
}

// point has what all pods and what the placed pods request, in percent of all GPUs.
type point struct{ Demand, Allocated float64 }

type tally struct{ Created, Placed int }

func (r traceResult) last() point { return r.Curve[len(r.Curve)-1] }

func (r traceResult) print(out io.Writer) {
	fmt.Fprintf(out, "\n%s: %.1f %% allocated, with %.0f s of the scheduler's CPU time\n", r.Setting, r.last().Allocated, r.CPUSeconds)
	for _, size := range slices.Sorted(maps.Keys(r.Sizes)) {
		fmt.Fprintf(out, "  %s pods: %d of %d placed\n", size, r.Sizes[size].Placed, r.Sizes[size].Created)
	}
}

func (r traceResult) save(dir string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}

	name := strings.NewReplacer(", ", "-", " ", "-").Replace(r.Experiment + " " + r.Setting)
	return os.WriteFile(filepath.Join(dir, name+".json"), data, 0o644)
}

// drawResults plots allocation against demand, with a line for each saved result of one experiment.
func drawResults(picture string, files []string) error {
	if len(files) == 0 {
		return errors.New("--plot needs the files that --trace saved, as arguments")
	}

	p := plot.New()
	p.X.Label.Text = "GPUs requested by all pods (%)"
	p.Y.Label.Text = "GPUs allocated (%)"
	p.X.Max = 100
	p.Y.Max = 100
	p.Legend.Top = true
	p.Legend.Left = true
	p.Add(plotter.NewGrid())

	for i, file := range files {
		r, err := loadResult(file)
		if err != nil {
			return err
		}
		if i > 0 && r.Experiment != p.Title.Text {
			return fmt.Errorf("%s is from %q, not %q; plot one experiment at a time", file, r.Experiment, p.Title.Text)
		}
		p.Title.Text = r.Experiment

		line := &plotter.Line{}
		line.Width = vg.Points(2)
		line.Color = plotutil.DarkColors[i%len(plotutil.DarkColors)]
		line.Dashes = plotutil.Dashes(i)
		for _, at := range r.Curve {
			line.XYs = append(line.XYs, plotter.XY{X: at.Demand, Y: at.Allocated})
		}
		p.Add(line)
		p.Legend.Add(fmt.Sprintf("%s: %.1f %%", r.Setting, r.last().Allocated), line)
	}
	return p.Save(16*vg.Centimeter, 10*vg.Centimeter, picture)
}

func loadResult(file string) (r traceResult, _ error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return r, err
	}

	if err := json.Unmarshal(data, &r); err != nil || len(r.Curve) == 0 {
		return r, errors.Join(fmt.Errorf("%s is not a result that --trace saved", file), err)
	}
	return r, nil
}
