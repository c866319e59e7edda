# The smallest MIG partition of 20 GB or more, whatever the product calls it. A profile has
# less memory than its name says: an H100's 1g.20gb has 20096Mi, so asking for 20Gi would take
# a 3g.40gb. The scheduler takes the first partition that matches, and the smallest come first.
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
                  expression: device.capacity["gpu.apportion.dev"].?memory.orValue(quantity("0")).compareTo(quantity("18Gi")) >= 0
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
