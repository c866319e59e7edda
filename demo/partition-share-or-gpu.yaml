# Alternatives of different kinds, in order: a partition with 3 compute slices, else
# a share of 40 GiB of a GPU, else a whole GPU. The settings are for the request,
# so for every alternative: GPUConfig for a share or a GPU, MIGConfig for a partition. The claim's status shows which it is.
#
#   kubectl apply -f demo/partition-share-or-gpu.yaml
#   kubectl logs partition-share-or-gpu
#   kubectl get resourceclaims -o jsonpath='{.items[*].status.allocation.devices.results[*].request}'
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: partition-share-or-gpu
spec:
  spec:
    devices:
      requests:
        - name: gpu
          firstAvailable:
            - name: partition
              deviceClassName: mig.apportion.dev
              selectors:
                - cel:
                    expression: device.attributes["gpu.apportion.dev"].profile.startsWith("3g.")
            - name: share
              deviceClassName: gpu.apportion.dev
              capacity:
                requests:
                  memory: 40Gi
            - name: whole
              deviceClassName: gpu.apportion.dev
      config:
        - requests: [gpu]
          opaque:
            driver: gpu.apportion.dev
            parameters:
              apiVersion: resource.apportion.dev/v1alpha1
              kind: GPUConfig
              memory:
                enforcement: Preferred
                softLimit: 30Gi
        - requests: [gpu]
          opaque:
            driver: gpu.apportion.dev
            parameters:
              apiVersion: resource.apportion.dev/v1alpha1
              kind: MIGConfig
              memory:
                enforcement: None
---
apiVersion: v1
kind: Pod
metadata:
  name: partition-share-or-gpu
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  resourceClaims:
    - name: gpu
      resourceClaimTemplateName: partition-share-or-gpu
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
