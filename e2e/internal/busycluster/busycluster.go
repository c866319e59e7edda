// Package busycluster fills an API server with GPU nodes, pods and claims that are only objects.
package busycluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/plan/busynodes"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/protocol/memoryquota"
)

const (
	teams = 20
	// ClaimsPerNode is true of a cluster that is not mixed.
	ClaimsPerNode = 20
	// PendingPods are named "waiting", and are in the first namespaces. Each requests two GPUs.
	PendingPods = 10
)

// Options describe a cluster.
type Options struct {
	Nodes int
	// Mixed gives the nodes three products, and fills each differently, with 30 pods. They publish all
	// partitions, also those without room, which is the most that a reader can get. Each team has a
	// quota on GPU memory, and its pods can move.
	Mixed bool
}

var create metav1.CreateOptions

// uses are three whole GPUs, eight shares and nine partitions. The last GPU is free.
func uses() []busynodes.Use {
	whole, small := busynodes.Use{Whole: true}, busynodes.Use{}
	shares := busynodes.Use{Shares: slices.Repeat([]resource.Quantity{resource.MustParse("16Gi")}, 4)}
	for start := range 7 {
		small.Partitions = append(small.Partitions, busynodes.Partition{Profile: "1g.10gb", Start: start})
	}
	return []busynodes.Use{whole, whole, whole, shares, shares, small, {Partitions: []busynodes.Partition{{Profile: "3g.40gb"}, {Profile: "3g.40gb", Start: 4}}}, {}}
}

// mixedUses draws what the GPUs of a node hold. At most one is free, so that the pending pods fit nowhere.
func mixedUses(n int, hasProfiles bool) []busynodes.Use {
	random := rand.New(rand.NewPCG(uint64(n), 0)) //nolint:gosec // Runs must be repeatable.
	all := make([]busynodes.Use, busynodes.GPUs)
	for i := range len(all) - random.IntN(2) {
		switch kind := random.IntN(8); {
		case kind < 5:
			all[i].Whole = true
		case kind < 7 || !hasProfiles:
			all[i].Shares = slices.Repeat([]resource.Quantity{resource.MustParse("6Gi")}, 1+random.IntN(3))
		default:
			for start := range 1 + random.IntN(6) {
				all[i].Partitions = append(all[i].Partitions, busynodes.Partition{Profile: "1g.10gb", Start: start})
			}
		}
	}
	return all
}

// Team is the name of a namespace.
func Team(n int) string { return fmt.Sprint("team-", n%teams) }

// Populate creates the objects.
func Populate(ctx context.Context, client kubernetes.Interface, o Options) error {
	for _, class := range manifests.DriverClasses(catalog.DefaultDriverName) {
		if o.Mixed && class.Name == workload.GPUClass {
			class.Annotations[gpurequest.SettingsAnnotation] = `{"largestGPU": "141Gi"}`
		}
		if _, err := client.ResourceV1().DeviceClasses().Create(ctx, class, create); err != nil {
			return err
		}
	}
	for n := range teams {
		err := addTeam(ctx, client, Team(n), o.Mixed)
		if pod := workload.PodWith("waiting"); err == nil && n < PendingPods {
			pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("2")}
			_, err = client.CoreV1().Pods(Team(n)).Create(ctx, pod, create)
		}
		if err != nil {
			return err
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(8)
	for n := range o.Nodes {
		group.Go(func() error { return addNode(ctx, client, n, o.Mixed) })
	}
	return group.Wait()
}

func addTeam(ctx context.Context, client kubernetes.Interface, name string, hasQuota bool) error {
	namespace := &corev1.Namespace{Name: name, Labels: map[string]string{memoryquota.Label: fmt.Sprint(hasQuota)}}
	if _, err := client.CoreV1().Namespaces().Create(ctx, namespace, create); err != nil || !hasQuota {
		return err
	}

	quota := &corev1.ResourceQuota{Name: "gpus"}
	quota.Spec.Hard = corev1.ResourceList{memoryquota.Key: resource.MustParse("1Pi")}
	_, err := client.CoreV1().ResourceQuotas(name).Create(ctx, quota, create)
	for kind, request := range requests {
		if err == nil {
			_, err = client.ResourceV1().ResourceClaimTemplates(name).Create(ctx, workload.Template(kind, workload.Asks(workload.Request("gpu", request))), create)
		}
	}
	return err
}

// requests are the templates of a mixed cluster, by their names.
var requests = map[string]resourceapi.ExactDeviceRequest{
	"whole": workload.WholeOf(""), "share": workload.ShareOf("6Gi", ""), "partition": workload.Wanted(workload.MIGClass, workload.Is("profile", "1g.10gb")),
}

func templateOf(result resourceapi.DeviceRequestAllocationResult) string {
	switch memory := result.ConsumedCapacity["memory"]; {
	case strings.Contains(result.Device, "-mig-"):
		return "partition"
	case memory.String() == "6Gi":
		return "share"
	}
	return "whole"
}

func addNode(ctx context.Context, client kubernetes.Interface, n int, mixed bool) error {
	name, way := fmt.Sprint("node-", n), busynodes.Way{}
	instanceType, held, pods := busynodes.InstanceType, uses(), 0
	if mixed {
		instanceType = []string{busynodes.InstanceType, busynodes.InstanceType, busynodes.InstanceType, "p5en.48xlarge", "g6.48xlarge"}[n%5]
		held = mixedUses(n, instanceType == busynodes.InstanceType)
		pods = 30
		way.Unavailable = true
	}
	inventory, err := busynodes.InventoryOf(instanceType)
	if err != nil {
		return err
	}
	for i := range inventory.GPUs {
		inventory.GPUs[i].UUID = "GPU-" + uuid.NewString()
	}
	if _, err := client.CoreV1().Nodes().Create(ctx, &corev1.Node{
		Name: name, Labels: map[string]string{"karpenter.sh/nodepool": fmt.Sprint("pool-", n/250), corev1.LabelInstanceTypeStable: instanceType},
		Status: corev1.NodeStatus{
			Capacity:   corev1.ResourceList{"pods": resource.MustParse("110")},
			Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
		},
	}, create); err != nil {
		return err
	}
	// Admission has added the taint not-ready, and no controller removes it.
	if _, err := client.CoreV1().Nodes().Patch(ctx, name, types.MergePatchType, []byte(`{"spec": {"taints": null}}`), metav1.PatchOptions{}); err != nil {
		return err
	}
	for _, slice := range way.Objects(name, way.Slices(inventory, held)) {
		if _, err := client.ResourceV1().ResourceSlices().Create(ctx, slice, create); err != nil {
			return err
		}
	}
	results := way.Results(name, inventory, held)
	for i := len(results); i < pods; i++ {
		pod := workload.PodWith(fmt.Sprintf("other-%d-%d", n, i))
		pod.Spec.NodeName = name
		if _, err := client.CoreV1().Pods(Team(n+i)).Create(ctx, pod, create); err != nil {
			return err
		}
	}
	for i, result := range results {
		result.Request, result.ShareID = "gpu", new(types.UID(uuid.NewString()))
		if err := addHolder(ctx, client, Team(n+i), fmt.Sprintf("serve-%d-%d", n, i), result, mixed); err != nil {
			return err
		}
	}
	return nil
}

func addHolder(ctx context.Context, client kubernetes.Interface, namespace, name string, result resourceapi.DeviceRequestAllocationResult, movable bool) error {
	pod, request := workload.UsesClaim(name, name+"-gpu"), requests["whole"]
	if movable {
		pod, request = workload.UsesTemplate(name, templateOf(result)), requests[templateOf(result)]
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	}
	pod.Spec.NodeName, pod.Labels = result.Pool, map[string]string{"app": "serve", "pod-template-hash": "5d8f7c9b64"}
	pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: "serve-5d8f7c9b64", UID: types.UID(namespace), Controller: new(true)}}
	pod, err := client.CoreV1().Pods(namespace).Create(ctx, pod, create)
	if err != nil {
		return err
	}

	claim := &resourceapi.ResourceClaim{Name: name + "-gpu", Spec: workload.Asks(workload.Request("gpu", request))}
	if movable {
		claim.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(pod, corev1.SchemeGroupVersion.WithKind("Pod"))}
		pod.Status.Phase = corev1.PodRunning
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		pod.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{{Name: workload.Entry, ResourceClaimName: new(claim.Name)}}
		if _, err := client.CoreV1().Pods(namespace).UpdateStatus(ctx, pod, metav1.UpdateOptions{}); err != nil {
			return err
		}
	}

	claims := client.ResourceV1().ResourceClaims(namespace)
	claim, err = claims.Create(ctx, claim, create)
	if err != nil {
		return err
	}
	claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: name, UID: pod.UID}}
	claim.Status.Allocation = &resourceapi.AllocationResult{
		Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{result}}, AllocationTimestamp: new(metav1.Now()),
		NodeSelector: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchFields: []corev1.NodeSelectorRequirement{
			{Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{result.Pool}},
		}}}},
	}
	_, err = claims.UpdateStatus(ctx, claim, metav1.UpdateOptions{})
	return err
}
