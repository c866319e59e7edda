package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// shares prints how long the Prepare and the Unprepare of a pod's share take with the plugin in each directory
// of programs. The plugins take turns, so that they meet the same load.
func shares(ctx context.Context, dir string, rounds int, programs ...string) (err error) {
	var plugins []*bench
	for _, from := range programs {
		p, stop, startErr := startBeside(ctx, filepath.Join(from, "apportion-kubelet-plugin"), programs[0], dir)
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, stop()) }()
		plugins = append(plugins, &bench{Plugin: p})
	}

	const roundsInTurn = 20
	prepare, unprepare := make([][]time.Duration, len(plugins)), make([][]time.Duration, len(plugins))
	for len(prepare[0]) < rounds {
		for i, b := range plugins {
			share := b.wholeGPUs()[0].DeepCopy()
			share.Capacity["memory"].RequestPolicy.Default = new(resource.MustParse("19Gi"))
			measured, err := b.measure(ctx, roundsInTurn, []resourceapi.Device{*share})
			if err != nil {
				return fmt.Errorf("a share with %s: %w", programs[i], err)
			}
			prepare[i], unprepare[i] = append(prepare[i], measured.prepare...), append(unprepare[i], measured.unprepare...)
		}
	}

	printCall("Prepare", prepare, programs)
	printCall("Unprepare", unprepare, programs)
	return nil
}

// printCall compares the times of one call with the plugin in each directory of programs.
func printCall(call string, took [][]time.Duration, programs []string) {
	fmt.Printf("\n%s of a share of 19Gi for a pod, median of %d:\n", call, len(took[0]))
	for i, from := range programs {
		fmt.Printf("%s: %s\n", from, percentile(took[i], 50))
	}
	for i := 1; i < len(programs); i++ {
		fmt.Printf("it takes %.0f%% of the time in %s\n", 100*ratio(took[0], took[i]), programs[i])
	}
}
