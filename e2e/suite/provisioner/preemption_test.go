package provisioner

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/kwok"
	"apportion.dev/apportion/e2e/preempting"
)

// besidePreemption has pods arrive during a hold, for which the provisioner and Karpenter would each buy a
// machine if they were kept off the node.
func besidePreemption(r kwok.Rig) {
	s := r.NewSpace("held")
	createPool(r, "general", "", "", `{key: case, operator: In, values: [held]}, {key: node.kubernetes.io/instance-type, operator: In, values: [m5.4xlarge]}`)
	r.StartProvisioner(kwok.Direct)
	preempting.Start(r.T, r.Central, "--preemption-nodeclaims")
	victim := s.Pod("victim", "three")
	victim.Spec.TerminationGracePeriodSeconds = new(int64(3600))
	s.Create(victim)
	s.UntilPods(1)
	r.Until("its node is released", func() (bool, any) { return s.Released(), nil })
	node := s.Pods()[0].Spec.NodeName
	pod := func(name, template string) *corev1.Pod {
		pod := s.Pod(name, template)
		pod.Spec.Tolerations = []corev1.Toleration{{Key: "apportion.dev/dra-only", Operator: corev1.TolerationOpExists}}
		return pod
	}
	urgent := pod("urgent", "two")
	// No new node would do for it.
	host := r.Kubectl("", "get", "node", node, "-o", `jsonpath={.metadata.labels.kubernetes\.io/hostname}`)
	urgent.Spec.PriorityClassName, urgent.Spec.NodeSelector[corev1.LabelHostname] = preempting.Class, host
	s.Create(urgent)
	s.Event("Preempting", "evicted 1 pod")

	s.Create(pod("with-a-gpu", "one"), pod("without", ""))
	bound := func(names ...string) {
		r.Until("the pods are on the node", func() (bool, any) {
			pods := slices.DeleteFunc(s.Pods(), func(pod corev1.Pod) bool { return !slices.Contains(names, pod.Name) || pod.Spec.NodeName != node })
			return len(pods) == len(names), len(pods)
		})
	}
	bound("with-a-gpu", "without")
	r.Must(r.Client.CoreV1().Pods(s.Name).Delete(r.Context(), "victim", *metav1.NewDeleteOptions(0)))
	bound("urgent")
	r.Until("the hold has ended", func() (bool, any) {
		left := r.Kubectl("", "get", "node", node, "-o", `jsonpath={.metadata.annotations.apportion\.dev/preemption}`)
		return left == "", left
	})
	if claims := r.NodeClaims("case=held"); len(claims) != 1 || len(r.NodeClaims("karpenter.sh/nodepool=general")) > 0 {
		r.Errorf("machines were bought: %v", r.NodeClaims(""))
	}
}
