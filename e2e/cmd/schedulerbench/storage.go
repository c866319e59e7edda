package main

import (
	"context"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/e2e/cluster"
)

// runStorage prints a row for each way to publish, each from a control plane of its own.
func runStorage(ctx context.Context, o options) error {
	fmt.Printf("%d half-full nodes of 8 H100\n\n%-22s %15s %11s %14s\n", o.nodes, "values", "API server MiB", "slices MiB", "free node KiB")
	for _, way := range ways() {
		if !o.selects(way.Name) {
			continue
		}

		err := withCentral(ctx, o, func(ctx context.Context, central *cluster.Central) error {
			if _, err := newNodes(ctx, central.Config, way, instanceTypes[o.gpu], o.nodes); err != nil {
				return err
			}
			return printStorage(ctx, central, way.Name)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", way.Name, err)
		}
	}
	return nil
}

func printStorage(ctx context.Context, central *cluster.Central, row string) error {
	api, err := kubernetes.NewForConfig(central.Config)
	if err != nil {
		return err
	}

	// The memory comes first, because listing the slices takes more.
	metrics, err := api.RESTClient().Get().AbsPath("/metrics").DoRaw(ctx)
	if err != nil {
		return err
	}
	server, err := countsIn(metrics)
	if err != nil {
		return err
	}

	published, err := api.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	byNode := map[string]int{"": 0}
	for _, slice := range published.Items {
		byNode[slice.Spec.Pool.Name] += slice.Size()
	}

	fmt.Printf("%-22s %15.0f %11.1f %14d\n", row, server.memory/(1<<20), float64(published.Size())/(1<<20), slices.Max(slices.Collect(maps.Values(byNode)))>>10)
	return nil
}
