package provisioner

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/e2e/kwok"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
)

// The pool consolidates each initialized node after five seconds.
func TestWithDefaultValuesOnlyEmptyNodesGo(t *testing.T) {
	r := kwok.NewWith(t, kwok.Options{Defaults: true})
	s := r.NewNamespace("defaults")
	createPool(r, "gpus", "", "", `{key: case, operator: In, values: [defaults]}, {key: node.kubernetes.io/instance-type, operator: In, values: [g6.4xlarge]}`)
	for i, name := range []string{"stays", "ends"} {
		pod := s.Pod(name, "")
		pod.Spec.NodeSelector[karpenterv1.NodePoolLabel] = "gpus"
		pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("1")}
		// Karpenter would otherwise count on the first node, whose GPU it does not see as taken.
		pod.Spec.Containers[0].Resources.Requests = corev1.ResourceList{"cpu": resource.MustParse("10")}
		s.Create(pod)
		s.UntilPods(i + 1)
	}
	busy := r.Kubectl("", "get", "pod", "-n", s.Name, "stays", "-o", "jsonpath={.spec.nodeName}")

	// This is what an upgrade starts.
	r.Kubectl("", "get", "deployment", "apportion-provisioner")
	r.StartProvisioner(kwok.Direct, "--initialize-only")
	r.Kubectl("", "delete", "pod", "-n", s.Name, "ends", "--force")
	r.Until("only the busy node is left", func() (bool, any) {
		left := r.Kubectl("", "get", "nodes", "-l", "case=defaults", "-o", "jsonpath={.items[*].metadata.name}")
		return left == busy, left
	})
	if marked := r.Kubectl("", "get", "nodes", "-l", "case=defaults,"+karpenterv1.InitializedLabel, "-o", "name"); marked != "" {
		t.Errorf("%s is marked while a pod holds its GPU", marked)
	}
	s.UntilPods(1)

	for _, verb := range []string{"create", "delete"} {
		if _, err := r.Central.RunKubectl(r.Context(), nil, "auth", "can-i", verb, "nodeclaims", "--as", kwok.Account); err == nil {
			t.Errorf("the provisioner may %s NodeClaims", verb)
		}
	}

	s.DeletePods()
	r.Until("no machine is left", func() (bool, any) {
		left := r.Kubectl("", "get", "nodeclaims,nodes", "-l", "case=defaults", "-o", "name")
		return left == "", left
	})
}
