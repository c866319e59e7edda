# A GPU chosen by what it is: a CEL expression over the attributes and capacities
# that "kubectl get resourceslices -o yaml" shows. The scheduler takes a node that has one.
#
#   kubectl apply -f demo/by-product.yaml
#   kubectl logs by-product
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: by-product
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly:
            deviceClassName: gpu.apportion.dev
            selectors:
              - cel:
                  expression: device.attributes["gpu.apportion.dev"].?productName.orValue("").startsWith("NVIDIA H100")
---
apiVersion: v1
kind: Pod
metadata:
  name: by-product
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  resourceClaims:
    - name: gpu
      resourceClaimTemplateName: by-product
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
