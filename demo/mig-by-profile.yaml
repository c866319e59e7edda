# A MIG partition chosen by its profile. It is made when the pod starts, on a GPU
# that nobody uses whole or shares, and removed when the pod has ended. The container
# sees its partition and nothing else of the GPU.
#
#   kubectl apply -f demo/mig-by-profile.yaml
#   kubectl logs mig-by-profile
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: mig-by-profile
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly:
            deviceClassName: mig.apportion.dev
            selectors:
              - cel:
                  expression: device.attributes["gpu.apportion.dev"].profile == "1g.10gb"
---
apiVersion: v1
kind: Pod
metadata:
  name: mig-by-profile
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  resourceClaims:
    - name: gpu
      resourceClaimTemplateName: mig-by-profile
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
