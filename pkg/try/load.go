package try

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
	"apportion.dev/apportion/pkg/protocol/drivername"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/protocol/memoryquota"
	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/kustomize"
)

// mostPods is about what the two nodes could run. Each pod is planned on its own.
const mostPods = 200

// machines are the fake nodes.
var machines = []struct{ name, gpus string }{{"node-a", "h100-sxm5-80gb:4"}, {"node-b", "l4:2"}}

// Cluster is the objects of the files, on the fake nodes.
type Cluster struct {
	simulate.Input
	priorities []*schedulingv1.PriorityClass
	driver     string
	// requests has a row for each pod: its name, and the devices that its manifest asks for.
	requests [][]string
}

// Load reads the files as "apportion simulate" does.
func Load(ctx context.Context, paths []string) (*Cluster, error) {
	files, err := manifests.Load(ctx, paths, manifests.Options{Stdin: os.Stdin, Namespace: metav1.NamespaceDefault, Kustomize: kustomize.Build})
	if err != nil {
		return nil, err
	}
	if err := check(files); err != nil {
		return nil, err
	}
	c := &Cluster{priorities: files.PriorityClasses, driver: driverOf(files)}
	for _, machine := range machines {
		c.Nodes = append(c.Nodes, newNode(machine.name))
	}
	classes := manifests.DriverClasses(c.driver)
	classes[0].Annotations[gpurequest.SettingsAnnotation] = `{"hami": true}`
	files.AddClasses(classes)
	usesHAMi := slices.ContainsFunc(files.Pods, func(pod *corev1.Pod) bool {
		_, found := resourcehelper.PodLimits(pod, resourcehelper.PodResourcesOptions{})["nvidia.com/gpumem"]
		return found
	})
	c.requests = requestsOf(files.Pods)
	if err := files.Admit(&c.Input); err != nil {
		return nil, err
	}
	files.MergeInto(&c.Input)
	if err := c.Validate(); err != nil {
		return nil, err
	}
	warnings := append(files.Warnings(), c.dropVolumeClaims()...)
	warnings = append(warnings, memoryquota.NotChecked(c.Quotas, c.Pods)...)
	if usesHAMi {
		warnings = append(warnings, "The files use HAMi's resources, so this runs as if installed with requests.hami=true")
	}
	if c.driver != drivername.Default {
		warnings = append(warnings, "The files are for NVIDIA's DRA driver, so this runs as if installed with driverName="+c.driver)
	}
	for _, unplanned := range files.Unplanned {
		warnings = append(warnings, unplanned.String())
	}
	for _, warning := range warnings {
		fmt.Fprintln(os.Stderr, display.Line(warning))
	}
	if len(c.Pods) == 0 {
		return nil, errors.New("the files make no pods: add a Pod, or a workload such as a Deployment")
	}
	return c, nil
}

// requestsOf must see the pods before admission turns their limits into claims.
func requestsOf(pods []*corev1.Pod) (rows [][]string) {
	for _, pod := range pods {
		var asked []string
		limits := resourcehelper.PodLimits(pod, resourcehelper.PodResourcesOptions{})
		for _, name := range slices.Sorted(maps.Keys(limits)) {
			if amount := limits[name]; strings.Contains(string(name), "/") {
				asked = append(asked, fmt.Sprintf("%s: %s", name, &amount))
			}
		}
		for _, claim := range pod.Spec.ResourceClaims {
			asked = append(asked, "the ResourceClaim "+claim.Name)
		}
		rows = append(rows, []string{display.Line(pod.Name), display.Line(cmp.Or(strings.Join(asked, ", "), "no GPU"))})
	}
	return rows
}

// check refuses what cannot run on the fake nodes.
func check(files *manifests.Objects) error {
	const remedy = `leave it out, or use "apportion simulate"`
	if len(files.Nodes)+len(files.Slices)+len(files.Templates)+len(files.TaintRules) > 0 {
		return errors.New("the files have a Node, a ResourceSlice or a DeviceTaintRule, but the nodes here are fixed: " + remedy)
	}
	if len(files.Pods) > mostPods {
		return fmt.Errorf(`the files make %d pods, and at most %d run here: lower their replicas, or use "apportion simulate"`, len(files.Pods), mostPods)
	}
	for _, pod := range files.Pods {
		if !simulate.Pending(pod) {
			return fmt.Errorf("pod %s/%s has a node already, or has ended: %s", pod.Namespace, pod.Name, remedy)
		}
	}
	for _, claim := range files.Claims {
		if claim.Status.Allocation != nil {
			return fmt.Errorf("ResourceClaim %s/%s is allocated already: %s", claim.Namespace, claim.Name, remedy)
		}
	}
	return nil
}

func newNode(name string) *corev1.Node {
	resources := corev1.ResourceList{
		corev1.ResourceCPU: resource.MustParse("96"), corev1.ResourceMemory: resource.MustParse("1Ti"),
		corev1.ResourceEphemeralStorage: resource.MustParse("1Ti"), corev1.ResourcePods: resource.MustParse("110"),
	}
	return &corev1.Node{
		Name: name, Labels: map[string]string{
			corev1.LabelHostname: name, corev1.LabelOSStable: "linux", corev1.LabelArchStable: "amd64",
		},
		Status: corev1.NodeStatus{
			Capacity: resources, Allocatable: resources, Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
		},
	}
}

// driverOf is NVIDIA's name if the files ask for its classes or select its devices.
func driverOf(files *manifests.Objects) string {
	var requests []resourceapi.DeviceRequest
	for _, claim := range files.Claims {
		requests = append(requests, claim.Spec.Devices.Requests...)
	}
	for _, template := range files.ClaimTemplates {
		requests = append(requests, template.Spec.Spec.Devices.Requests...)
	}

	var classes []string
	for _, request := range requests {
		for _, choice := range gpurequest.Choices(request) {
			classes = append(classes, choice.DeviceClassName)
		}
	}
	for _, pod := range files.Pods {
		for name := range resourcehelper.PodLimits(pod, resourcehelper.PodResourcesOptions{}) {
			classes = append(classes, path.Base(string(name)))
		}
	}

	if slices.ContainsFunc(classes, func(class string) bool { return drivername.OfClass(class) == drivername.NVIDIA }) ||
		slices.ContainsFunc(files.Classes, func(c *resourceapi.DeviceClass) bool { return drivername.Mentions(c.Spec.Selectors, drivername.NVIDIA) }) {
		return drivername.NVIDIA
	}
	return drivername.Default
}

// dropVolumeClaims takes them from the pods, as the nodes here have no storage.
func (c *Cluster) dropVolumeClaims() (warnings []string) {
	for _, pod := range c.Pods {
		pod.Spec.Volumes = slices.DeleteFunc(slices.Clone(pod.Spec.Volumes), func(v corev1.Volume) bool {
			if v.PersistentVolumeClaim != nil {
				warnings = append(warnings, "Assumed to be usable on any node: PersistentVolumeClaim "+pod.Namespace+"/"+v.PersistentVolumeClaim.ClaimName)
			}
			return v.PersistentVolumeClaim != nil
		})
	}

	slices.Sort(warnings)
	return slices.Compact(warnings)
}
