# An administrator's pod that sees every A100 of a node, even those in use, and takes
# none. Only claims in a namespace with this label may do so. The scheduler
# counts what a claim asks for even then, so this one asks for none of the memory;
# and it looks at GPUs that are not partitioned, as it counts partitions too.
#
#   kubectl apply -f demo/admin-access.yaml
#   kubectl logs --namespace gpu-admin admin-access
apiVersion: v1
kind: Namespace
metadata:
  name: gpu-admin
  labels:
    resource.kubernetes.io/admin-access: "true"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: admin-access
  namespace: gpu-admin
spec:
  spec:
    devices:
      requests:
        - name: gpus
          exactly:
            deviceClassName: gpu.apportion.dev
            allocationMode: All
            adminAccess: true
            selectors:
              - cel:
                  expression: device.attributes["gpu.apportion.dev"].?productName.orValue("").startsWith("NVIDIA A100")
            capacity:
              requests:
                memory: "0"
---
apiVersion: v1
kind: Pod
metadata:
  name: admin-access
  namespace: gpu-admin
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  resourceClaims:
    - name: gpus
      resourceClaimTemplateName: admin-access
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
