package doctor

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
)

func TestAReservationPastItsDeadlineIsNamedWithTheWayOut(t *testing.T) {
	const (
		record  = `{"version":1,"pods":[{"namespace":"team","name":"urgent","uid":"1"}],"value":"1","deadline":`
		blocked = "Preemption: the taint apportion.dev/preempting keeps pods off the node, but "
		overdue = blocked + "its reservation for pod team/urgent ended at 2030-01-01T11:59:00Z"
		advice  = "; check that the operator runs with preemption, or release the node:"
		command = "kubectl taint node a apportion.dev/preempting- && kubectl annotate node a apportion.dev/preemption-"
	)
	tainted := []corev1.Taint{{Key: "apportion.dev/preempting", Value: "1", Effect: corev1.TaintEffectNoSchedule}}
	for _, test := range []struct {
		name, annotation string
		taints           []corev1.Taint
		want             []string
	}{
		{"in time", record + `"2030-01-01T12:01:00Z"}`, tainted, nil},
		{"overdue", record + `"2030-01-01T11:59:00Z"}`, tainted, []string{overdue + advice, command}},
		{"overdue on a node of Karpenter", record + `"2030-01-01T11:59:00Z","pinned":true}`, tainted, []string{overdue + advice, command + " karpenter.sh/do-not-disrupt-"}},
		{"damaged", "{", tainted, []string{blocked + "it has no reservation that can be read" + advice, command}},
		{"a record blocks nothing", record + `"2030-01-01T11:59:00Z"}`, nil, nil},
	} {
		c := cluster{nodes: []corev1.Node{{
			Name: "a", Annotations: map[string]string{"apportion.dev/preemption": test.annotation},
			Spec: corev1.NodeSpec{Taints: test.taints},
		}},
			Now: time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)}
		found, err := c.checkReservations(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(test.want, found.NodeWarnings["a"]); diff != "" {
			t.Errorf("%s (-want +got):\n%s", test.name, diff)
		}
	}
}
