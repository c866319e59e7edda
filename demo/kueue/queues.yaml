# The queues for whole Jobs, which docs/guides/schedulers.md explains.
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: mig-1g.10gb.gpu.apportion.dev
spec:
  extendedResourceName: nvidia.com/mig-1g.10gb
  selectors:
    - cel:
        expression: >-
          device.driver == "gpu.apportion.dev" && device.attributes["gpu.apportion.dev"].type == "mig" &&
          device.attributes["gpu.apportion.dev"].profile == "1g.10gb"
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: ResourceFlavor
metadata:
  name: default
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: ClusterQueue
metadata:
  name: team
spec:
  namespaceSelector: {}
  resourceGroups:
    - coveredResources: [cpu, memory, nvidia.com/gpu, nvidia.com/mig-1g.10gb, apportion.dev/partition-memory, apportion.dev/share-memory, apportion.dev/channel]
      flavors:
        - name: default
          resources:
            - {name: cpu, nominalQuota: 64}
            - {name: memory, nominalQuota: 512Gi}
            - {name: nvidia.com/gpu, nominalQuota: 2}
            - {name: nvidia.com/mig-1g.10gb, nominalQuota: 2}
            - {name: apportion.dev/partition-memory, nominalQuota: 80Gi}
            - {name: apportion.dev/share-memory, nominalQuota: 40Gi}
            - {name: apportion.dev/channel, nominalQuota: 1000}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: LocalQueue
metadata:
  name: team
spec:
  clusterQueue: team
