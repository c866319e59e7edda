# Two GPUs that are linked by NVLink: nvlinkDomain must be the same for both.
#
#   kubectl apply -f demo/linked-gpus.yaml
#   kubectl logs linked-gpus
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: linked-gpus
spec:
  spec:
    devices:
      requests:
        - name: gpus
          exactly:
            deviceClassName: gpu.apportion.dev
            allocationMode: ExactCount
            count: 2
      constraints:
        - requests: [gpus]
          matchAttribute: gpu.apportion.dev/nvlinkDomain
---
apiVersion: v1
kind: Pod
metadata:
  name: linked-gpus
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  resourceClaims:
    - name: gpus
      resourceClaimTemplateName: linked-gpus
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
          - name: gpus
