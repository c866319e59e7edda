package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestKindConfig(t *testing.T) {
	nodes := []NodeSpec{{Name: "node-a"}, {Name: "node-b"}}
	const workers = `nodes:
- role: control-plane
- role: worker
  labels: {example.com/worker: "true"}
  kubeadmConfigPatches:
  - "{kind: JoinConfiguration, nodeRegistration: {name: node-a}}"
- role: worker
  labels: {example.com/worker: "true"}
  kubeadmConfigPatches:
  - "{kind: JoinConfiguration, nodeRegistration: {name: node-b}}"
`
	for _, test := range []struct {
		name     string
		network  int
		madeHere bool
		want     string
	}{
		{"a Docker that was there, kindest/node", -1, false, `kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
networking: {podSubnet: 198.19.0.0/19}
kubeadmConfigPatches:
- "{kind: KubeletConfiguration, failCgroupV1: false}"
` + workers},
		{"a Docker of its own, an image made here", 1, true, `kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
networking: {podSubnet: 198.19.32.0/19, apiServerPort: 6443, apiServerAddress: 198.18.1.2, disableDefaultCNI: true, kubeProxyMode: nftables}
kubeadmConfigPatches:
- "{kind: KubeletConfiguration, failCgroupV1: false}"
- "{kind: ClusterConfiguration, dns: {disabled: true}}"
` + workers},
	} {
		c := newCluster("/c", state{Kind: true, Network: test.network, Nodes: nodes}, nil)
		if diff := cmp.Diff(test.want, c.kindConfig(test.madeHere)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", test.name, diff)
		}
	}
}
