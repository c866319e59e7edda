package why_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/typefile"
	"apportion.dev/apportion/pkg/plan/why"
)

const (
	driver = plantest.Driver
	// An H100 80GB HBM3 has 81559Mi, and an L4 has 23034Mi.
	h100, l4 = plantest.H100, plantest.L4
)

// cluster has the pending pod ml/urgent, and objects that a test may change.
type cluster struct {
	simulate.Input
	t      *testing.T
	policy devicemodel.Policy
	urgent *corev1.Pod
	claim  *resourceapi.ResourceClaim
}

func newCluster(t *testing.T) *cluster {
	part := plantest.New(t)
	part.AddPod(plantest.Pod{Namespace: "ml", Name: "urgent", Wants: plantest.Requests{}})
	in := part.Input()
	return &cluster{Input: *in, t: t, urgent: in.Pods[0], claim: in.Claims[0]}
}

func (c *cluster) add(part *plantest.Cluster) {
	in := part.Input()
	c.Nodes, c.Slices, c.Pods = append(c.Nodes, in.Nodes...), append(c.Slices, in.Slices...), append(c.Pods, in.Pods...)
	c.Claims, c.ClaimTemplates = append(c.Claims, in.Claims...), append(c.ClaimTemplates, in.ClaimTemplates...)
}

// node adds a node with a GPU for each word of gpus: "free", "whole", or shares and partitions such as
// "10Gi+20Gi" and "3g.40gb@4+1g.10gb@0". Each of those has a pod lab/NODE-0, lab/NODE-1 and so on.
func (c *cluster) node(name, product, gpus string) *corev1.Node {
	part, words, pods := plantest.New(c.t), strings.Fields(gpus), 0
	part.AddNode(plantest.Node{Name: name, Product: product, GPUs: len(words), Policy: c.policy, CPU: "16", Memory: "64Gi"})
	for i, word := range words {
		for use := range strings.SplitSeq(word, "+") {
			pod := plantest.Pod{Namespace: "lab", Name: fmt.Sprintf("%s-%d", name, pods), Node: name, OnGPUs: []int{i}, Wants: plantest.GPUs(1)}
			profile, start, isPartition := strings.Cut(use, "@")
			switch {
			case use == "free":
				continue
			case isPartition:
				pod.Wants, pod.AtSlice = plantest.Partition(profile), new(int(start[0]-'0'))
			case use != "whole":
				pod.Wants = plantest.Share(use)
			}
			part.AddPod(pod)
			pods++
		}
	}
	c.add(part)
	return c.Nodes[len(c.Nodes)-1]
}

// plainNode adds a node without devices.
func (c *cluster) plainNode(name string) *corev1.Node { return c.node(name, l4, "") }

// nics gives a node devices of another driver, and adds their class.
func (c *cluster) nics(node string, count int) {
	slice := &resourceapi.ResourceSlice{Name: node + "-nics"}
	slice.Spec = resourceapi.ResourceSliceSpec{Driver: "nic.example.com", NodeName: &node, Pool: resourceapi.ResourcePool{Name: node, ResourceSliceCount: 1}}
	for i := range count {
		slice.Spec.Devices = append(slice.Spec.Devices, resourceapi.Device{Name: fmt.Sprint("nic-", i)})
	}
	class := &resourceapi.DeviceClass{Name: "nic"}
	class.Spec.Selectors = selectors(`device.driver == "nic.example.com"`)
	c.Slices, c.Classes = append(c.Slices, slice), append(c.Classes, class)
}

// taint taints all devices of a GPU, by its position on its node.
func (c *cluster) taint(node string, gpu int, key, value string) {
	for _, slice := range c.Slices {
		for i := range slice.Spec.Devices {
			if d := &slice.Spec.Devices[i]; *slice.Spec.NodeName == node && strings.HasPrefix(d.Name, fmt.Sprintf("gpu-%08x", gpu)) {
				d.Taints = append(d.Taints, resourceapi.DeviceTaint{Key: key, Value: value, Effect: resourceapi.DeviceTaintEffectNoSchedule})
			}
		}
	}
}

func (c *cluster) pod(name string) *corev1.Pod {
	return c.Pods[slices.IndexFunc(c.Pods, func(pod *corev1.Pod) bool { return pod.Name == name })]
}

func (c *cluster) types(names ...string) {
	var err error
	if c.InstanceTypes, err = typefile.Load(names, typefile.Options{Policy: catalog.Policy{DriverName: driver, Devices: c.policy}}); err != nil {
		c.t.Fatal(err)
	}
}

// asks gives the pending pod its requests.
func (c *cluster) asks(requests ...resourceapi.DeviceRequest) {
	for i := range requests {
		requests[i].Name = fmt.Sprint("request-", i)
	}
	c.claim.Spec.Devices.Requests = requests
}

// requests gives the pending pod a container with a resource.
func (c *cluster) requests(name corev1.ResourceName, amount string) {
	container := corev1.Container{Name: fmt.Sprint("c", len(c.urgent.Spec.Containers))}
	container.Resources.Requests = corev1.ResourceList{name: resource.MustParse(amount)}
	c.urgent.Spec.Containers = append(c.urgent.Spec.Containers, container)
}

func (c *cluster) matching(attribute resourceapi.FullyQualifiedName) {
	c.claim.Spec.Devices.Constraints = []resourceapi.DeviceConstraint{{MatchAttribute: &attribute}}
}

// selectors are expressions in which "gpu." stands for the driver's attributes.
func selectors(expressions ...string) (all []resourceapi.DeviceSelector) {
	for _, e := range expressions {
		all = append(all, resourceapi.DeviceSelector{CEL: &resourceapi.CELDeviceSelector{Expression: strings.ReplaceAll(e, "gpu.", `device.attributes["`+driver+`"].`)}})
	}
	return all
}

func devices(class string, count int64, expressions ...string) resourceapi.DeviceRequest {
	return resourceapi.DeviceRequest{Name: "gpu", Exactly: &resourceapi.ExactDeviceRequest{
		DeviceClassName: class, AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: count, Selectors: selectors(expressions...),
	}}
}

func whole(count int64, expressions ...string) resourceapi.DeviceRequest {
	return devices(driver, count, expressions...)
}

func partitions(count int64, profile string) resourceapi.DeviceRequest {
	return devices("mig.apportion.dev", count, `gpu.profile == "`+profile+`"`)
}

func share(memory string) resourceapi.DeviceRequest { return plantest.Share(memory)[0] }

// diagnose answers without a search.
func (c *cluster) diagnose() *why.Answer {
	all, err := simulate.Explain(c.t.Context(), &c.Input, simulate.Options{Diagnose: true}, c.urgent)
	if err != nil {
		c.t.Fatal(err)
	}
	return why.Of(all[0], nil)
}

func (c *cluster) explain(options why.Options) *why.Answer {
	_, a, err := why.Explain(c.t.Context(), &c.Input, options, c.urgent)
	if err != nil {
		c.t.Fatal(err)
	}
	return a
}

func textsOf(sentences []why.Sentence) (all []string) {
	for _, s := range sentences {
		all = append(all, s.Text)
	}
	return all
}
