package helmhook

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/stranded"
)

func TestWhichChangesAreRefused(t *testing.T) {
	const (
		deleteThem = ": these pods hold GPUs and would be stuck in Terminating without the kubelet plugin; delete them first: "
		losesB     = "the new nodeSelector, affinity and tolerations leave no plugin on b" + deleteThem + "team/on-b"
		both       = deleteThem + "team/on-a, team/on-b"
	)
	runs := func(sets ...*appsv1.DaemonSet) installation { return installation{sets: sets} }
	tolerant := func(set *appsv1.DaemonSet) {
		set.Spec.Template.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	}
	tainted := func(key string, effect corev1.TaintEffect) func(*corev1.Node) {
		return func(n *corev1.Node) { n.Spec.Taints = []corev1.Taint{{Key: key, Effect: effect}} }
	}
	avoids := func(name string) func(*appsv1.DaemonSet) {
		return func(set *appsv1.DaemonSet) {
			term := corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{{Key: "name", Operator: corev1.NodeSelectorOpNotIn, Values: []string{name}}}}
			set.Spec.Template.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
				RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{term}},
			}}
		}
	}
	// The chart's own selector would drop b; the GPUFleet's, which manager wrote, replaces it.
	widenedBy := func(manager string) installation {
		object := gpuFleet()
		object.Spec.NodeSelector = map[string]string{"gpu": "yes"}
		object.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: manager, FieldsV1: metav1.NewFieldsV1(`{"f:spec":{"f:nodeSelector":{}}}`)}}
		return installation{sets: []*appsv1.DaemonSet{plugin(selects("gpu", "yes"))}, fleet: object}
	}
	narrowWithOperator := plain(selects("name", "a"))
	narrowWithOperator.Fleet = &fleet.GPUFleetSpec{}
	inProfile := func(n *corev1.Node) { n.Labels[fleet.LabelProfile] = "big" }
	upgrading := func(n *corev1.Node) { n.Annotations = map[string]string{fleet.AnnotationUpgrade: "{}"} }
	operated := installation{sets: []*appsv1.DaemonSet{plugin()}, fleet: gpuFleet()}

	ownPodsOnly := plain()
	ownPodsOnly.ReadsOnlyOwnPods = true
	asNode := func(set *appsv1.DaemonSet) {
		set.Spec.Template.Annotations = map[string]string{"apportion.dev/reads-as-node": "true"}
	}

	for _, test := range []struct {
		name   string
		now    installation
		b      func(*corev1.Node)
		target Target
		want   string
	}{
		{name: "no change", now: runs(plugin()), target: plain()},
		{name: "the plugin reads as its node", now: runs(plugin(asNode)), target: ownPodsOnly},
		{
			name: "an old plugin would lose its pods", now: runs(plugin()), target: ownPodsOnly,
			want: "the kubelet plugins of DaemonSet apportion-kubelet-plugin would lose the right to read their pods, and start shares without a limit; use helm upgrade with pluginReadsAllPods=auto first",
		},
		{name: "nothing is installed", target: plain(selects("name", "a"))},
		{name: "selector", now: runs(plugin()), target: plain(selects("name", "a")), want: losesB},
		{name: "affinity", now: runs(plugin()), target: plain(avoids("b")), want: losesB},
		{name: "only an idle node is dropped", now: runs(plugin()), target: plain(avoids("idle"))},
		{name: "the node has no plugin already", now: runs(plugin(avoids("b"))), target: plain(selects("name", "a"))},
		{name: "NoExecute toleration", now: runs(plugin(tolerant)), b: tainted("x", corev1.TaintEffectNoExecute), target: plain(), want: losesB},
		{name: "a later NoSchedule taint keeps the new pod away", now: runs(plugin()), b: tainted("x", corev1.TaintEffectNoSchedule), target: plain(), want: losesB},
		{name: "PreferNoSchedule", now: runs(plugin(tolerant)), b: tainted("x", corev1.TaintEffectPreferNoSchedule), target: plain()},
		{name: "cordon", now: runs(plugin()), b: tainted(corev1.TaintNodeUnschedulable, corev1.TaintEffectNoSchedule), target: plain()},
		{name: "outage", now: runs(plugin()), b: tainted(corev1.TaintNodeUnreachable, corev1.TaintEffectNoSchedule), target: plain()},
		{
			name: "driverName", now: runs(plugin()),
			target: plain(func(set *appsv1.DaemonSet) {
				set.Spec.Template.Spec.Containers[0].Args = []string{"--driver-name=gpu.example.com"}
			}),
			want: "the change replaces the driver gpu.apportion.dev with gpu.example.com (driverName)" + both,
		},
		{
			name: "kubeletRootDir", now: runs(plugin()),
			target: plain(func(set *appsv1.DaemonSet) { set.Spec.Template.Spec.Volumes[0].HostPath.Path = "/data" }),
			want:   "the change replaces the plugin's directory /var/lib/kubelet with /data (kubeletRootDir)" + both,
		},
		{
			name: "fullnameOverride", now: runs(plugin()), target: plain(func(set *appsv1.DaemonSet) { set.Name = "other" }),
			want: "the change replaces the DaemonSet apportion-kubelet-plugin on all nodes at once (nameOverride, fullnameOverride)" + both,
		},
		{name: "operator on", now: runs(plugin()), target: withFleet(fleet.GPUFleetSpec{})},
		{name: "the fleet's selector", now: operated, target: withFleet(fleet.GPUFleetSpec{NodeSelector: map[string]string{"name": "a"}}), want: losesB},
		{name: "Helm removes its selector from the fleet", now: widenedBy("helm"), target: narrowWithOperator, want: losesB},
		{name: "an administrator's selector stays in the fleet", now: widenedBy("kubectl-edit"), target: narrowWithOperator},
		{name: "an administrator's selector goes with the operator", now: widenedBy("kubectl-edit"), target: plain(selects("name", "a")), want: losesB},
		{name: "profiles end", now: runs(plugin(avoids("b")), plugin(ofProfile("big"))), b: inProfile, target: plain()},
		{name: "a profile's node is dropped", now: runs(plugin(avoids("b")), plugin(ofProfile("big"))), b: inProfile, target: plain(avoids("b")), want: losesB},
		{name: "operator stays during a driver upgrade", now: operated, b: upgrading, target: withFleet(fleet.GPUFleetSpec{})},
		{
			name: "operator off during a driver upgrade", now: operated, b: upgrading, target: plain(),
			want: "the operator is upgrading the NVIDIA driver on b; before you turn it off, wait for that or remove driver.version from the GPUFleet",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			nodes := []corev1.Node{*node("a"), *node("b"), *node("idle")}
			for i := range nodes {
				nodes[i].Labels["gpu"] = "yes"
			}
			if test.b != nil {
				test.b(&nodes[1])
			}
			holders := []stranded.Pod{{Namespace: "team", Name: "on-a", Node: "a"}, {Namespace: "team", Name: "on-b", Node: "b"}}
			if got := text(refusal(test.now, test.target, nodes, holders)); got != test.want {
				t.Errorf("got  %q\nwant %q", got, test.want)
			}
		})
	}
}
