package try

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
	cdi "tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/node/sharelib"
	"apportion.dev/apportion/pkg/try/standalone"
	"apportion.dev/apportion/pkg/util/child"
)

// rig is the running programs. All their files are in dir.
type rig struct {
	*Cluster
	// programs is the directory of the driver's programs.
	programs, dir string
	api           *standalone.API
	nodes         []*node
}

type node struct {
	*standalone.Plugin
	exporter    *child.Process
	exporterLog string
	// port is the exporter's, on the loopback interface.
	port int
}

// newRig starts the API server. Call stop also after an error.
func newRig(c *Cluster, programs string) (r *rig, err error) {
	r = &rig{Cluster: c, programs: programs, api: standalone.StartAPI()}
	if r.dir, err = temporaryDirectory(); err != nil {
		return r, err
	}
	err = errors.Join(
		standalone.Write(r.api, c.Classes...), standalone.Write(r.api, c.ClaimTemplates...), standalone.Write(r.api, c.priorities...),
		standalone.Write(r.api, c.Namespaces...), standalone.Write(r.api, c.DisruptionBudgets...),
		standalone.Write(r.api, c.StorageClasses...), standalone.Write(r.api, c.Volumes...), standalone.Write(r.api, c.VolumeClaims...))
	return r, err
}

// temporaryDirectory creates one that is short enough for sockets, and from which NVIDIA's hook can run.
func temporaryDirectory() (string, error) {
	// The path of a socket has at most 107 bytes, and the longest below the parent adds 85.
	const longest = 22
	for _, parent := range []string{os.TempDir(), "/tmp", "/var/tmp", "/dev/shm", os.Getenv("XDG_RUNTIME_DIR")} {
		var mount unix.Statfs_t
		if len(parent) > longest || !filepath.IsAbs(parent) || unix.Statfs(parent, &mount) != nil || mount.Flags&unix.ST_NOEXEC != 0 {
			continue
		}
		if dir, err := os.MkdirTemp(parent, "try-"); err == nil {
			return dir, nil
		}
	}
	return "", fmt.Errorf("no temporary directory can be used: set TMPDIR to a writable one that is not mounted noexec, and whose path has at most %d characters", longest)
}

// startNode starts a plugin and an exporter. The options name the node and its GPUs.
func (r *rig) startNode(ctx context.Context, o standalone.Options, exporterFlags ...string) error {
	o.Program = filepath.Join(r.programs, "apportion-kubelet-plugin")
	o.Flags = append(o.Flags, "--memory-library-path="+filepath.Join(r.programs, sharelib.File))
	o.Driver = r.driver
	o.API = r.api
	o.Parent = r.dir
	o.Volatile = r.dir
	plugin, err := standalone.Start(ctx, o)
	if err != nil {
		return err
	}
	n := &node{Plugin: plugin}
	r.nodes, r.Slices = append(r.nodes, n), append(r.Slices, plugin.Slices()...)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	n.port = free.Addr().(*net.TCPAddr).Port
	if err := free.Close(); err != nil {
		return err
	}

	exporter := exec.Command(filepath.Join(r.programs, "apportion-exporter"),
		"--node-name="+n.Node(), "--driver-name="+r.driver, "--web.listen-address="+free.Addr().String(), "--collect-interval=1s",
		"--container-driver-root="+n.DriverRoot(), "--find-driver-root", "--kubelet-plugins-directory-path="+n.PluginsDir())
	exporter.Args = append(exporter.Args, exporterFlags...)
	exporter.Env = child.Environment()
	n.exporterLog = filepath.Join(r.dir, n.Node()+"-exporter.log")
	n.exporter, err = child.Start(exporter, n.exporterLog)
	if err != nil {
		return err
	}
	return standalone.Write(r.api, exporterPod(n.Node(), n.port))
}

// exporterPod is what the map and "apportion top" look for to read a node's metrics.
func exporterPod(node string, port int) *corev1.Pod {
	return &corev1.Pod{
		Namespace: "apportion-system", Name: "exporter-" + node, Labels: map[string]string{
			"app.kubernetes.io/name": "apportion", "app.kubernetes.io/component": "exporter",
		},
		Spec: corev1.PodSpec{NodeName: node, HostPID: true, Containers: []corev1.Container{
			{Name: "exporter", Ports: []corev1.ContainerPort{{Name: "metrics", ContainerPort: int32(port)}}},
		}},
		Status: corev1.PodStatus{Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
	}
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
		err := attempt(ctx)
		// An attempt that the deadline cut short says less than the one before.
		if last == nil || (ctx.Err() == nil && !errors.Is(err, context.DeadlineExceeded)) {
			last = err
		}
		return err == nil, nil
	})
	if err != nil {
		return fmt.Errorf("wait for %s: %w", what, cmp.Or(last, err))
	}
	return nil
}

// schedule binds the pods that fit, and writes all pods and claims to the API server.
func (r *rig) schedule(ctx context.Context) error {
	if err := standalone.Schedule(ctx, &r.Input); err != nil {
		return err
	}
	return errors.Join(standalone.Write(r.api, r.Claims...), standalone.Write(r.api, r.Pods...))
}

// preparePods has the plugins prepare the claims of the pods that have a node, as the kubelet would.
func (r *rig) preparePods(ctx context.Context) error {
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
		errs = append(errs, n.kill(), n.Stop())
	}
	r.api.Stop()
	return errors.Join(append(errs, os.RemoveAll(r.dir))...)
}

// kill ends the node's programs. It may be called again.
func (n *node) kill() error {
	if n.exporter == nil {
		return n.Kill()
	}
	return errors.Join(n.exporter.Stop(os.Kill), n.Kill())
}

// edits returns what the CDI spec of a claim adds to a container.
func (n *node) edits(claim *resourceapi.ResourceClaim) ([]cdi.ContainerEdits, error) {
	var spec cdi.Spec
	data, err := n.Spec(claim)
	if err == nil {
		err = json.Unmarshal(data, &spec)
	}
	if err != nil {
		return nil, fmt.Errorf("read the CDI spec of claim %s: %w", claim.Name, err)
	}

	all := []cdi.ContainerEdits{spec.ContainerEdits}
	for _, device := range spec.Devices {
		all = append(all, device.ContainerEdits)
	}
	return all, nil
}
