package setting

import (
	"fmt"
	"math/rand/v2"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// Some templates of a busy cluster. The others are named after a share's memory or a profile.
const (
	WholeGPU  = "1-gpu"
	FourGPUs  = "4-gpus"
	EightGPUs = "8-gpus"
)

// Busy says how a cluster's GPUs are used.
type Busy struct {
	// Gaps leaves out one share or partition of every fourth GPU that has several.
	Gaps bool
}

// shareSizes and layouts are the ways in which shares, by their GiB, and partitions fill a GPU.
var (
	shareSizes = [][]int{{39, 39}, {39, 20, 20}, {20, 20, 20, 10, 5}, {39, 20, 10, 10}}
	layouts    = [][]busynodes.Partition{
		{{Profile: "3g.40gb"}, {Profile: "3g.40gb", Start: 4}},
		{{Profile: "2g.20gb"}, {Profile: "2g.20gb", Start: 2}, {Profile: "3g.40gb", Start: 4}},
		{{Profile: "1g.10gb"}, {Profile: "1g.10gb", Start: 1}, {Profile: "1g.10gb", Start: 2}, {Profile: "1g.10gb", Start: 3}, {Profile: "3g.40gb", Start: 4}},
	}
)

// BusyCluster returns nodes of 8 H100, each with its own UUIDs and its own random use: half of all GPUs
// are held whole, a quarter by shares and a quarter by partitions. Pods have the priorities 0, 100 and
// 500, and each node has one of 500. They have started within a week.
func BusyCluster(nodes int, busy Busy) (*simulate.Input, error) {
	in, random := &simulate.Input{Classes: Classes(), ClaimTemplates: busyTemplates()}, rand.New(rand.NewPCG(1, 1))
	facts, err := busynodes.Inventory()
	if err != nil {
		return nil, err
	}
	var way busynodes.Way
	model := devicemodel.Build(facts, way.Policy)
	for i := range nodes {
		name, uses := busyNodeName(i), make([]busynodes.Use, len(facts.GPUs))
		for g := range uses {
			uses[g] = busy.use(random)
		}
		published := way.Objects(name, way.SlicesOf(model, facts, uses))
		ownUUIDs(published, i)
		in.Slices = append(in.Slices, published...)
		addBusyNode(in, name, way.ResultsOf(model, name, facts, uses), random)
	}
	return in, nil
}

// ownUUIDs writes a node's number into the last digits of its GPUs' UUIDs.
func ownUUIDs(published []*resourceapi.ResourceSlice, node int) {
	const digits = 12
	for _, slice := range published {
		for _, d := range slice.Spec.Devices {
			for _, name := range []resourceapi.QualifiedName{devicemodel.AttributeUUID, devicemodel.AttributeParentUUID} {
				if uuid := d.Attributes[name].StringValue; uuid != nil {
					*uuid = fmt.Sprintf("%s%0*x", (*uuid)[:len(*uuid)-digits], digits, node)
				}
			}
		}
	}
}

func (b Busy) use(random *rand.Rand) (use busynodes.Use) {
	gap := 0
	if random.IntN(4) == 0 && b.Gaps {
		gap = 1
	}
	switch random.IntN(4) {
	case 0:
		for _, size := range shareSizes[random.IntN(len(shareSizes))][gap:] {
			use.Shares = append(use.Shares, resource.MustParse(fmt.Sprint(size, "Gi")))
		}
	case 1:
		use.Partitions = layouts[random.IntN(len(layouts))][gap:]
	default:
		use.Whole = true
	}
	return use
}

func addBusyNode(in *simulate.Input, name string, results []resourceapi.DeviceRequestAllocationResult, random *rand.Rand) {
	n := node(name, "a")
	n.Status.Allocatable = corev1.ResourceList{
		corev1.ResourceCPU: resource.MustParse("192"), corev1.ResourceMemory: resource.MustParse("2Ti"), corev1.ResourcePods: resource.MustParse("110"),
	}
	in.Nodes = append(in.Nodes, n)
	for i, result := range results {
		priority := []int32{0, 100, 500}[random.IntN(3)]
		if i == 0 {
			priority = 500
		}
		pod := PodFor(fmt.Sprintf("%s-pod-%d", name, i), templateOf(result), priority)
		result.Request, result.ShareID = "gpu", &pod.UID
		claim := &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name + "-gpu"}, Status: resourceapi.ResourceClaimStatus{
			Allocation:  &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{result}}},
			ReservedFor: []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: pod.Name, UID: pod.UID}},
		}}
		pod.Spec.NodeName, pod.Status = name, corev1.PodStatus{
			Phase: corev1.PodRunning, StartTime: &metav1.Time{Time: time.Unix(1_800_000_000+random.Int64N(7*24*3600), 0)},
			ResourceClaimStatuses: []corev1.PodResourceClaimStatus{{Name: "gpu", ResourceClaimName: &claim.Name}},
		}
		in.Pods, in.Claims = append(in.Pods, pod), append(in.Claims, claim)
	}
}

// templateOf names the template that asks for what an allocation has.
func templateOf(result resourceapi.DeviceRequestAllocationResult) string {
	if name, err := devicemodel.Parse(result.Device); err == nil && name.IsPartition() {
		return name.Profile
	}
	if memory := result.ConsumedCapacity[devicemodel.CapacityMemory]; memory.Value()%(1<<30) == 0 {
		return memory.String()
	}
	return WholeGPU
}

func busyTemplates() (all []*resourceapi.ResourceClaimTemplate) {
	add := func(name string, request resourceapi.DeviceRequest) {
		template := &resourceapi.ResourceClaimTemplate{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: name}}
		template.Spec.Spec.Devices.Requests = []resourceapi.DeviceRequest{request}
		all = append(all, template)
	}
	add(WholeGPU, Request("gpu", GPUs, 1))
	add(FourGPUs, Request("gpu", GPUs, 4))
	add(EightGPUs, Request("gpu", GPUs, 8))
	for _, memory := range []string{"5Gi", "10Gi", "20Gi", "39Gi"} {
		add(memory, shareOf(memory))
	}
	for _, profile := range []string{"1g.10gb", "2g.20gb", "3g.40gb"} {
		add(profile, partitionOf(profile))
	}
	return all
}

// PodFor returns a pending pod of a ReplicaSet, with a claim from a template of a busy cluster.
func PodFor(name, template string, priority int32) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: metav1.NamespaceDefault, Name: name, UID: types.UID(name), Labels: map[string]string{"app": name},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: name, Controller: new(true)}},
		},
		Spec: corev1.PodSpec{
			Priority: &priority, ResourceClaims: []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimTemplateName: &template}},
			Containers: []corev1.Container{{Name: "main", Resources: corev1.ResourceRequirements{
				Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("4"), corev1.ResourceMemory: resource.MustParse("32Gi")},
			}}},
		},
	}
}
