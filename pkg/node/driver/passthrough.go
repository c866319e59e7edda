package driver

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/klog/v2"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/driverroot"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/gpunode"
	"apportion.dev/apportion/pkg/node/onhost"
	"apportion.dev/apportion/pkg/node/passthrough"
	"apportion.dev/apportion/pkg/node/prepare"
	"apportion.dev/apportion/pkg/node/vfio"
	"apportion.dev/apportion/pkg/util/cgroup"
)

// newLender returns what binds GPUs to VFIO and back. It exists also without passthrough, which may
// have been turned off while a virtual machine ran.
func newLender(c Config, p Providers, pods func() ([]*corev1.Pod, string)) *passthrough.Lender {
	machine := vfio.Machine{
		Root: c.KernelRoot, Host: c.KernelRoot, Proc: "/proc", Locks: filepath.Join(c.Dir(), "locks"),
		Write: p.WriteSysfs, Modprobe: modprobe,
		Describe: func(pid int) string { known, _ := pods(); return podOf(pid, known) },
	}
	if machine.Write == nil {
		machine.Write = vfio.InChild(c.SysfsWriter)
	}
	if machine.Root == "/" {
		machine.Host = "/proc/1/root"
	}
	return &passthrough.Lender{Machine: machine, Library: p.Library, Driver: c.driverSearch()}
}

// modprobe runs the program with which the node's kernel itself loads modules.
func modprobe(ctx context.Context, module string) error {
	path, err := os.ReadFile("/proc/sys/kernel/modprobe")
	if err != nil {
		return err
	}
	var output bytes.Buffer
	cmd := exec.CommandContext(ctx, strings.TrimSpace(string(path)), module)
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := onhost.Run(cmd); err != nil {
		return fmt.Errorf("%w, %s", err, driverroot.Brief(output.Bytes()))
	}
	return nil
}

// podOf names the pod of a process, after its name; empty if it is in none of the pods.
func podOf(pid int, pods []*corev1.Pod) string {
	uid := cgroup.PodOf(os.DirFS("/proc"), pid)
	for _, pod := range pods {
		if string(pod.UID) == uid {
			// The text reaches the Events of the virtual machine's namespace.
			klog.Background().Info("A pod has a GPU open that a virtual machine needs", "pod", klog.KObj(pod), "pid", pid)
			return " of a pod that the plugin's log names"
		}
	}
	return ""
}

// loans tells the loop and the prober about the GPUs of virtual machines.
type loans struct {
	preparer *prepare.Preparer
	// changed has the claims and the hardware looked at again.
	changed func()
}

func (l loans) lent(ctx context.Context) follow.Lent {
	lent, err := l.preparer.Lent()
	if err != nil {
		klog.FromContext(ctx).Error(err, "The records of claims could not be read; the GPUs of virtual machines may be taken for lost")
	}
	return lent
}

// stuck tries again to give back a GPU for which that has failed, and says why it still does.
func (l loans) stuck(ctx context.Context, gpu inventory.GPU) gpunode.Problem {
	if l.preparer.Stuck(gpu.UUID) == nil {
		return gpunode.Problem{}
	}
	if err := l.preparer.Repair(ctx); err != nil {
		klog.FromContext(ctx).V(2).Info("Some claims could not be repaired", "reason", err)
	}
	if err := l.preparer.Stuck(gpu.UUID); err != nil {
		return gpunode.Problem{Reason: fleet.RebindFailed, Message: fmt.Sprintf("GPU %s cannot be given back to the NVIDIA driver: %v", gpu.UUID, err)}
	}
	l.changed()
	return gpunode.Problem{}
}
