# Alternatives in order: a GPU with at least 100 GiB if one is free, else any.
# The claim's status shows which it is, as "gpu/large" or "gpu/any".
#
#   kubectl apply -f demo/first-available.yaml
#   kubectl logs first-available
#   kubectl get resourceclaims -o jsonpath='{.items[*].status.allocation.devices.results[*].request}'
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: first-available
spec:
  spec:
    devices:
      requests:
        - name: gpu
          firstAvailable:
            - name: large
              deviceClassName: gpu.apportion.dev
              selectors:
                - cel:
                    expression: device.capacity["gpu.apportion.dev"].?memory.orValue(quantity("0")).compareTo(quantity("100Gi")) >= 0
            - name: any
              deviceClassName: gpu.apportion.dev
---
apiVersion: v1
kind: Pod
metadata:
  name: first-available
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  resourceClaims:
    - name: gpu
      resourceClaimTemplateName: first-available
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
