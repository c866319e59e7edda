# The smallest MIG partition with at least 20 GiB, whatever the product calls it. The
# partitions of a GPU are published smallest first, and the scheduler takes the first
# that will do.
#
#   kubectl apply -f demo/mig-by-size.yaml
#   kubectl logs mig-by-size
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: mig-by-size
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly:
            deviceClassName: mig.apportion.dev
            selectors:
              - cel:
                  expression: device.capacity["gpu.apportion.dev"].memory.compareTo(quantity("20Gi")) >= 0
---
apiVersion: v1
kind: Pod
metadata:
  name: mig-by-size
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  resourceClaims:
    - name: gpu
      resourceClaimTemplateName: mig-by-size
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
