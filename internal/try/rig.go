package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/e2e/child"
	"apportion.dev/apportion/e2e/standalone"
	"apportion.dev/apportion/internal/util/display"
)

// rig is the running programs. All their files are in dir.
type rig struct {
	*cluster
	// programs is the directory of the driver's programs.
	programs, dir string
	api           *standalone.API
	nodes         []*node
}

type node struct {
	*standalone.Plugin
	exporter *child.Process
	// metrics is the exporter's address.
	metrics string
}

// start returns when the nodes have published their devices. Call stop also after an error.
func start(ctx context.Context, c *cluster, programs string) (r *rig, err error) {
	r = &rig{cluster: c, programs: programs, api: standalone.StartAPI()}
	if r.dir, err = os.MkdirTemp("", "try-"); err != nil {
		return r, err
	}
	// The path of a socket has at most 107 bytes, and the longest below dir adds 70.
	if len(r.dir) > 37 {
		return r, fmt.Errorf("the path of %s is too long for the sockets in it: set TMPDIR to a shorter one, such as /tmp", os.TempDir())
	}
	err = errors.Join(
		standalone.Write(r.api, c.Classes...), standalone.Write(r.api, c.ClaimTemplates...), standalone.Write(r.api, c.priorities...),
		standalone.Write(r.api, c.Namespaces...), standalone.Write(r.api, c.DisruptionBudgets...),
		standalone.Write(r.api, c.StorageClasses...), standalone.Write(r.api, c.Volumes...), standalone.Write(r.api, c.VolumeClaims...))
	if err != nil {
		return r, err
	}
	for i, machine := range machines {
		if err := r.startNode(ctx, c.Nodes[i], machine.gpus); err != nil {
			return r, fmt.Errorf("start %s: %w", machine.name, err)
		}
	}
	if err := r.awaitLabels(ctx); err != nil {
		return r, err
	}

	for _, note := range r.dropUnmatchedSelectors() {
		fmt.Fprintln(os.Stderr, display.Line(note))
	}
	return r, nil
}

func (r *rig) startNode(ctx context.Context, object *corev1.Node, gpus string) error {
	plugin, err := standalone.Start(ctx, standalone.Options{
		Program: filepath.Join(r.programs, "apportion-kubelet-plugin"), GPUs: gpus, Driver: r.driver, API: r.api, Node: object, Parent: r.dir, Volatile: r.dir,
	})
	if err != nil {
		return err
	}
	n := &node{Plugin: plugin}
	r.nodes, r.Slices = append(r.nodes, n), append(r.Slices, plugin.Slices()...)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	n.metrics = free.Addr().String()
	if err := free.Close(); err != nil {
		return err
	}
	n.exporter, err = child.Start(exec.Command(filepath.Join(r.programs, "apportion-exporter"),
		"--node-name="+object.Name, "--driver-name="+r.driver, "--web.listen-address="+n.metrics,
		"--container-driver-root="+plugin.Machine().DriverRoot(), "--kubelet-plugins-directory-path="+plugin.PluginsDir(),
	), filepath.Join(r.dir, object.Name+"-exporter.log"))
	return err
}

// awaitLabels takes over the labels that the plugins give their nodes, which pods may select by.
func (r *rig) awaitLabels(ctx context.Context) error {
	for i, n := range r.nodes {
		err := await(ctx, "the labels of "+n.Node(), func(context.Context) error {
			r.Nodes[i] = n.NodeObject()
			if r.Nodes[i].Labels["nvidia.com/gpu.count"] == "" {
				return errors.New("the plugin has set none" + n.LogTail())
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// await tries until there is no error.
func await(ctx context.Context, what string, attempt func(context.Context) error) (last error) {
	err := wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, time.Minute, true, func(ctx context.Context) (bool, error) {
		last = attempt(ctx)
		return last == nil, nil
	})
	if err != nil {
		return fmt.Errorf("wait for %s: %w", what, cmp.Or(last, err))
	}
	return nil
}

// runPods schedules the pods, and has the plugins prepare their claims as the kubelet would.
func (r *rig) runPods(ctx context.Context) error {
	if err := standalone.Schedule(ctx, &r.Input); err != nil {
		return err
	}
	if err := errors.Join(standalone.Write(r.api, r.Claims...), standalone.Write(r.api, r.Pods...)); err != nil {
		return err
	}
	for _, pod := range r.Pods {
		if pod.Spec.NodeName == "" {
			continue
		}
		for _, claim := range standalone.ClaimsOf(&r.Input, pod) {
			if err := r.nodeOf(pod).Prepare(ctx, claim); err != nil {
				return fmt.Errorf("pod %s would not start, as %s cannot prepare its claim %s: %w", klog.KObj(pod), pod.Spec.NodeName, claim.Name, err)
			}
		}
	}
	return nil
}

func (r *rig) nodeOf(pod *corev1.Pod) *node {
	return r.nodes[slices.IndexFunc(r.nodes, func(n *node) bool { return n.Node() == pod.Spec.NodeName })]
}

// apportion is the CLI for this cluster.
func (r *rig) apportion(ctx context.Context, arguments ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(r.programs, "apportion"), append(arguments, "--kubeconfig="+r.nodes[0].Kubeconfig())...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// stop kills the programs, as nothing of theirs is kept, and removes their files.
func (r *rig) stop() error {
	var errs []error
	for _, n := range r.nodes {
		if n.exporter != nil {
			errs = append(errs, n.exporter.Stop(os.Kill))
		}
		errs = append(errs, n.Kill(), n.Stop())
	}
	r.api.Stop()
	return errors.Join(append(errs, os.RemoveAll(r.dir))...)
}
