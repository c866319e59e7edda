# A GPU on no node, by which Kueue admits shares in a cluster without GPU nodes.
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: kueue-sample}
spec:
  driver: gpu.apportion.dev
  pool: {name: kueue-sample, generation: 1, resourceSliceCount: 1}
  nodeSelector:
    nodeSelectorTerms:
      - matchFields: [{key: metadata.name, operator: In, values: [no-such-node]}]
  devices:
    - name: sample
      allowMultipleAllocations: true
      attributes: {type: {string: gpu}}
      capacity:
        memory: {value: 81559Mi}
        shares: {value: "2"}
        computePercent: {value: "100"}
