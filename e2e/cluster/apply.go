package cluster

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// Kubectl is the path of a script that is kubectl for this cluster.
func (c *Cluster) Kubectl() string { return filepath.Join(c.dir, "kubectl") }

func (c *Cluster) writeKubectl() error {
	return c.writeKubectlScript(strconv.Quote(c.kubernetes()) + " kubectl")
}

func (c *Cluster) writeKubectlScript(command string) error {
	// The cluster is on this host, so it is reached without a proxy; the cache is
	// removed with the cluster.
	script := fmt.Sprintf("#!/bin/sh\nexport GOGC=400 NO_PROXY='*' no_proxy='*' KUBECONFIG=%q\nexec %s --cache-dir=%q \"$@\"\n",
		c.Kubeconfig(), command, filepath.Join(c.dir, "kubectl-cache"))
	return writeFile(c.Kubectl(), []byte(script), 0o755)
}

// RunKubectl runs kubectl with input on its standard input (nil for none) and
// returns what it printed; the error, if any, holds what it printed on stderr.
func (c *Cluster) RunKubectl(ctx context.Context, input []byte, arguments ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, c.Kubectl(), arguments...)
	cmd.Stdin = bytes.NewReader(input)
	return output(cmd)
}

// output runs a program and returns what it printed; the error, if any, holds what it
// printed on stderr.
func output(cmd *exec.Cmd) ([]byte, error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return stdout.Bytes(), fmt.Errorf("%s %s: %w: %s", filepath.Base(cmd.Path), strings.Join(cmd.Args[1:], " "), err, strings.TrimSpace(stderr.String()))
	}
	return stdout.Bytes(), nil
}

// Apply applies the objects of a multi-document YAML, by server-side apply.
func (c *Cluster) Apply(ctx context.Context, manifests []byte) error {
	_, err := c.RunKubectl(ctx, manifests, "apply", "--server-side", "--force-conflicts", "-f", "-")
	return err
}
