package feed

import (
	"context"
	"fmt"
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// Kueue's topology scheduling gives the pods of one Job different node selectors.
func TestPodsOfAJobShareAnExplanationOnlyIfTheyAskForTheSame(t *testing.T) {
	c := plantest.New(t)
	var pods []*corev1.Pod
	for i, rack := range []string{"a", "b", "a"} {
		pods = append(pods, c.AddPod(plantest.Pod{Name: fmt.Sprint("worker-", i), Wants: plantest.GPUs(1), Edit: func(pod *corev1.Pod) {
			pod.OwnerReferences = []metav1.OwnerReference{{Kind: "Job", Name: "train", UID: "train", Controller: new(true)}}
			pod.Spec.NodeSelector = map[string]string{"rack": rack}
		}}))
	}
	firsts, like, err := firstOfEachClass(t.Context(), c.Input())
	want := map[types.UID]types.UID{pods[0].UID: pods[0].UID, pods[1].UID: pods[1].UID, pods[2].UID: pods[0].UID}
	if err != nil || len(firsts) != 2 || !maps.Equal(like, want) {
		t.Errorf("%d explanations, shared as %v, want 2 as %v; error %v", len(firsts), like, want, err)
	}
}

// memoryQuota is enforced in the namespace default.
func memoryQuota(limit string) *corev1.ResourceQuota {
	const key = "limits.apportion.dev/gpu-memory"
	quota := &corev1.ResourceQuota{Namespace: "default", Name: "guarantee"}
	quota.Spec.Hard = corev1.ResourceList{key: resource.MustParse(limit)}
	quota.Status.Used = corev1.ResourceList{key: {}}
	return quota
}

// refusalOf returns the reason that holds for a pod on all nodes, in a cluster whose largest GPU has 80Gi.
func refusalOf(t *testing.T, c *plantest.Cluster, quota *corev1.ResourceQuota, pod *corev1.Pod) (reason string) {
	t.Helper()
	objects := append(c.Objects(), quota)
	for _, object := range objects {
		if deviceClass, is := object.(*resourceapi.DeviceClass); is && deviceClass.Name == plantest.Driver {
			deviceClass.Annotations = map[string]string{"apportion.dev/requests": `{"largestGPU": "80Gi"}`}
		}
	}

	err := Run(t.Context(), Options{Client: fake.NewSimpleClientset(objects...), Driver: plantest.Driver}, func(ctx context.Context, f *Feed) error {
		all, err := f.explain(ctx, []*corev1.Pod{pod}, gpumap.Namespaces{}, &simulate.Input{})
		if err == nil {
			reason = all[0].Reason
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return reason
}

func TestTheClaimOfAnotherWaitingPodCountsInItsOwnScope(t *testing.T) {
	quota := memoryQuota("80Gi")
	quota.Spec.ScopeSelector = &corev1.ScopeSelector{MatchExpressions: []corev1.ScopedResourceSelectorRequirement{
		{ScopeName: corev1.ResourceQuotaScopePriorityClass, Operator: corev1.ScopeSelectorOpNotIn, Values: []string{"borrowed"}},
	}}

	for class, refused := range map[string]bool{"borrowed": false, "owned": true} {
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: 1})
		c.AddPod(plantest.Pod{Name: "other", Wants: plantest.GPUs(1), Edit: func(pod *corev1.Pod) { pod.Spec.PriorityClassName = class }})
		owner := c.AddPod(plantest.Pod{Name: "owner", ExtendedGPUs: 1})

		if reason := refusalOf(t, c, quota, owner); (reason != "") != refused {
			t.Errorf("beside a pod of class %s, the reason is %q", class, reason)
		}
	}
}

// Two pods hold a GPU each, on nodes that are too far apart in the order to be read together.
func TestAQuotaCountsTheMemoryOnAllNodes(t *testing.T) {
	for limit, refused := range map[string]bool{"160Gi": true, "240Gi": false} {
		c := plantest.New(t)
		for i := range nodesAtOnce + 1 {
			c.AddNode(plantest.Node{Name: fmt.Sprint("node-", i), GPUs: 1})
		}
		c.AddPod(plantest.Pod{Name: "first", Node: "node-0", Wants: plantest.GPUs(1)})
		c.AddPod(plantest.Pod{Name: "second", Node: fmt.Sprint("node-", nodesAtOnce), Wants: plantest.GPUs(1)})
		third := c.AddPod(plantest.Pod{Name: "third", ExtendedGPUs: 1})

		if reason := refusalOf(t, c, memoryQuota(limit), third); (reason != "") != refused {
			t.Errorf("under a quota of %s, the reason is %q", limit, reason)
		}
	}
}
