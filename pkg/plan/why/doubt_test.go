package why_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/why"
)

func TestAPodWithRoomThatIsNotBoundHearsKubeScheduler(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", Product: plantest.L4, GPUs: 4})
	c.AddPod(plantest.Pod{Name: "urgent", ExtendedGPUs: 4})
	in := c.Input()
	in.Pods[0].Status.Conditions[0].Message = "running PreBind plugin: exceeded quota"
	in.Quotas = []*corev1.ResourceQuota{{
		Namespace: "default", Name: "q",
		Status: corev1.ResourceQuotaStatus{Hard: corev1.ResourceList{"gpu.apportion.dev.deviceclass.resource.k8s.io/devices": resource.MustParse("1")}},
	}}
	_, answer, err := why.Explain(t.Context(), in, why.Options{}, in.Pods[0])
	if err != nil {
		t.Fatal(err)
	}
	text := answer.Text()
	got := strings.Join(append([]string{text.Summary}, textsOf(text.Obstacles)...), "\n")
	const want = `Pod default/urgent has room on a, but may not be bound.
ResourceQuota q allows 1 of gpu.apportion.dev.deviceclass.resource.k8s.io/devices, with 0 used and 4 more needed.
kube-scheduler last said: running PreBind plugin: exceeded quota`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
