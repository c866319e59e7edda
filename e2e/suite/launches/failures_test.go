package launches

import (
	"os"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/chart"
	"apportion.dev/apportion/e2e/kwok"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
)

// reach waits until a space has a NodeClaim with a condition, and no other.
func (r *rig) reach(s kwok.Space, condition string) (claim karpenterv1.NodeClaim) {
	r.Helper()
	r.Until(s.Name+" has a NodeClaim that is "+condition, func() (bool, any) {
		claims := r.NodeClaims("case=" + s.Name)
		if len(claims) == 1 {
			claim = claims[0]
		}
		return len(claims) == 1 && claim.Is(condition), claims
	})
	return claim
}

// failures has one pod for each way in which a launch can fail, all at once.
func failures(r *rig) {
	refused, protected, frozen := r.NewSpace("refused"), r.NewSpace("protected"), r.NewSpace("frozen")
	fenced, large, scarce := r.NewSpace("fenced"), r.NewSpace("large"), r.NewSpace("scarce")
	for _, s := range []kwok.Space{refused, protected, frozen, fenced, scarce} {
		s.Create(s.Pod("pod", "one"))
	}
	large.Create(tooLarge(large, "pod"))
	r.begin("idle")

	scarce.Event("LaunchFailed", "insufficient capacity, resolving node class")
	scarce.UntilPods(1)
	refused.Event("LaunchFailed", "spot is not allowed here")
	refused.UntilPods(1)
	frozen.Event("TolerationRefused", "tolerations are frozen here")

	protected.UntilPods(1)
	r.reach(fenced, karpenterv1.Registered)
	first := r.reach(large, karpenterv1.Initialized)
	r.Until("the large pod has its turn", func() (bool, any) {
		tolerations := large.Pods()[0].Spec.Tolerations
		return slices.ContainsFunc(tolerations, func(t corev1.Toleration) bool { return t.Value == first.Name }), tolerations
	})
	r.pass(16 * time.Minute)
	fenced.Event("NodeNotReady", "gpu.apportion.dev/device-plugin=active")
	large.Event("NodeNotUsed", "no other node for 3m0s")
	refused.WantNodes("g6.4xlarge zone-b on-demand")
	// As in AKS, this node cannot lose a label.
	protected.WantNodes("g6.4xlarge zone-a spot")
	node, err := r.Client.CoreV1().Nodes().Get(r.Context(), protected.Pods()[0].Spec.NodeName, metav1.GetOptions{})
	r.Must(err)
	if node.Labels["apportion.dev/reserved"] == "" || node.Annotations["karpenter.sh/do-not-disrupt"] != "" {
		r.Errorf("the protected node has %v and %v, want the label but not do-not-disrupt", node.Labels, node.Annotations)
	}
	r.Until("the unused machine is gone", func() (bool, any) { return len(r.NodeClaims("case=large")) == 0, nil })

	r.restart()
	r.pass(time.Minute)
	if len(r.NodeClaims("case=large")) > 0 {
		r.Error("the restart has ended the pause")
	}
	r.Kubectl("", "delete", "configmap/apportion-provisioner-pauses")
	r.pass(15 * time.Second)
	r.reach(large, karpenterv1.Launched)
	if errors := r.metric("errors_total"); errors > 0 {
		r.Errorf("%v rounds failed", errors)
	}

	for _, object := range []string{
		"{apiVersion: v1, kind: ConfigMap, metadata: {name: other}}",
		"{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: other}}",
		"{apiVersion: karpenter.sh/v1, kind: NodeClaim, metadata: {name: other}, spec: {requirements: [], nodeClassRef: {group: karpenter.kwok.sh, kind: KWOKNodeClass, name: default}}}",
	} {
		_, err := r.Central.RunKubectl(r.Context(), []byte("---\n"+object), "create", "--validate=false", "--as", kwok.Account, "-f", "-")
		if err == nil || !strings.Contains(err.Error(), "the provisioner may create only") {
			r.Errorf("%s: %v", object, err)
		}
	}
}

// without has the provisioner go while one of its nodes is released and one is not.
func without(r *rig) {
	used, left := r.NewSpace("used"), r.badImage("left")
	used.Create(used.Pod("first", "two"))
	r.begin("idle-again")
	used.UntilPods(1)
	r.Until("its node is released", func() (bool, any) { return used.Released(), nil })
	left.Create(left.Pod("pod", "one"))
	r.reach(left, karpenterv1.Launched)
	r.Must(r.process.Stop(os.Kill))

	// The command of the manual.
	r.Kubectl("", "delete", "nodeclaims", "-l", "apportion.dev/nodeclaim=true,apportion.dev/reserved=true")
	if len(r.NodeClaims("case=left")) != 0 || len(r.NodeClaims("case=used")) != 1 {
		r.Errorf("left are %v, want only the released NodeClaim", r.NodeClaims(""))
	}

	const policies = "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy"
	if !strings.Contains(r.Kubectl("", "get", "--raw", "/apis/admissionregistration.k8s.io/v1"), `"MutatingAdmissionPolicy"`) {
		r.Skip("this Kubernetes has no " + policies)
	}
	manifests, err := chart.Render("../../../deployments/helm/apportion", chart.Release{Name: "apportion", Namespace: "default", APIVersions: []string{"resource.k8s.io/v1", policies}},
		map[string]any{"provisioner": map[string]any{"enabled": true, "extendedResources": true}})
	r.Must(err)
	for manifest := range strings.SplitSeq(string(manifests), "\n---\n") {
		if strings.Contains(manifest, "\nkind: MutatingAdmissionPolicy") {
			r.Kubectl(manifest, "apply", "-f", "-") // The rig has installed some of them.
		}
	}
	tolerates := func(pod *corev1.Pod) bool {
		created, err := r.Client.CoreV1().Pods(used.Name).Create(r.Context(), pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		r.Must(err)
		return slices.ContainsFunc(created.Spec.Tolerations, func(t corev1.Toleration) bool { return t.Key == "apportion.dev/dra-only" })
	}
	r.Until("the policy is in force", func() (bool, any) { return tolerates(used.Pod("second", "one")), nil })
	for gpus, want := range map[string]bool{"": false, "0": false, "1": true} {
		if got := tolerates(extended(used, gpus)); got != want {
			r.Errorf("a pod with nvidia.com/gpu %q tolerates the nodes: %t", gpus, got)
		}
	}
	used.Create(used.Pod("second", "one"))
	used.UntilPods(2)
}
