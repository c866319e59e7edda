package bundle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/version"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/doctor"
	"apportion.dev/apportion/pkg/node/gpunode"
)

// Limits of what is collected.
const (
	// MaxNodes is how many nodes are described in detail.
	MaxNodes = 10
	// LogLines is how many of its last lines each log has.
	LogLines = 5000
	// maxBytes is the most of a log or of a program's output.
	maxBytes = 8 << 20
	// maxEvents is how many of the latest Events are kept.
	maxEvents = 5000
)

// Cluster is where the files come from.
type Cluster struct {
	Client   kubernetes.Interface
	GPUNodes gpunode.Client
	// Exec runs a command in a container and returns its standard output.
	Exec func(ctx context.Context, pod *corev1.Pod, container string, command []string) ([]byte, error)
}

// Scope is what a bundle is about.
type Scope struct {
	// Namespace is Apportion's; empty to search all.
	Namespace string
	// Node is the one node to describe; empty for up to [MaxNodes], those with a problem first.
	Node string
	// Trusted are the namespaces in which a privileged kubelet plugin runs. If there are any, DaemonSets
	// with the same labels in other namespaces are not Apportion's.
	Trusted []string
	// Version and Commit are this program's.
	Version, Commit string
}

// Files returns the files of a bundle. It fails only if the API server does not answer or the node
// does not exist; every other error is that of a file.
func (c Cluster) Files(ctx context.Context, scope Scope) ([]File, error) {
	server, err := c.Client.Discovery().ServerVersion()
	if err != nil {
		return nil, fmt.Errorf("reach the API server: %w", err)
	}
	if scope.Node != "" {
		if _, err := c.Client.CoreV1().Nodes().Get(ctx, scope.Node, metav1.GetOptions{}); err != nil {
			return nil, fmt.Errorf("read the node: %w; \"kubectl get nodes\" lists the nodes", err)
		}
	}
	daemonSets, daemonSetsErr := c.daemonSets(ctx, scope)
	pods, podsErr := c.pods(ctx, daemonSets)
	gpuNodes, gpuNodesErr := c.gpuNodes(ctx)
	nodes := []string{scope.Node}
	if scope.Node == "" {
		nodes = chooseNodes(gpuNodes, pods)
	}
	files := []File{
		value("versions.yaml", versionsOf(scope, server, pods, gpuNodes), nil),
		value("daemonsets.yaml", each(daemonSets, redactDaemonSet), daemonSetsErr),
		value("gpunodes.yaml", gpuNodes, gpuNodesErr),
		object("gpufleets.yaml", c.gpuFleets),
		object("deviceclasses.yaml", c.deviceClasses),
		object("events.yaml", func(ctx context.Context) ([]corev1.Event, error) { return c.events(ctx, daemonSets) }),
	}
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return isDaemon(p) && !slices.Contains(nodes, p.Spec.NodeName) })
	files = append(files, value("pods.yaml", each(pods, redactPod), podsErr))
	for _, node := range nodes {
		files = append(files, c.nodeFiles(node, pods)...)
	}
	for _, pod := range pods {
		files = append(files, c.logs(pod)...)
	}
	return files, nil
}

// object is a YAML file of what read returns. What it returns beside an error is kept.
func object[T any](name string, read func(context.Context) (T, error)) File {
	return File{name, func(ctx context.Context) ([]byte, error) {
		v, readErr := read(ctx)
		text, err := yaml.Marshal(v)
		if readErr != nil && string(text) == "null\n" {
			text = nil
		}
		return text, errors.Join(readErr, err)
	}}
}

// value is a YAML file of what has been read already.
func value[T any](name string, v T, err error) File {
	return object(name, func(context.Context) (T, error) { return v, err })
}

// isOurs says whether a container runs one of Apportion's programs. The plugin is the image's
// entry point.
func isOurs(c corev1.Container) bool {
	if len(c.Command) == 0 {
		return c.Name == pluginContainer
	}
	return strings.HasPrefix(c.Command[0], "/usr/bin/apportion")
}

func isDaemon(pod corev1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(&pod)
	return owner != nil && owner.Kind == "DaemonSet"
}

// daemonSets are the plugin's. They exist also where no pod could be created.
func (c Cluster) daemonSets(ctx context.Context, scope Scope) ([]appsv1.DaemonSet, error) {
	list, err := c.Client.AppsV1().DaemonSets(scope.Namespace).List(ctx, metav1.ListOptions{LabelSelector: doctor.PluginSelector})
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(list.Items, func(d appsv1.DaemonSet) bool {
		trusted := len(scope.Trusted) == 0 || slices.Contains(scope.Trusted, d.Namespace)
		return !trusted || !slices.ContainsFunc(d.Spec.Template.Spec.Containers, isOurs)
	})
	if len(found) == 0 {
		return nil, errors.New("the plugin has no DaemonSet; check that Apportion is installed, and omit -n to search all namespaces")
	}
	return found, nil
}

// pods are those of the Helm releases that the DaemonSets belong to.
func (c Cluster) pods(ctx context.Context, daemonSets []appsv1.DaemonSet) ([]corev1.Pod, error) {
	var pods []corev1.Pod
	var errs []error
	seen := map[string]bool{}
	for _, d := range daemonSets {
		release := labels.Set{}
		for _, key := range []string{"app.kubernetes.io/name", "app.kubernetes.io/instance"} {
			release[key] = d.Labels[key]
		}
		if seen[d.Namespace+"/"+release.String()] {
			continue
		}
		seen[d.Namespace+"/"+release.String()] = true
		list, err := c.Client.CoreV1().Pods(d.Namespace).List(ctx, metav1.ListOptions{LabelSelector: release.String()})
		if err != nil {
			errs = append(errs, err)
			continue
		}
		pods = append(pods, list.Items...)
	}
	return pods, errors.Join(errs...)
}

func (c Cluster) gpuNodes(ctx context.Context) ([]fleet.GPUNode, error) {
	list, err := c.GPUNodes.List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	return each(list.Items, func(n fleet.GPUNode) fleet.GPUNode { n.ObjectMeta = metadata(n.ObjectMeta); return n }), nil
}

func (c Cluster) gpuFleets(ctx context.Context) ([]fleet.GPUFleet, error) {
	var list fleet.GPUFleetList
	err := c.GPUNodes.GetClient().Get().Resource("gpufleets").Do(ctx).Into(&list)
	return each(list.Items, func(f fleet.GPUFleet) fleet.GPUFleet { f.ObjectMeta = metadata(f.ObjectMeta); return f }), err
}

// deviceClasses leaves out their configs, which for another driver may hold anything.
func (c Cluster) deviceClasses(ctx context.Context) ([]resourceapi.DeviceClass, error) {
	list, err := c.Client.ResourceV1().DeviceClasses().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	return each(list.Items, func(d resourceapi.DeviceClass) resourceapi.DeviceClass {
		return resourceapi.DeviceClass{ObjectMeta: metadata(d.ObjectMeta), Spec: resourceapi.DeviceClassSpec{Selectors: d.Spec.Selectors, ExtendedResourceName: d.Spec.ExtendedResourceName}}
	}), nil
}

// events are those of Apportion's namespaces, of nodes and claims, and of pods whose claims could
// not be prepared, oldest first.
func (c Cluster) events(ctx context.Context, daemonSets []appsv1.DaemonSet) ([]corev1.Event, error) {
	type query struct{ namespace, fields string }
	queries := []query{
		{"", "involvedObject.kind=Node"}, {"", "involvedObject.kind=ResourceClaim"},
		{"", "involvedObject.apiVersion=" + fleet.GroupVersion.String()}, {"", "reason=FailedPrepareDynamicResources"},
	}
	for _, d := range daemonSets {
		if q := (query{namespace: d.Namespace}); !slices.Contains(queries, q) {
			queries = append(queries, q)
		}
	}
	var events []corev1.Event
	var errs []error
	for _, q := range queries {
		list, err := c.Client.CoreV1().Events(q.namespace).List(ctx, metav1.ListOptions{FieldSelector: q.fields})
		if err != nil {
			errs = append(errs, err)
			continue
		}
		events = append(events, each(list.Items, redactEvent)...)
	}
	last := func(e corev1.Event) int64 { return max(e.LastTimestamp.Unix(), e.EventTime.Unix()) }
	slices.SortFunc(events, func(a, b corev1.Event) int {
		return cmp.Or(cmp.Compare(last(a), last(b)), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	events = slices.CompactFunc(events, func(a, b corev1.Event) bool { return a.Namespace == b.Namespace && a.Name == b.Name })
	return events[max(0, len(events)-maxEvents):], errors.Join(errs...)
}

// versions are what a bug report is asked for first. Those of kubelets, runtimes and kernels are
// in each node's file.
type versions struct {
	CLI           string   `json:"cli"`
	CLICommit     string   `json:"cliCommit,omitempty"`
	Kubernetes    string   `json:"kubernetes"`
	Images        []string `json:"images"`
	NVIDIADrivers []string `json:"nvidiaDrivers"`
}

func versionsOf(scope Scope, server *version.Info, pods []corev1.Pod, gpuNodes []fleet.GPUNode) versions {
	v := versions{CLI: scope.Version, CLICommit: scope.Commit, Kubernetes: server.GitVersion}
	for _, pod := range pods {
		for _, container := range pod.Spec.Containers {
			v.Images = append(v.Images, container.Image)
		}
	}
	for _, node := range gpuNodes {
		if node.Status.DriverVersion != "" {
			v.NVIDIADrivers = append(v.NVIDIADrivers, node.Status.DriverVersion)
		}
	}
	slices.Sort(v.Images)
	slices.Sort(v.NVIDIADrivers)
	v.Images, v.NVIDIADrivers = slices.Compact(v.Images), slices.Compact(v.NVIDIADrivers)
	return v
}
