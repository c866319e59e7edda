# A pod as it was written for the device plugin. It needs no change: Kubernetes
# makes the claim, as the DeviceClass names the resource.
#
#   kubectl apply -f demo/extended-resource.yaml
#   kubectl logs extended-resource
apiVersion: v1
kind: Pod
metadata:
  name: extended-resource
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  containers:
    - name: work
      image: apportion.dev/busybox:dev
      command: [sh, -c]
      args:
        - |
          ls -l /dev/nvidia*
          nvidia-smi -L
          sleep 86400
      resources:
        limits:
          nvidia.com/gpu: 1
