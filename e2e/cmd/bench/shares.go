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

// shares prints how long the Prepare of a pod's share takes with the plugin in each directory of programs.
// The plugins take turns, so that they meet the same load.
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
	took := make([][]time.Duration, len(plugins))
	for len(took[0]) < rounds {
		for i, b := range plugins {
			share := b.wholeGPUs()[0].DeepCopy()
			share.Capacity["memory"].RequestPolicy.Default = new(resource.MustParse("19Gi"))
			measured, err := b.measure(ctx, roundsInTurn, []resourceapi.Device{*share})
			if err != nil {
				return fmt.Errorf("a share with %s: %w", programs[i], err)
			}
			took[i] = append(took[i], measured.prepare...)
		}
	}

	fmt.Printf("\nPrepare of a share of 19Gi for a pod, median of %d:\n", len(took[0]))
	for i, from := range programs {
		fmt.Printf("%s: %s\n", from, percentile(took[i], 50))
	}
	for i := 1; i < len(programs); i++ {
		fmt.Printf("it takes %.0f%% of the time in %s\n", 100*ratio(took[0], took[i]), programs[i])
	}
	return nil
}
