package main

import (
	"fmt"
	"strings"
	"testing"
)

// The owners and labels are those that the real controllers write.
func TestExplainFindsPodsThroughOtherOwners(t *testing.T) {
	const (
		found   = "pod team/worker is not pending"
		unknown = "cannot tell which pods"
		jobSet  = "jobset.sigs.k8s.io/jobset-name"
	)
	for _, test := range []struct{ kind, label, ownerKind, owner, want string }{
		{"trainjob.trainer.kubeflow.org", jobSet, "Job", "tune-node-0", found},
		{"jobsets.jobset.x-k8s.io", jobSet, "Job", "tune-workers-0", found},
		{"leaderworkerset.leaderworkerset.x-k8s.io", "leaderworkerset.sigs.k8s.io/name", "StatefulSet", "tune-0", found},
		{"rayjob.ray.io", "app", "RayCluster", "tune-qpcdg", found},
		{"rayjob.ray.io", "app", "RayCluster", "tune-raycluster-qpcdg", found},
		{"rayjob.ray.io", "app", "RayCluster", "tune-more-qpcdg", unknown},
		{"pipeline.example.com", jobSet, "Job", "tune-step", unknown},
	} {
		kubeconfig := kubeconfigFor(t, map[string]string{"/api/v1/pods": fmt.Sprintf(`{"items":[{"spec":{"nodeName":"n"},"status":{"phase":"Pending"},
			"metadata":{"namespace":"team","name":"worker","labels":{%q:"tune"},"ownerReferences":[{"kind":%q,"name":%q,"controller":true}]}}]}`,
			test.label, test.ownerKind, test.owner)})

		if _, answer := asPlugin(t, "explain", test.kind+"/tune", "--context", "gpus", "--kubeconfig", kubeconfig); !strings.Contains(answer, test.want) {
			t.Errorf("%+v: the answer is: %s", test, answer)
		}
	}
}
