package karpenterv1

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// EC2NodeClasses are the node classes of the provider for AWS.
var EC2NodeClasses = schema.GroupVersionResource{Group: "karpenter.k8s.aws", Version: "v1", Resource: "ec2nodeclasses"}

// EC2NodeClass says where the nodes of a pool can be launched on AWS.
type EC2NodeClass struct {
	metav1.ObjectMeta `json:"metadata"`
	Status            struct {
		Subnets []Subnet `json:"subnets"`
	} `json:"status"`
}

// Subnet is one that a node class has selected.
type Subnet struct {
	Zone   string `json:"zone"`
	ZoneID string `json:"zoneID"`
}

// NodeClassLabel is the label by which Karpenter knows its nodes, such as
// karpenter.k8s.aws/ec2nodeclass=gpu. It is empty if the reference is incomplete.
func (s *NodeClaimSpec) NodeClassLabel() map[string]string {
	ref := s.NodeClassRef
	if ref["group"] == "" || ref["kind"] == "" {
		return nil
	}
	return map[string]string{ref["group"] + "/" + strings.ToLower(ref["kind"]): ref["name"]}
}
