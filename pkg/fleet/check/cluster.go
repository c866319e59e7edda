package check

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/pages"
	"apportion.dev/apportion/pkg/util/permission"
)

// readError adds the way out to an error from reading the cluster.
func readError(what string, err error) error {
	if apierrors.IsForbidden(err) {
		return fmt.Errorf("you may not read %s: ask for the permissions in docs/guides/check.md (%w)", what, err)
	}
	return fmt.Errorf("read %s: %w", what, err)
}

// readNodes reads the named node, or else the [shortlist], and says which nodes that leaves out.
func (c *checker) readNodes(ctx context.Context) (notes []string, err error) {
	var options metav1.ListOptions
	if c.Node != "" {
		options = named(c.Node)
	}
	list, err := c.GPUNodes.List(ctx, options)
	switch {
	case apierrors.IsNotFound(err):
		return nil, fmt.Errorf("the cluster has no GPUNodes: install Apportion first (%w)", err)
	case err != nil:
		return nil, readError("GPUNodes", err)
	case len(list.Items) == 0 && c.Node != "":
		return nil, fmt.Errorf(`node %q has no GPUNode: "apportion doctor" lists the nodes that Apportion runs on`, c.Node)
	}
	chosen := list.Items
	if c.Node == "" {
		used, err := c.readClaims(ctx)
		if err != nil {
			return nil, err
		}
		chosen = shortlist(list.Items, used)
		notes = leftOut(list.Items, len(chosen))
	}
	for _, gpuNode := range chosen {
		n, err := c.readNode(ctx, gpuNode)
		if err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, n)
	}
	if c.Namespace != "" && len(c.nodes) > 0 && !slices.ContainsFunc(c.nodes, func(n *node) bool { return n.plugin != nil }) {
		return nil, fmt.Errorf("namespace %s has no plugin pod on node %s; if Apportion is installed in another namespace, omit -n", c.Namespace, c.nodes[0].name)
	}
	// A node that is down still has its slices and its last GPUNode.
	down := func(n *node) int { return slices.Index([]bool{true, false}, ready(n.plugin)) }
	slices.SortStableFunc(c.nodes, func(a, b *node) int { return cmp.Compare(down(a), down(b)) })
	return notes, nil
}

func named(name string) metav1.ListOptions {
	return metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, name).String()}
}

// readObstacle reads a node again, for its obstacle alone.
func (c *checker) readObstacle(ctx context.Context, name string) (string, error) {
	list, err := c.GPUNodes.List(ctx, named(name))
	if err != nil {
		return "", readError("GPUNodes", err)
	}
	if len(list.Items) == 0 {
		return "its GPUNode is gone", nil
	}
	n, err := c.readNode(ctx, list.Items[0])
	if err != nil || len(n.devices) == 0 { // The slices may be halfway through a change.
		return "", err
	}
	return n.obstacle(), nil
}

func leftOut(all []fleet.GPUNode, read int) (notes []string) {
	var notReady []string
	withGPUs := 0
	for _, n := range all {
		if hasNoGPUs(n.Status) {
			continue
		}
		withGPUs++
		if n.Status.Stage != fleet.StageReady {
			notReady = append(notReady, n.Name)
		}
	}
	if read < withGPUs {
		notes = append(notes, fmt.Sprintf("Only %d of the %d GPU nodes were considered; name a node to check it.", read, withGPUs))
	}
	if len(notReady) > 0 {
		notes = append(notes, fmt.Sprintf(`Not ready: %s; "apportion doctor" says why.`, display.Some(notReady, 3)))
	}
	return notes
}

func (c *checker) readNode(ctx context.Context, gpuNode fleet.GPUNode) (*node, error) {
	onNode := fields.OneTermEqualSelector("spec.nodeName", gpuNode.Name).String()
	pods, err := c.Client.CoreV1().Pods(c.Namespace).List(ctx, metav1.ListOptions{LabelSelector: daemonSelector, FieldSelector: onNode})
	if apierrors.IsForbidden(err) && c.Namespace == "" {
		return nil, fmt.Errorf("you may not search all namespaces for Apportion's pods: name its namespace with -n (%w)", err)
	}
	if err != nil {
		return nil, readError("Apportion's pods", err)
	}
	published, err := c.Client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{FieldSelector: onNode})
	if err != nil {
		return nil, readError("ResourceSlices", err)
	}
	return newNode(gpuNode, pods.Items, published.Items), nil
}

func (c *checker) readClaims(ctx context.Context) (inUse, error) {
	used := inUse{}
	if err := pages.Each(ctx, c.Client.ResourceV1().ResourceClaims(metav1.NamespaceAll).List, metav1.ListOptions{Limit: 5000}, used.add); err != nil {
		return nil, readError("the ResourceClaims of all namespaces", err)
	}
	return used, nil
}

// permissions are those that running a pod takes. One that was found missing halfway would leave the
// pod behind.
var permissions = []permission.Rule{
	{Resource: "pods", Verbs: []string{"create", "get", "delete"}},
	{Resource: "pods/log", Verbs: []string{"get"}},
	{Resource: "events", Verbs: []string{"list"}},
	{Group: resourceapi.GroupName, Resource: "resourceclaims", Verbs: []string{"create", "get", "delete"}},
}

// checkPermissions returns one error that names all that is missing in a namespace.
func (c *checker) checkPermissions(ctx context.Context, namespace string) error {
	missing, err := permission.Missing(ctx, c.Client, namespace, permissions)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("the check runs pods in namespace %s, where you may not %s: ask for these permissions", namespace, strings.Join(missing, ", "))
	}
	return nil
}
