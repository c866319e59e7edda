# A GPU and a network card under one PCIe root:
#   apportion simulate -f demo/simulate/aligned --instance-types demo/simulate/layout.yaml
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: network-card
spec:
  selectors:
  - cel:
      expression: device.driver == "dra.net"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: gpu-and-card
spec:
  spec:
    devices:
      requests:
      - name: gpu
        exactly:
          deviceClassName: gpu.apportion.dev
      - name: card
        exactly:
          deviceClassName: network-card
      constraints:
      - matchAttribute: resource.kubernetes.io/pcieRoot
---
apiVersion: v1
kind: Pod
metadata:
  name: worker
spec:
  resourceClaims:
  - name: devices
    resourceClaimTemplateName: gpu-and-card
  containers:
  - name: worker
    image: busybox
    resources:
      claims:
      - name: devices
