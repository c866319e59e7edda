package workload

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestAnObjectBelongsToAWorkloadByItsOwnerOrItsExactName(t *testing.T) {
	ownedBy := func(name, kind, owner string, labels map[string]string) *corev1.Pod {
		return &corev1.Pod{
			Name: name, Labels: labels, OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: kind, Name: owner, Controller: new(true)}}}
	}
	pods := []*corev1.Pod{
		ownedBy("llama-bbbbb-x7k2p", "ReplicaSet", "llama-bbbbb", nil),
		ownedBy("tune-node-0-0-x7k2p", "Job", "tune-node-0", map[string]string{"jobset.sigs.k8s.io/jobset-name": "tune"}),
	}

	for _, test := range []struct {
		workload, kind, name string
		want                 bool
	}{
		{"deploy/llama", "Deployment", "llama", true},
		{"deploy/llama", "ReplicaSet", "llama-7f8b6d9c54", true},
		{"deploy/llama", "ReplicaSet", "llama-70b-7f8b6d9c54", false},
		{"deploy/llama", "ReplicaSet", "llama-8b-7f8b6d9c54", false},
		{"deploy/llama", "ReplicaSet", "llama-ccccc", true},
		{"deploy/llama", "ReplicaSet", "llama-bbbbb", false}, // Its pod shows that it has no Deployment.
		{"deploy/llama", "Pod", "llama-7f8b6d9c54-x7k2p", true},
		{"deploy/llama", "Pod", "llama-8b-x7k2p", false},
		{"deploy/llama", "Pod", "llama", false},
		{"job/train", "Pod", "train-x7k2p", true},
		{"job/train", "Pod", "train-2-x7k2p", false},
		{"job/train", "Pod", "train-0", false},
		{"sts/train", "Pod", "train-0", true},
		{"sts/train", "Pod", "train-2-0", false},
		{"cj/train", "Job", "train-29981234", true},
		{"cj/train", "Job", "train-2", false},
		{"cj/train", "Pod", "train-29981234-x7k2p", true},
		{"jobset.jobset.x-k8s.io/tune", "Job", "tune-node-0", true},
		{"jobset.jobset.x-k8s.io/tune", "Job", "tune-node-1", false},
	} {
		if got := Parse(test.workload).Includes(corev1.ObjectReference{Kind: test.kind, Name: test.name}, pods); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
