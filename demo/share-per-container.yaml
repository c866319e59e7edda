# One pod, one GPU, and a share of it for each container: the claim has a request for
# each, which must be of the same GPU (matchAttribute), and each container names its
# own. Each is limited to its share where the node can do so.
#
#   kubectl apply -f demo/share-per-container.yaml
#   kubectl logs share-per-container --all-containers --prefix
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: share-per-container
spec:
  spec:
    devices:
      requests:
        - name: small
          exactly:
            deviceClassName: gpu.apportion.dev
            capacity:
              requests:
                memory: 4Gi
        - name: large
          exactly:
            deviceClassName: gpu.apportion.dev
            capacity:
              requests:
                memory: 12Gi
      constraints:
        - requests: [small, large]
          matchAttribute: gpu.apportion.dev/uuid
---
apiVersion: v1
kind: Pod
metadata:
  name: share-per-container
spec:
  terminationGracePeriodSeconds: 1
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  resourceClaims:
    - name: gpu
      resourceClaimTemplateName: share-per-container
  containers:
    - name: small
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
            request: small
    - name: large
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
            request: large
