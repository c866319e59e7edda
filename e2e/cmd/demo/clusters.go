package main

import (
	"context"
	"fmt"
	"os"

	"apportion.dev/apportion/e2e/cluster"
)

// The clusters that the demo may run on.
const (
	local = "local"
	kind  = "kind"
	auto  = "auto" // kind if a Docker daemon answers
	onGPU = "real"
)

// start says which cluster it is, and starts it with the driver on it.
func start(ctx context.Context, name string) (*cluster.Cluster, error) {
	why := ""
	if name == auto {
		name, why = kind, ", as Docker answers"
		if cluster.DockerAnswers(ctx) != nil {
			name, why = local, ", as no Docker answers"
		}
	}
	fmt.Printf("The demo's cluster is %s%s (DEMO_CLUSTER=%s|%s|%s)\n", name, why, local, kind, auto)
	c, err := cluster.Up(ctx, cluster.Options{Kind: name == kind, Nodes: cluster.DemoNodes, Log: os.Stdout})
	if err != nil {
		return nil, err
	}
	install := c.InstallDriver
	if name == kind {
		install = c.InstallDockerfile
	}
	return c, install(ctx, nil)
}

// down removes the named cluster; with auto, every one that exists.
func down(ctx context.Context, name string) error {
	for _, each := range []struct{ name, dir string }{{kind, cluster.KindDir()}, {local, cluster.DefaultDir}, {onGPU, realDir}} {
		_, err := os.Stat(each.dir)
		if name != each.name && (name != auto || err != nil) {
			continue
		}
		fmt.Printf("Removing the demo's cluster (%s)\n", each.name)
		if each.name == onGPU {
			endWorkloads(ctx)
		}
		if err := cluster.Down(ctx, each.dir, os.Stdout); err != nil {
			return err
		}
	}
	return nil
}
