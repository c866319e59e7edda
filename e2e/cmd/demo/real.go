package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/owngpu"
	"apportion.dev/apportion/e2e/internal/page"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/try/host"
)

// realDir keeps this cluster apart from the one with fake GPUs.
const realDir = "/var/lib/apportion-gpu"

// ownGPU is the demo on one of this machine's own GPUs. It changes no setting of the GPU.
type ownGPU struct {
	// programs has what hack/gpu-kit has staged, with the chart and the README.
	programs, driverRoot string
	// index is negative if any GPU may be chosen.
	index int

	*owngpu.Machine
	report  *owngpu.Report
	cluster *cluster.Cluster
}

func (o *ownGPU) up(ctx context.Context) (err error) {
	if err := o.choose(ctx); err != nil {
		return err
	}
	if o.report, err = owngpu.NewReport(o.Machine); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			o.report.Say("\n%v", err)
			err = errors.New("the demo has failed")
		}
		err = errors.Join(err, o.report.Close())
	}()

	node := cluster.NodeSpec{Name: "real-gpu", HostPIDs: true, DefaultTimers: true}
	o.cluster, err = cluster.Up(ctx, cluster.Options{
		Dir: realDir, Nodes: []cluster.NodeSpec{node}, SourceDir: o.programs, BinDir: o.programs, Prebuilt: true, Log: os.Stdout,
	})
	if err != nil {
		return err
	}
	if err := o.cluster.InstallStaged(ctx, o.values()); err != nil {
		return err
	}

	// Somebody may have begun to use the GPU, or changed its modes, while the cluster started.
	objection, err := o.Host.Objection(ctx, o.Facts, o.GPU)
	if objection != "" {
		err = errors.New("the GPU is left alone: " + objection)
	}
	if err != nil {
		return err
	}

	// The check comes last, because it ends with MPS.
	if err := errors.Join(o.runREADMEsPod(ctx), o.apportion(ctx, "doctor"), o.apportion(ctx, "check", "--timeout=1m")); err != nil {
		return err
	}
	fmt.Printf("\nThe cluster is up, and its kubectl is %s. Pods can use the image %s.\n", o.cluster.Kubectl(), cluster.GlibcImage)
	return nil
}

func (o *ownGPU) choose(ctx context.Context) (err error) {
	if host.IsNode() {
		return errors.New(`a kubelet runs on this machine, and could give the same GPU to its own pods: use "apportion check" in its cluster`)
	}

	if o.Machine, err = owngpu.Choose(ctx, o.driverRoot, o.index, false); err != nil {
		return fmt.Errorf("%w. The demo has no flag --busy, because its check fills the GPU", err)
	}
	if o.GPU.MemoryBytes == nil || o.GPU.UnifiedMemory {
		return fmt.Errorf("GPU %d has no memory of its own to share: use make try-real", o.GPU.Index)
	}
	return nil
}

func (o *ownGPU) values() map[string]any {
	others := []any{}
	for _, other := range host.Others(o.Facts, o.GPU) {
		others = append(others, other)
	}

	off := map[string]any{"enabled": false}
	values := map[string]any{"fake": off, "partitions": off, "excludeDevices": others}
	if o.Host.Root != "/" {
		values["nvidiaDriverRoot"] = o.Host.Driver.Root
	}
	return values
}

// readmesPod has an image that the node has, and a smaller share on a small GPU, as the README advises.
func (o *ownGPU) readmesPod() (*corev1.Pod, error) {
	steps, err := page.Read(filepath.Join(o.programs, "README.md"))
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(steps, func(s page.Step) bool { return s.File == "share.yaml" })
	if i < 0 {
		return nil, errors.New("the README has no share.yaml")
	}
	var pod corev1.Pod
	if err := yaml.UnmarshalStrict([]byte(steps[i].Text), &pod); err != nil {
		return nil, fmt.Errorf("read the README's share.yaml: %w", err)
	}

	main := &pod.Spec.Containers[0]
	main.Image = cluster.GlibcImage
	half := resource.NewQuantity(int64(*o.GPU.MemoryBytes>>31<<30), resource.BinarySI)
	if half.Cmp(main.Resources.Limits[gpurequest.ShareMemory]) < 0 {
		main.Resources.Limits[gpurequest.ShareMemory] = *half
	}
	// The command sleep ignores SIGTERM, and uses no GPU.
	pod.Spec.TerminationGracePeriodSeconds = new(int64(1))
	return &pod, nil
}

func (o *ownGPU) runREADMEsPod(ctx context.Context) error {
	pod, err := o.readmesPod()
	if err != nil {
		return err
	}
	manifest, err := yaml.Marshal(pod)
	if err != nil {
		return err
	}

	// The API server learns of the webhook with a delay.
	err = cluster.Eventually(ctx, "the webhook converts the pod's request", func(ctx context.Context) (bool, error) {
		claims, err := o.cluster.RunKubectl(ctx, manifest, "create", "--filename=-", "--dry-run=server", "--output=jsonpath={.spec.resourceClaims}")
		return err == nil && len(claims) > 0, err
	})
	if err != nil {
		return err
	}
	if err := o.cluster.Apply(ctx, manifest); err != nil {
		return err
	}

	share := pod.Spec.Containers[0].Resources.Limits[gpurequest.ShareMemory]
	o.report.Say("\nThe README's pod requests a share of %s.", &share)
	err = o.kubectl(ctx, "wait", "--for=condition=Ready", "--timeout=2m", "pod", pod.Name)
	if err == nil {
		err = errors.Join(o.kubectl(ctx, "exec", pod.Name, "--", "nvidia-smi", "--query-gpu=name,memory.total", "--format=csv"), o.apportion(ctx, "owners"))
	} else {
		err = errors.Join(err, o.apportion(ctx, "explain", "pod", pod.Name))
	}

	// The check needs a free GPU.
	return errors.Join(err, o.kubectl(ctx, "delete", "--cascade=foreground", "--timeout=1m", "pod", pod.Name))
}

func (o *ownGPU) kubectl(ctx context.Context, arguments ...string) error {
	return o.show(exec.CommandContext(ctx, o.cluster.Kubectl(), arguments...))
}

func (o *ownGPU) apportion(ctx context.Context, arguments ...string) error {
	return o.show(exec.CommandContext(ctx, filepath.Join(o.programs, "apportion"), arguments...))
}

// show reports a command and its output.
func (o *ownGPU) show(cmd *exec.Cmd) error {
	line := filepath.Base(cmd.Path) + " " + strings.Join(cmd.Args[1:], " ")
	o.report.Say("\n$ %s", line)

	cmd.Env = append(os.Environ(), "KUBECONFIG="+o.cluster.Kubeconfig(), "NO_PROXY=*", "no_proxy=*")
	output, err := cmd.CombinedOutput()
	o.report.Say("%s", bytes.TrimSpace(output))
	if err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}
	return nil
}

// endWorkloads lets the pods on a real GPU end in order, because killing a client of MPS can harm the GPU.
func endWorkloads(ctx context.Context) {
	c, err := cluster.Attach(realDir)
	if err != nil {
		return // What remains of the cluster has no API server to ask.
	}

	_, err = c.RunKubectl(ctx, nil, "delete", "pods", "--all-namespaces", "--field-selector=metadata.namespace!="+cluster.DriverNamespace, "--timeout=45s")
	if err != nil {
		fmt.Fprintln(os.Stderr, "The remaining pods are killed:", err)
	}
}
