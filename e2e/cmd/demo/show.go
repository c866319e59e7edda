package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"text/tabwriter"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/e2e/cluster"
)

// up starts everything and shows it.
func up(ctx context.Context, name string) error {
	c, err := start(ctx, name)
	if err != nil {
		return err
	}
	fmt.Println("Applying the manifests of the demo folder, and waiting for their pods")
	if err := c.ApplyDemo(ctx, filepath.Join("..", "demo")); err != nil {
		return err
	}
	if err := showOwners(ctx, c); err != nil {
		return err
	}
	if err := showViews(ctx, c); err != nil {
		return err
	}
	fmt.Println("\nHow to go on")
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	kubectl := c.Kubectl()
	for _, hint := range [][2]string{
		{kubectl + " get resourceslices -o yaml", "what the nodes publish"},
		{kubectl + " get resourceclaims -o yaml", "which claim has which device"},
		{kubectl + " exec mig-by-profile -- nvidia-smi -L", "a pod's view of its partition"},
		{kubectl + " exec limited-shares-1 -- nvidia-smi", "a share that looks like a GPU of its size"},
		{"go run ./cmd/apportion owners --kubeconfig=" + c.Kubeconfig(), "the table above"},
		{"go run ./cmd/apportion check --kubeconfig=" + c.Kubeconfig(), "prove each feature with a pod on a free GPU"},
		{"demo/*.yaml", "the manifests that run here; change them and apply them again"},
		{"make demo-down", "stop the cluster and remove all it made"},
	} {
		fmt.Fprintf(w, "  %s\t%s\n", hint[0], hint[1])
	}
	fmt.Fprintf(w, "\nSee it all on the map\n  go run ./cmd/apportion map --instance-types=demo/simulate/types.yaml --kubeconfig=%s\n", c.Kubeconfig())
	return w.Flush()
}

// showOwners prints which claims and pods hold which GPUs, partitions and shares.
func showOwners(ctx context.Context, c *cluster.Cluster) error {
	fmt.Println()
	command := exec.CommandContext(ctx, "go", "run", "-C", "..", "./cmd/apportion", "owners", "--kubeconfig="+c.Kubeconfig())
	command.Stdout, command.Stderr = os.Stdout, os.Stderr
	command.Env = append(os.Environ(), "NO_PROXY=*", "no_proxy=*") // the cluster is on this machine
	return command.Run()
}

// showViews prints what nvidia-smi says in each container.
func showViews(ctx context.Context, c *cluster.Cluster) error {
	fmt.Println("\nWhat each pod sees")
	for _, namespace := range cluster.DemoNamespaces {
		output, err := c.RunKubectl(ctx, nil, "get", "pods", "--namespace", namespace, "--output", "json")
		if err != nil {
			return err
		}
		var pods corev1.PodList
		if err := json.Unmarshal(output, &pods); err != nil {
			return fmt.Errorf("read the pods of %s: %w", namespace, err)
		}
		for _, p := range pods.Items {
			for _, container := range p.Spec.Containers {
				view, err := c.RunKubectl(ctx, nil, "exec", "--namespace", namespace, p.Name, "--container", container.Name, "--", "nvidia-smi", "-L")
				if err != nil {
					return err
				}
				fmt.Printf("  %s/%s, container %s, on %s\n", namespace, p.Name, container.Name, p.Spec.NodeName)
				for line := range strings.Lines(strings.TrimSpace(string(view))) {
					fmt.Printf("      %s\n", strings.TrimRight(line, "\n"))
				}
			}
		}
	}
	return nil
}
