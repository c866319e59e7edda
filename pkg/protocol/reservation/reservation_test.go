package reservation

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

var record = Record{
	Pods: []Pod{{Namespace: "a", Name: "urgent", UID: "u", Victims: []types.UID{"v"}}}, Value: "u", Deadline: time.Date(2026, time.March, 2, 12, 0, 0, 0, time.UTC),
}

func write(t *testing.T, node *corev1.Node, r Record) *corev1.Node {
	t.Helper()
	node, err := Write(node, r)
	if err != nil {
		t.Fatal(err)
	}
	return node
}

func TestOnePatchHasTheTaintTheRecordAndThePrecondition(t *testing.T) {
	node := &corev1.Node{ResourceVersion: "7", Spec: corev1.NodeSpec{Taints: []corev1.Taint{{Key: "other", Effect: "NoExecute"}}}}
	reserved := write(t, node, record)
	for want, nodes := range map[string][2]*corev1.Node{
		`{"metadata":{"annotations":{"apportion.dev/preemption":"{\"version\":1,\"pods\":[{\"namespace\":\"a\",\"name\":\"urgent\",\"uid\":\"u\",\"victims\":[\"v\"]}],` +
			`\"value\":\"u\",\"deadline\":\"2026-03-02T12:00:00Z\"}"},"resourceVersion":"7"},` +
			`"spec":{"taints":[{"key":"other","effect":"NoExecute"},{"key":"apportion.dev/preempting","value":"u","effect":"NoSchedule"}]}}`: {node, reserved},
		`{"metadata":{"annotations":{"apportion.dev/preemption":null},"resourceVersion":"7"},"spec":{"taints":[{"key":"other","effect":"NoExecute"}]}}`: {reserved, Release(reserved)},
	} {
		if got, err := Patch(nodes[0], nodes[1]); err != nil || string(got) != want {
			t.Errorf("the patch is\n%s (%v), want\n%s", got, err, want)
		}
	}
}

func TestKarpenterLeavesAReservedNodeAloneAndGetsItBack(t *testing.T) {
	for name, test := range map[string]struct {
		labels, annotations map[string]string
		want                string
	}{
		"not Karpenter's":   {},
		"Karpenter's":       {labels: map[string]string{karpenterLabel: "pool"}, want: "true"},
		"protected already": {map[string]string{karpenterLabel: "pool"}, map[string]string{doNotDisrupt: "true"}, "true"},
	} {
		node := &corev1.Node{Labels: test.labels, Annotations: test.annotations}
		reserved := write(t, write(t, node, record), record)
		if _, held := Held(reserved); !held || reserved.Annotations[doNotDisrupt] != test.want || len(reserved.Spec.Taints) != 1 {
			t.Errorf("%s: the reserved node is %v", name, reserved)
		}
		failed := write(t, reserved, Record{Failures: []Failure{{Namespace: "a", Name: "urgent", Count: 1}}})
		if _, held := Held(failed); held || Tainted(failed) || !Marked(failed) || failed.Annotations[doNotDisrupt] != test.annotations[doNotDisrupt] {
			t.Errorf("%s: after a failure the node is %v", name, failed)
		}
		if diff := cmp.Diff(node, Release(reserved), cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestRecordsThatAreNotRead(t *testing.T) {
	const failure = `{"namespace":"a","name":"b"}`
	for text, want := range map[string]string{
		`{"version":2}`:                                  "newer release",
		`{"pods":[` + failure + `]}`:                     "no value or no deadline",
		`{"failures":[{"namespace":"a","name":"../b"}]}`: "no pod can have",
		`{"failures":[` + strings.Repeat(failure+",", MaxPods) + failure + `]}`: "more than 64",
	} {
		node := &corev1.Node{Annotations: map[string]string{Annotation: text}}
		if _, err := Read(node); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", text, err, want)
		}
	}
}
