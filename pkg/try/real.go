package try

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/driverfiles"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/nvmlcalls"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
	"apportion.dev/apportion/pkg/protocol/drivername"
	"apportion.dev/apportion/pkg/try/container"
	"apportion.dev/apportion/pkg/try/host"
	"apportion.dev/apportion/pkg/try/standalone"
)

// ErrFailed means that a step of [Real] has failed. Its row says why.
var ErrFailed = errors.New("a step failed")

// The steps before those of the claims.
const (
	stepDriver = "NVIDIA driver"
	stepGPU    = "GPU"
	stepSMI    = "nvidia-smi"
	stepPlugin = "kubelet plugin"
)

// unifiedMemory is what the test offers of a GPU that uses the machine's RAM.
const unifiedMemory = "4Gi"

// trial is one run of [Real].
type trial struct {
	// rig and host are nil until their steps have begun.
	*rig
	host   *host.Host
	report *report
	facts  inventory.Node
	// gpu is the one that is tested.
	gpu inventory.GPU
	// runtime is nil where no container can start.
	runtime *container.Runtime
	// fakeMachine is set if the driver root is that of fake GPUs. This directory is their hardware.
	fakeMachine string
}

// Real tests one of this machine's GPUs with the programs of a directory, and writes a report.
func Real(ctx context.Context, programs, version string, o host.Options) (err error) {
	t := &trial{report: &report{counts: map[outcome]int{}, private: PrivateNames()}}
	t.introduce(ctx, version, o.Root)
	t.run(ctx, programs, o)
	if t.rig != nil {
		defer func() { err = errors.Join(err, t.stop()) }()
	}
	t.attachEvidence()

	switch err := t.report.finish(ctx); {
	case err != nil:
		return err
	case t.report.counts[failed] > 0:
		return ErrFailed
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return t.showMap(ctx)
}

func (t *trial) introduce(ctx context.Context, version, root string) {
	t.report.say("Apportion %s runs its kubelet plugin and exporter on one GPU. The API server and the kubelet are stand-ins. "+
		"Like any CUDA program, this may load the kernel module nvidia-uvm and create NVIDIA's device nodes, and does not remove them.", version)
	if machine, err := fakegpu.Open(filepath.Join(root, "..")); err == nil {
		t.fakeMachine = machine.Dir()
		t.report.say("The GPUs of this driver root are fake.")
	}
	t.report.print("\n")

	system, err := container.Output(ctx, nil, "sh", "-c", "uname -rm; grep ^PRETTY_NAME= /etc/os-release")
	t.report.attach("System", string(system), err)
}

func (t *trial) run(ctx context.Context, programs string, o host.Options) {
	requests := []request{wholeGPU, share}
	if o.Partition {
		// It comes first, right after the GPU was seen to be idle.
		requests = []request{partition, wholeGPU, share}
	}
	t.report.remaining = []string{stepDriver, stepGPU, stepSMI, stepPlugin}
	for _, r := range requests {
		t.report.remaining = append(t.report.remaining, r.steps()...)
	}
	t.report.remaining = append(t.report.remaining, stepTogether, stepProcesses, stepLibrary, stepCount)

	if !t.report.step(ctx, stepDriver, func(ctx context.Context) (string, error) { return t.readDriver(ctx, o) }) || !t.report.step(ctx, stepGPU, t.chooseGPU) {
		return
	}
	t.report.step(ctx, stepSMI, t.compareWithSMI)
	if !t.report.step(ctx, stepPlugin, func(ctx context.Context) (string, error) { return t.startPlugin(ctx, programs) }) {
		return
	}
	t.findRuntime(ctx)

	for _, r := range requests {
		free := (&claimTrial{trial: t, request: r}).run(ctx)
		if !free {
			return
		}
	}
}

func (t *trial) readDriver(ctx context.Context, o host.Options) (_ string, err error) {
	if t.host, err = host.Open(o); err != nil {
		return "", err
	}

	t.facts, err = t.host.Read(ctx)
	for _, gpu := range t.facts.GPUs {
		t.report.private = append(t.report.private, gpu.Condition.Serial)
	}

	t.report.attachJSON("Inventory", t.facts)
	return fmt.Sprintf("version %s, for CUDA %s", t.facts.DriverVersion.Raw, t.facts.CUDADriverVersion.Raw), err
}

func (t *trial) chooseGPU(ctx context.Context) (choice string, err error) {
	t.gpu, choice, err = t.host.Choose(ctx, t.facts)
	return choice, err
}

// createUVMNodes does what libcuda does. Without root, only this setuid program can create the nodes.
// If they are still missing afterwards, the plugin says so.
func (t *trial) createUVMNodes(ctx context.Context) {
	if _, err := t.driverProgram(ctx, "nvidia-modprobe", "-u", "-c", "0"); err != nil {
		t.report.attach("nvidia-modprobe", "", err)
	}
}

func (t *trial) startPlugin(ctx context.Context, programs string) (_ string, err error) {
	c := &Cluster{driver: drivername.Default}
	c.Nodes = []*corev1.Node{newNode("this-machine")}
	c.Classes = manifests.DriverClasses(c.driver)
	if t.rig, err = newRig(c, programs); err != nil {
		return "", err
	}
	t.createUVMNodes(ctx)

	flags := []string{
		nvmlcalls.LogResults,
		"--cdi-hook-path=" + filepath.Join(t.programs, "nvidia-cdi-hook"),
		"--sharing-unified-memory=" + unifiedMemory, fmt.Sprint("--no-partitions=", !t.host.Partition),
	}
	for _, other := range host.Others(t.facts, t.gpu) {
		flags = append(flags, "--exclude-devices="+other)
	}
	if err := t.startNode(ctx, standalone.Options{Node: t.Nodes[0], DriverRoot: t.host.Root, Flags: flags}, nvmlcalls.LogResults); err != nil {
		return "", err
	}

	n := t.nodes[0]
	var probe *metav1.Condition
	err = await(ctx, "the plugin", func(context.Context) (err error) {
		probe, err = finishedProbe(n.Status(), len(n.Devices()))
		return err
	})

	switch {
	case err != nil:
		return "", err
	case probe.Status != metav1.ConditionTrue:
		return "", errors.New(probe.Message)
	case t.gpu.UnifiedMemory:
		return "offers the GPU with " + unifiedMemory + " of the machine's RAM; in a cluster, the chart value sharing.unifiedMemory states that amount", nil
	}
	return "offers the GPU in a ResourceSlice", nil
}

// finishedProbe fails until the plugin has probed the node and published a device. Only the probe
// counts, because the GPUNode also reports the problems of the other GPUs.
func finishedProbe(status fleet.GPUNodeStatus, devices int) (*metav1.Condition, error) {
	probe := meta.FindStatusCondition(status.Conditions, fleet.StageProbe)
	if probe == nil || probe.Reason == string(fleet.NotProbed) || devices == 0 {
		return nil, fmt.Errorf("it offers no GPU, and reports %q", status.BlockedBy)
	}
	return probe, nil
}

func (t *trial) cli() string { return filepath.Join(t.programs, "apportion") }

func (t *trial) findRuntime(ctx context.Context) {
	if err := (driverfiles.Search{Auto: true}).CheckLdconfig(); err != nil {
		t.report.row("container", notRun, "CUDA runs directly, because "+err.Error())
		return
	}

	var hardware []string
	if t.fakeMachine != "" {
		hardware = []string{t.fakeMachine}
	}

	runtime, err := container.Find(ctx, t.dir, t.cli(), hardware...)
	if err != nil {
		t.report.attach("Container runtime", "", err)
		t.report.row("container", notRun, "none can start here, so CUDA runs directly. Install crun, or use sudo; the report has the cause")
		return
	}
	t.runtime = runtime
	version, err := container.Output(ctx, nil, runtime.Path, "--version")
	t.report.attach("Container runtime", string(version), err)
}
