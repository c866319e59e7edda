apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: invalid}
spec:
  devices:
    requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev}}]
    config:
      - opaque:
          driver: gpu.apportion.dev
          parameters: {apiVersion: resource.apportion.dev/v1alpha1, kind: GPUConfig, memory: {enforcement: Sometimes}}
