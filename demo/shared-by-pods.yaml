# Two pods that use the same GPU: both name one claim, which exists before them and
# stays after them. Kubernetes runs them on the claim's node.
#
#   kubectl apply -f demo/shared-by-pods.yaml
#   kubectl logs shared-by-pods-1; kubectl logs shared-by-pods-2
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata:
  name: shared-by-pods
spec:
  devices:
    requests:
      - name: gpu
        exactly:
          deviceClassName: gpu.apportion.dev
---
apiVersion: v1
kind: Pod
metadata:
  name: shared-by-pods-1
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  resourceClaims:
    - name: gpu
      resourceClaimName: shared-by-pods
  containers:
    - name: work
      image: apportion.dev/busybox:dev
      command: [sh, -c]
      args:
        - |
          ls -l /dev/nvidia*
          nvidia-smi -L
          cat /var/run/kubernetes.io/dra-device-attributes/*/*/*/*.json
          sleep 86400
      resources:
        claims:
          - name: gpu
---
apiVersion: v1
kind: Pod
metadata:
  name: shared-by-pods-2
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  resourceClaims:
    - name: gpu
      resourceClaimName: shared-by-pods
  containers:
    - name: work
      image: apportion.dev/busybox:dev
      command: [sh, -c]
      args:
        - |
          ls -l /dev/nvidia*
          nvidia-smi -L
          cat /var/run/kubernetes.io/dra-device-attributes/*/*/*/*.json
          sleep 86400
      resources:
        claims:
          - name: gpu
