apiVersion: karpenter.kwok.sh/v1alpha1
kind: KWOKNodeClass
metadata: {name: default}
---
# Karpenter's own, without GPUs.
apiVersion: karpenter.sh/v1
kind: NodePool
metadata: {name: stock}
spec:
  template:
    spec:
      nodeClassRef: {group: karpenter.kwok.sh, kind: KWOKNodeClass, name: default}
      requirements: [{key: case, operator: Exists}, {key: node.kubernetes.io/instance-type, operator: In, values: [m5.4xlarge]}]
