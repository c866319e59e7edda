# A daemon that sees every GPU of its node, even those in use, and takes none. docs/guides/whole-gpu.md explains it.
apiVersion: v1
kind: Namespace
metadata:
  name: gpu-daemons
  labels:
    resource.kubernetes.io/admin-access: "true"
    apportion.dev/allow-claims: "true" # For claimNamespaces: labeled.
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: all-gpus, namespace: gpu-daemons}
spec:
  spec:
    devices:
      requests:
        - name: gpus
          exactly:
            deviceClassName: gpu.apportion.dev
            allocationMode: All
            adminAccess: true
            capacity: {requests: {memory: "0"}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: cache, namespace: gpu-daemons}
spec:
  selector: {matchLabels: {app: cache}}
  template:
    metadata: {labels: {app: cache}}
    spec:
      # Add a nodeSelector for your GPU nodes, or the pods of other nodes stay Pending.
      terminationGracePeriodSeconds: 1
      tolerations: [{key: nvidia.com/gpu, operator: Exists}]
      resourceClaims: [{name: gpus, resourceClaimTemplateName: all-gpus}]
      containers:
        - {name: main, image: "ubuntu:24.04", command: [sleep, 1d], resources: {claims: [{name: gpus}]}}
