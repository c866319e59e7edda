package doctor

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
)

func TestDoctorNamesOnlyTheOverrunningPodsThatStillExist(t *testing.T) {
	objects := []runtime.Object{}
	for name, uid := range map[string]types.UID{"notebook": "notebook", "recreated": "earlier", "gone": "gone"} {
		meta := metav1.ObjectMeta{Namespace: "team", Name: name, UID: types.UID(name)}
		objects = append(objects, &corev1.Event{ObjectMeta: meta, InvolvedObject: corev1.ObjectReference{Kind: "Pod", Name: name, UID: uid}})
		if name != "gone" {
			objects = append(objects, &corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{NodeName: "a"}})
		}
	}

	found, err := (&cluster{Client: fake.NewClientset(objects...)}).checkOverruns(t.Context())
	if got := found.NodeWarnings["a"]; err != nil || len(got) != 1 || !strings.HasSuffix(got[0], "apportion explain notebook -n team") {
		t.Errorf("the warnings are %q, and the error is %v", got, err)
	}
}

func TestTheCommandForAnOverrunNamesTheClusterAndKeepsThePodsName(t *testing.T) {
	meta := metav1.ObjectMeta{Namespace: "team", Name: "kubectl", UID: "u"}
	c := &cluster{Context: "gpus", Client: fake.NewClientset(
		&corev1.Event{ObjectMeta: meta, InvolvedObject: corev1.ObjectReference{Kind: "Pod", Name: "kubectl", UID: "u"}},
		&corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{NodeName: "a"}},
	)}

	var result Result
	result.run(t.Context(), c, []check{{"", always, (*cluster).checkOverruns}})
	got := strings.Join(result.NodeWarnings["a"], "")
	if !strings.Contains(got, "pod team/kubectl lost") || !strings.HasSuffix(got, "apportion explain kubectl -n team --context gpus") {
		t.Errorf("the warning is %q", got)
	}
}
