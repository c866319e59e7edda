package cluster

import (
	"context"
	"fmt"
	"path/filepath"
)

// DemoNodes have enough fake GPUs for all manifests of the demo at once, wherever the claims that
// accept any GPU land. Some need a GPU that can be partitioned without a reset (Hopper).
var DemoNodes = []NodeSpec{
	{Name: "node-a", FakeGPUs: "h100-sxm5-80gb:8"},
	{Name: "node-b", FakeGPUs: "h100-sxm5-80gb:4,a100-sxm4-40gb:2"},
}

// DemoNamespaces are those of the demo's pods.
var DemoNamespaces = []string{"default", "gpu-admin"}

// ApplyDemo applies the manifests of the demo's folder, and waits for their pods.
func (c *Cluster) ApplyDemo(ctx context.Context, folder string) error {
	manifests, err := filepath.Glob(filepath.Join(folder, "*.yaml"))
	if err != nil || len(manifests) == 0 {
		return fmt.Errorf("no manifests in %s (%v): run this from the e2e folder", folder, err)
	}
	apply := []string{"apply"}
	for _, file := range manifests {
		apply = append(apply, "--filename", file)
	}
	if _, err := c.RunKubectl(ctx, nil, apply...); err != nil {
		return err
	}
	for _, namespace := range DemoNamespaces {
		if _, err := c.RunKubectl(ctx, nil, "wait", "--namespace", namespace, "--for=condition=Ready", "pod", "--all", "--timeout", Patience.String()); err != nil {
			return err
		}
	}
	return nil
}
