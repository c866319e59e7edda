// Package plantest builds clusters for tests: nodes that publish what the node driver would, and pods
// whose claims kube-scheduler's own allocator has allocated.
//
//	c := plantest.New(t)
//	c.AddNode(plantest.Node{Name: "a", GPUs: 2})
//	c.AddPod(plantest.Pod{Name: "train", Node: "a", Wants: plantest.GPUs(1), Priority: -10})
//	c.AddPod(plantest.Pod{Name: "notebook", Node: "a", Wants: plantest.Share("10Gi")})
//	urgent := c.AddPod(plantest.Pod{Name: "urgent", Wants: plantest.GPUs(1), Priority: 1000})
//	in := c.Input()
//
// It judges the planner, so it must not ask the planner or its allocator anything. Only tests import
// it.
package plantest

import (
	"cmp"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
)

// Driver is the name of the driver, and of the DeviceClass of GPUs.
const Driver = catalog.DefaultDriverName

// Now is the time at which every cluster is seen.
var Now = time.Date(2026, time.March, 2, 12, 0, 0, 0, time.UTC)

// Cluster is a cluster's objects. A mistake in its use ends the test. It replaces objects and never
// changes them, so an object that it returned stays as it was.
type Cluster struct {
	t         testing.TB
	classes   []*resourceapi.DeviceClass
	nodes     []*node
	pods      []*corev1.Pod
	claims    []*resourceapi.ResourceClaim
	templates []*resourceapi.ResourceClaimTemplate
	budgets   []Budget
}

// New returns a cluster that has only the chart's DeviceClasses.
func New(t testing.TB) *Cluster {
	c := &Cluster{t: t, classes: manifests.DriverClasses(Driver)}
	for _, class := range c.classes {
		class.TypeMeta = typeMeta(resourceapi.SchemeGroupVersion.String(), "DeviceClass")
	}
	return c
}

// Clone returns a cluster that changes on its own. It is cheap, and for the same goroutine.
func (c *Cluster) Clone() *Cluster {
	return &Cluster{
		t: c.t, classes: c.classes, nodes: slices.Clone(c.nodes), pods: slices.Clone(c.pods), claims: slices.Clone(c.claims),
		templates: slices.Clone(c.templates), budgets: slices.Clone(c.budgets),
	}
}

// Budget describes a PodDisruptionBudget.
type Budget struct {
	// Namespace is "default" if empty.
	Namespace, Name string
	// Labels select its pods.
	Labels map[string]string
	// Allowed is its status.disruptionsAllowed, whatever pods come and go.
	Allowed int32
}

// AddBudget adds a PodDisruptionBudget.
func (c *Cluster) AddBudget(b Budget) {
	b.Namespace = cmp.Or(b.Namespace, metav1.NamespaceDefault)
	c.budgets = append(c.budgets, b)
}

func (b Budget) covers(pod *corev1.Pod) bool {
	return pod.Namespace == b.Namespace && labels.SelectorFromSet(b.Labels).Matches(labels.Set(pod.Labels))
}

func (c *Cluster) budgetObject(b Budget) *policyv1.PodDisruptionBudget {
	var healthy int32
	for _, pod := range c.pods {
		if b.covers(pod) && pod.Spec.NodeName != "" && pod.DeletionTimestamp == nil {
			healthy++
		}
	}
	desired := max(0, healthy-b.Allowed)
	budget := &policyv1.PodDisruptionBudget{
		TypeMeta: typeMeta(policyv1.SchemeGroupVersion.String(), "PodDisruptionBudget"), ObjectMeta: objectMeta("budget", b.Namespace, b.Name),
		Spec: policyv1.PodDisruptionBudgetSpec{Selector: &metav1.LabelSelector{MatchLabels: b.Labels}, MinAvailable: new(intstr.FromInt32(desired))},
		Status: policyv1.PodDisruptionBudgetStatus{
			ObservedGeneration: 1, DisruptionsAllowed: b.Allowed, CurrentHealthy: healthy, DesiredHealthy: desired, ExpectedPods: healthy,
		},
	}
	budget.Generation = 1
	return budget.DeepCopy()
}

// Input returns a copy of all objects, which the caller may change.
func (c *Cluster) Input() *simulate.Input {
	in := &simulate.Input{Classes: copies(c.classes), Pods: copies(c.pods), Claims: copies(c.claims), ClaimTemplates: copies(c.templates)}
	for _, n := range c.nodes {
		in.Nodes = append(in.Nodes, n.object.DeepCopy())
		in.Slices = append(in.Slices, copies(c.slices(n))...)
	}
	for _, b := range c.budgets {
		in.DisruptionBudgets = append(in.DisruptionBudgets, c.budgetObject(b))
	}
	return in
}

// Objects returns the objects of [Cluster.Input] with their kinds, for a fake client.
func (c *Cluster) Objects() []runtime.Object {
	in := c.Input()
	return slices.Concat(objects(in.Classes), objects(in.Nodes), objects(in.Slices), objects(in.ClaimTemplates), objects(in.Claims),
		objects(in.Pods), objects(in.DisruptionBudgets))
}

// YAML returns the objects as the documents of a file.
func (c *Cluster) YAML() []byte {
	c.t.Helper()
	var file []byte
	for _, object := range c.Objects() {
		document, err := yaml.Marshal(object)
		if err != nil {
			c.t.Fatal(err)
		}
		file = append(append(file, "---\n"...), document...)
	}
	return file
}

func copies[T interface{ DeepCopy() T }](all []T) []T {
	result := make([]T, len(all))
	for i, object := range all {
		result[i] = object.DeepCopy()
	}
	return result
}

func objects[T runtime.Object](all []T) []runtime.Object {
	result := make([]runtime.Object, len(all))
	for i, object := range all {
		result[i] = object
	}
	return result
}

func typeMeta(version, kind string) metav1.TypeMeta {
	return metav1.TypeMeta{APIVersion: version, Kind: kind}
}

func objectMeta(kind, namespace, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Namespace: namespace, Name: name, UID: types.UID(kind + "-" + namespace + "-" + name), CreationTimestamp: metav1.NewTime(Now.Add(-24 * time.Hour)),
	}
}
