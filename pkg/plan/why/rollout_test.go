package why_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/why"
)

func TestOnlyAnOldPodOfTheSameDeploymentStallsAnUpdate(t *testing.T) {
	type owner struct{ kind, name, hash string }
	setOwner := func(pod *corev1.Pod, o owner) {
		pod.Namespace = "ml"
		pod.Labels = map[string]string{"pod-template-hash": o.hash}
		pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: o.kind, Name: o.name, Controller: new(true)}}
	}

	for holder, want := range map[owner]string{
		{"ReplicaSet", "serve-old", "old"}:  "node-a-0",
		{"ReplicaSet", "serve-new", "new"}:  "",
		{"ReplicaSet", "train-old", "old"}:  "",
		{"ReplicaSet", "serve", ""}:         "",
		{"StatefulSet", "serve-old", "old"}: "",
	} {
		c := newCluster(t)
		c.node("node-a", l4, "whole")
		c.asks(whole(1))
		c.Claims[1].Namespace = "ml"
		setOwner(c.pod("node-a-0"), holder)
		setOwner(c.urgent, owner{"ReplicaSet", "serve-new", "new"})

		if got := c.explain(why.Options{}).Predecessor; got != want {
			t.Errorf("a pod of %+v holds the GPU: the predecessor is %q, want %q", holder, got, want)
		}
	}
}
