package provisioner

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/kwok"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

// computeDomain gets one node for two pods that have a small share and a channel each.
// Only the most expensive type has NVLink between nodes.
func computeDomain(r kwok.Rig) {
	s := r.NewSpace("domain")
	_, err := r.Client.ResourceV1().DeviceClasses().Create(r.Context(), computedomain.DeviceClass(), metav1.CreateOptions{})
	r.Must(err)
	r.Must(workload.CreateChannelTemplate(r.Context(), r.Client, s.Name, "rack"))
	for _, name := range []string{"rank-0", "rank-1"} {
		pod := s.Pod(name, "small-share")
		pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims, corev1.PodResourceClaim{Name: "channel", ResourceClaimTemplateName: new("rack")})
		s.Create(pod)
	}
	r.StartProvisioner(kwok.Direct, "--compute-domains")
	var nodes *corev1.NodeList
	r.Must(cluster.Eventually(r.Context(), "a node is launched", func(ctx context.Context) (bool, error) {
		nodes, err = r.Client.CoreV1().Nodes().List(ctx, metav1.ListOptions{LabelSelector: "case=" + s.Name})
		return err == nil && len(nodes.Items) > 0, err
	}))
	r.Must(workload.PublishChannel(r.Context(), r.Client, nodes.Items[0].Name))
	r.Cleanup(func() { r.Kubectl("", "delete", "resourceslice/"+nodes.Items[0].Name+"-channel") })
	s.UntilPods(2)
	s.WantNodes("p6e-gb200.36xlarge zone-b on-demand")
}
