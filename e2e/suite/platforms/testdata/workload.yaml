# The GPU requires MPS, so the pod starts only if the mps container has found the driver too.
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: $NODE}
spec:
  devices:
    requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev}}]
    config:
      - opaque:
          driver: gpu.apportion.dev
          parameters: {apiVersion: resource.apportion.dev/v1alpha1, kind: GPUConfig, sharing: {mps: {enforcement: Required}}}
---
apiVersion: v1
kind: Pod
metadata: {name: $NODE}
spec:
  nodeSelector: {kubernetes.io/hostname: $NODE}
  tolerations: [{operator: Exists, effect: NoSchedule}]
  terminationGracePeriodSeconds: 1
  resourceClaims: [{name: gpu, resourceClaimName: $NODE}]
  containers:
    - name: work
      image: apportion.dev/busybox:dev
      command: [sleep, "86400"]
      resources: {claims: [{name: gpu}]}
