package kubebugs

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestTheRemedyForADeadNodeNeedsAQuotaAndAnAbandonedPod(t *testing.T) {
	deleted := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	pod := &corev1.Pod{
		Namespace: "team", Name: "hub", DeletionTimestamp: &metav1.Time{Time: deleted}, DeletionGracePeriodSeconds: new(int64(30)),
		Spec:   corev1.PodSpec{NodeName: "c"},
		Status: corev1.PodStatus{ExtendedResourceClaimStatus: &corev1.PodExtendedResourceClaimStatus{}},
	}
	for _, test := range []struct {
		key          corev1.ResourceName
		after        time.Duration
		ready, named bool
	}{
		{"requests.nvidia.com/gpu", time.Minute, false, true},
		{"gpu.apportion.dev.deviceclass.resource.k8s.io/devices", time.Minute, false, true},
		{"requests.nvidia.com/gpu", 29 * time.Second, false, false},
		{"requests.nvidia.com/gpu", time.Minute, true, false},
		{"requests.cpu", time.Minute, false, false},
	} {
		holders := AbandonedPods{}
		holders.Add(pod, deleted.Add(test.after))
		quota := &corev1.ResourceQuota{Namespace: "team", Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{test.key: {}}}}
		node := &corev1.Node{Name: "c"}
		if test.ready {
			node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		}
		got := strings.Join(holders.Advice([]*corev1.ResourceQuota{quota}, []*corev1.Node{node}, "kubectl"), "")

		for _, phrase := range []string{"team/hub", "Only if that machine is off", "kubectl taint node c node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"} {
			if strings.Contains(got, phrase) != test.named {
				t.Errorf("%+v: got %q", test, got)
			}
		}
	}
}
