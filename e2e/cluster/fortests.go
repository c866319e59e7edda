package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	cliflag "k8s.io/component-base/cli/flag"
)

// PluginProgram is the name of the kubelet plugin's process.
const PluginProgram = "apportion-kubelet-plugin"

// LimitingDriver is a version of the NVIDIA driver whose NVML limits memory.
const LimitingDriver = "615.43.02"

// Where the driver's files are on a node.
const (
	PluginDir  = "/var/lib/kubelet/plugins/" + defaultDriver
	ClaimsDir  = PluginDir + "/claims"
	CDIDir     = "/run/cdi"
	MachineDir = "/var/lib/apportion/fake"
)

// OptionsForTests are the options of a test's own cluster, whose directory has the name, or
// E2E_CLUSTER_NAME so that one package can run twice at once. E2E_KUBERNETES is the release of
// Kubernetes, such as 1.34.4.
func OptionsForTests(name string, log io.Writer) Options {
	return Options{Dir: "/var/lib/apportion-e2e-" + cmp.Or(os.Getenv("E2E_CLUSTER_NAME"), name), Kubernetes: os.Getenv("E2E_KUBERNETES"), Log: log}
}

// UpForTests starts a cluster with the driver on it, whose chart gets the values: the
// cluster in the folder E2E_CLUSTER_DIR, which down then leaves running, or one of the
// tests' own, as [OptionsForTests] says. With E2E_KIND it is one that kind makes, and
// E2E_FEATURE_GATES are settings such as DRADeviceTaints=true.
func UpForTests(ctx context.Context, values map[string]any, log io.Writer) (c *Cluster, down func() error, err error) {
	// Runs on different releases, and one on kind, can go on side by side.
	name, _, _ := strings.Cut(cmp.Or(os.Getenv("E2E_KUBERNETES"), "main"), "-") // A candidate's suffix is too long for the sockets.
	onKind := os.Getenv("E2E_KIND") != ""
	if onKind {
		name = "kind"
	}
	options := OptionsForTests(name, log)
	options.Kind = onKind
	if gates := os.Getenv("E2E_FEATURE_GATES"); gates != "" {
		if err := cliflag.NewMapStringBool(&options.FeatureGates).Set(gates); err != nil {
			return nil, nil, fmt.Errorf("E2E_FEATURE_GATES: %w", err)
		}
	}
	keep := os.Getenv("E2E_CLUSTER_DIR") != ""
	if keep {
		options.Dir = os.Getenv("E2E_CLUSTER_DIR")
	}
	if c, err = Up(ctx, options); err != nil {
		return nil, nil, err
	}
	down = func() error {
		if keep {
			return nil
		}
		return c.Down(context.WithoutCancel(ctx))
	}
	if err := c.InstallDriver(ctx, values); err != nil {
		return nil, nil, errors.Join(err, down())
	}
	return c, down, nil
}

// Client is the administrator's client, without rate limits.
func (c *Cluster) Client() (kubernetes.Interface, error) { return c.client() }

// Patience is how long tests wait for the cluster to do something. It is long because the
// machine may be busy; nothing is measured by it.
const Patience = 3 * time.Minute

// Timed says whether this run is a benchmark with the machine to itself, as "make bench-reaction" is.
// Only then may a test fail for how long something took.
func Timed() bool { return os.Getenv("E2E_TIMED") != "" }

// Eventually polls until f returns true, for as long as [Patience]. what describes
// the condition. After a timeout, the error includes the last one from f.
func Eventually(ctx context.Context, what string, f func(ctx context.Context) (bool, error)) error {
	return Within(ctx, Patience, what, f)
}

// Within is [Eventually] with another patience.
func Within(ctx context.Context, patience time.Duration, what string, f func(ctx context.Context) (bool, error)) error {
	var last error
	err := wait.PollUntilContextTimeout(ctx, 200*time.Millisecond, patience, true, func(ctx context.Context) (bool, error) {
		started := time.Now()
		done, err := f(ctx)
		// An attempt that the deadline cut short says less than the one before.
		if ctx.Err() == nil || last == nil {
			last = err
		}
		if !done {
			// Five runs of kubectl a second would take a whole processor from the cluster.
			select {
			case <-time.After(min(3*time.Since(started), 1500*time.Millisecond)):
			case <-ctx.Done():
			}
		}
		return done, nil
	})
	if err != nil {
		return fmt.Errorf("%s: %w (last: %v)", what, err, last)
	}
	return nil
}

// Nudge changes a pod, so that the kubelet looks at it now and not at its next turn,
// which may be a minute and a half away. It is no error if there is none.
func Nudge(ctx context.Context, client kubernetes.Interface, namespace, pod string) error {
	patch := fmt.Sprintf(`{"metadata":{"annotations":{"e2e/nudge":%q}}}`, time.Now().Format(time.RFC3339Nano))
	_, err := client.CoreV1().Pods(namespace).Patch(ctx, pod, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// PluginPod returns the plugin's pod of the node that is not being deleted.
func (n *Node) PluginPod(ctx context.Context, client kubernetes.Interface) (*corev1.Pod, error) {
	pods, err := client.CoreV1().Pods(DriverNamespace).List(ctx, metav1.ListOptions{
		FieldSelector: "spec.nodeName=" + n.Name, LabelSelector: "app.kubernetes.io/component=kubelet-plugin,app.kubernetes.io/instance=" + DriverRelease,
	})
	if err != nil {
		return nil, err
	}
	for i := range pods.Items {
		if pods.Items[i].DeletionTimestamp == nil {
			return &pods.Items[i], nil
		}
	}
	return nil, fmt.Errorf("%s has no plugin", n.Name)
}

// PluginIsBack says whether the plugin has been restarted since before, and is ready. An
// error says what it is now.
func (n *Node) PluginIsBack(ctx context.Context, client kubernetes.Interface, before *corev1.Pod) (bool, error) {
	pod, err := n.PluginPod(ctx, client)
	if err != nil {
		return false, err
	}
	again := pod.UID != before.UID || Restarts(pod) > Restarts(before)
	return again && PodReady(pod), fmt.Errorf("pod %s: ready %t, restarts %d", pod.Name, PodReady(pod), Restarts(pod))
}

// KillPlugin kills the plugin's process as the kernel would, and waits until the kubelet
// has started it again.
func (n *Node) KillPlugin(ctx context.Context, client kubernetes.Interface) error {
	before, err := n.PluginPod(ctx, client)
	if err == nil {
		err = n.Signal(ctx, "KILL", PluginProgram)
	}
	if err != nil {
		return err
	}
	return Eventually(ctx, "the plugin is started again", func(ctx context.Context) (bool, error) {
		return n.PluginIsBack(ctx, client, before)
	})
}

// PodReady says whether a pod is ready and stays.
func PodReady(pod *corev1.Pod) bool {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.Status == corev1.ConditionTrue && pod.DeletionTimestamp == nil
		}
	}
	return false
}

// Restarts counts how often the pod's containers were restarted.
func Restarts(pod *corev1.Pod) int32 {
	var n int32
	for _, c := range pod.Status.ContainerStatuses {
		n += c.RestartCount
	}
	return n
}

// AwaitPriorityClass waits until admission, which reads a cache, knows a new PriorityClass.
func AwaitPriorityClass(ctx context.Context, client kubernetes.Interface, name string) error {
	pod := &corev1.Pod{
		GenerateName: "probe-",
		Spec:         corev1.PodSpec{PriorityClassName: name, Containers: []corev1.Container{{Name: "main", Image: BusyboxImage}}},
	}
	return Eventually(ctx, "a pod may have the PriorityClass "+name, func(ctx context.Context) (bool, error) {
		_, err := client.CoreV1().Pods(metav1.NamespaceDefault).Create(ctx, pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		return err == nil, err
	})
}
