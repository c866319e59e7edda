package simulate

import "apportion.dev/apportion/pkg/plan/allocator"

// rules returns those of the cluster's kube-scheduler. Without a version the nodes tell, as no
// kubelet is newer than its control plane.
func (in *Input) rules() (allocator.Rules, error) {
	if in.KubernetesVersion != "" {
		return allocator.RulesOf(in.KubernetesVersion)
	}
	newest := allocator.Rules137
	for _, node := range in.Nodes {
		if rules, err := allocator.RulesOf(node.Status.NodeInfo.KubeletVersion); err == nil { // Nodes in files often have none.
			newest = max(newest, rules)
		}
	}
	return newest, nil
}
