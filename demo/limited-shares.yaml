# Two pods with 10 GiB of a GPU each. Each sees a GPU of that size, and cannot allocate more.
# The scheduler may choose two nodes; on one node both share a GPU, as it fills one before it
# takes the next. The claims' condition MemoryEnforced says what limits them.
#
#   kubectl apply -f demo/limited-shares.yaml
#   kubectl logs limited-shares-1; kubectl logs limited-shares-2
#   kubectl get resourceclaims -o jsonpath='{range .items[*]}{.metadata.name} {.status.devices[*].conditions[?(@.type=="MemoryEnforced")].message}{"\n"}{end}'
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: limited-shares
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly:
            deviceClassName: gpu.apportion.dev
            capacity:
              requests:
                memory: 10Gi
---
apiVersion: v1
kind: Pod
metadata:
  name: limited-shares-1
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  resourceClaims:
    - name: gpu
      resourceClaimTemplateName: limited-shares
  containers:
    - name: work
      image: apportion.dev/busybox:dev
      command: [sh, -c]
      args:
        - |
          ls -l /dev/nvidia*
          nvidia-smi -L
          nvidia-smi
          cat /var/run/kubernetes.io/dra-device-attributes/*/*/*/*.json
          sleep 86400
      resources:
        claims:
          - name: gpu
---
apiVersion: v1
kind: Pod
metadata:
  name: limited-shares-2
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  resourceClaims:
    - name: gpu
      resourceClaimTemplateName: limited-shares
  containers:
    - name: work
      image: apportion.dev/busybox:dev
      command: [sh, -c]
      args:
        - |
          ls -l /dev/nvidia*
          nvidia-smi -L
          nvidia-smi
          cat /var/run/kubernetes.io/dra-device-attributes/*/*/*/*.json
          sleep 86400
      resources:
        claims:
          - name: gpu
