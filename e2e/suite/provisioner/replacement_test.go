package provisioner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/kwok"
)

// startPods reports the bound pods as ready, as their kubelets would, and returns their nodes.
func startPods(s kwok.Space) (nodes []string) {
	for _, pod := range s.Pods() {
		if pod.Spec.NodeName == "" {
			continue
		}
		nodes = append(nodes, pod.Spec.NodeName)
		if pod.Status.Phase == corev1.PodRunning {
			continue
		}

		pod.Status.Phase = corev1.PodRunning
		pod.Status.Conditions = append(pod.Status.Conditions, corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionTrue})
		if _, err := s.Client.CoreV1().Pods(s.Name).UpdateStatus(s.Context(), &pod, metav1.UpdateOptions{}); err != nil {
			s.Log("the pod is started at the next look:", err)
		}
	}
	return nodes
}

// replicate runs copies of a pod until the test ends.
func replicate(s kwok.Space, pod *corev1.Pod, replicas int32) {
	_, err := s.Client.AppsV1().ReplicaSets(s.Name).Create(s.Context(), &appsv1.ReplicaSet{Name: "serve", Spec: appsv1.ReplicaSetSpec{
		Replicas: &replicas, Selector: &metav1.LabelSelector{MatchLabels: pod.Labels}, Template: corev1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec},
	}}, metav1.CreateOptions{})
	s.Must(err)
}

// The budget lets one pod go at a time, and that pod alone would fit on a smaller machine.
func TestAFullPoolReplacesItsNode(t *testing.T) {
	r := kwok.New(t)
	s := r.NewSpace("full")
	r.Kubectl("", "annotate", "--overwrite", "nodepool/full", "apportion.dev/limits=nodes=1")
	r.Kubectl("", "create", "-n", s.Name, "poddisruptionbudget", "serve", "--selector=wants=quarter", "--max-unavailable=1")
	pod := s.Pod("", "quarter")
	pod.Spec.Containers[0].Resources.Requests = corev1.ResourceList{"cpu": resource.MustParse("3")}
	replicate(s, pod, 4)
	s.UntilPods(0)

	r.Kubectl("", "patch", "nodepool/full", "--type=json", "-p", `[{"op": "add", "path": "/spec/template/spec/requirements/-",
		"value": {"key": "karpenter.k8s.aws/instance-family", "operator": "In", "values": ["g5"]}}]`)
	r.StartProvisioner(kwok.Direct, catalogOnly)
	s.UntilPods(4)
	r.Until("the node is released", func() (bool, any) { return s.Released(), nil })
	oldNode := startPods(s)[0]
	old := s.NodeClaims("case=full")[0]

	r.Kubectl("", "delete", "nodeclaim", old.Name, "--wait=false")
	seen := map[string]bool{}
	r.Until("the old node has gone, and all pods run on another", func() (bool, any) {
		nodes := startPods(s)
		claims := s.NodeClaims("case=full")
		for _, claim := range claims {
			seen[claim.Name] = true
		}
		return len(claims) == 1 && claims[0].Name != old.Name && len(nodes) == 4 && !slices.Contains(nodes, oldNode), fmt.Sprint(nodes, seen)
	})

	delete(seen, old.Name)
	if len(seen) != 1 {
		t.Errorf("one node was replaced by %v", seen)
	}
	s.WantNodes(kwok.Offering(old.Labels))
}

// The guide's second step changes the requirements of a pool that has nodes.
func TestABudgetKeepsDriftedNodes(t *testing.T) {
	r := kwok.New(t)
	s := r.NewNamespace("drift")
	createPool(r, s.Name, "", "", `{key: case, operator: In, values: [drift]}, {key: node.kubernetes.io/instance-type, operator: In, values: [g6.4xlarge]}`)
	r.Kubectl("", "patch", "nodepool/drift", "--type=merge", "-p", `spec: {weight: 100, disruption: {consolidateAfter: Never, budgets: [{nodes: 100%}, {nodes: "0", reasons: [Drifted]}]}}`)
	replicate(s, s.Pod("", ""), 1)
	s.UntilPods(1)
	oldNode := startPods(s)[0]

	r.Kubectl("", "patch", "nodepool/drift", "--type=json", "-p", `[{"op": "replace", "path": "/spec/template/spec/requirements/1/values", "value": ["g6.12xlarge"]}]`)
	r.Kubectl("", "wait", "--for=condition=Drifted", "--timeout=3m", "nodeclaims", "-l", "case=drift")
	r.Until("Karpenter reports the budget", func() (bool, any) {
		events := r.Kubectl("", "get", "events", "-A", "--field-selector=reason=DisruptionBlocked,involvedObject.name=drift", "-o=jsonpath={..message}")
		return strings.Contains(events, "Drifted"), events
	})
	if nodes := startPods(s); len(s.NodeClaims("case=drift")) != 1 || nodes[0] != oldNode {
		t.Errorf("in spite of the budget, the pod went from %s to %s", oldNode, nodes)
	}

	r.Kubectl("", "patch", "nodepool/drift", "--type=merge", "-p", `spec: {disruption: {budgets: [{nodes: 100%}]}}`)
	r.Until("without the budget, the pod is moved", func() (bool, any) {
		nodes := startPods(s)
		return len(nodes) == 1 && nodes[0] != oldNode, nodes
	})
	r.Kubectl("", "delete", "-n", s.Name, "replicaset/serve")
}
