package feed

import (
	"fmt"
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/plantest"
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
