---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    apportion.dev/crd-revision: "5"
    controller-gen.kubebuilder.io/version: v0.23.0
  name: gpunodes.fleet.apportion.dev
spec:
  group: fleet.apportion.dev
  names:
    kind: GPUNode
    listKind: GPUNodeList
    plural: gpunodes
    singular: gpunode
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.gpus
      name: GPUs
      type: integer
    - jsonPath: .status.product
      name: Product
      type: string
    - jsonPath: .status.driverVersion
      name: Driver
      type: string
    - jsonPath: .status.stage
      name: Stage
      type: string
    - jsonPath: .status.healthyGPUs
      name: Healthy
      type: integer
    - jsonPath: .status.migration
      name: Migration
      type: string
    - jsonPath: .status.blockedBy
      name: Blocked-By
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          GPUNode says whether a node can give GPUs to claims, and what it lacks if not. It has the name
          of its Node, and is written by that node's kubelet plugin.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          status:
            description: The node's current state.
            properties:
              blockedBy:
                description: The reason of that stage, or else the pods that the node
                  waits for.
                type: string
              blockers:
                description: |-
                  The pods ("namespace/name") that hold GPUs without a claim, and those with
                  claims if listsClaims is true. A holder whose pod is not known is named in other words.
                items:
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              blockingPods:
                description: The blockers that are known to be pods. Only these are
                  evicted.
                items:
                  description: PodReference identifies a pod.
                  properties:
                    name:
                      description: The pod's name.
                      maxLength: 253
                      type: string
                    namespace:
                      description: The pod's namespace.
                      maxLength: 63
                      type: string
                    uid:
                      description: The pod's UID, if it is known. A later pod with
                        the same name is then not mistaken for it.
                      type: string
                  required:
                  - name
                  - namespace
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              channels:
                description: The ComputeDomains that have pods on the node.
                items:
                  description: Channel is the IMEX channel of a ComputeDomain.
                  properties:
                    all:
                      description: Whether its pods have all other channels too.
                      type: boolean
                    computeDomain:
                      description: The ComputeDomain's name.
                      maxLength: 253
                      type: string
                    namespace:
                      description: The ComputeDomain's namespace.
                      maxLength: 63
                      type: string
                    number:
                      description: The channel's number.
                      format: int32
                      type: integer
                  required:
                  - computeDomain
                  - namespace
                  - number
                  type: object
                maxItems: 2048
                type: array
                x-kubernetes-list-type: atomic
              conditions:
                description: One condition for each stage.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              driverRoot:
                description: The directory on the node in which the plugin found the
                  NVIDIA driver.
                type: string
              driverVersion:
                description: The version of the NVIDIA driver that the plugin uses.
                type: string
              fencedBy:
                description: |-
                  What keeps the fence closed now: a device plugin, NVIDIA's DRA driver for GPUs, or
                  only the lack of the label that keeps the device plugin away. It is absent for other reasons.
                enum:
                - DevicePlugin
                - DRADriver
                - MissingLabel
                type: string
              fencedWithClaims:
                description: |-
                  True while a device plugin or NVIDIA's DRA driver is on the node and claims hold GPUs,
                  which may then be handed out twice.
                type: boolean
              gpus:
                description: The number of physical GPUs that the NVIDIA driver lists.
                format: int32
                minimum: 0
                type: integer
              hasMPSClients:
                description: |-
                  True while NVIDIA's MPS daemon is on the node and pods hold GPUs without a claim. Their work
                  would end with the daemon, so the operator does not move the node.
                type: boolean
              healthyGPUs:
                description: How many of them are healthy enough for new claims.
                format: int32
                minimum: 0
                type: integer
              heldWithoutClaims:
                description: Whether pods hold GPUs without a claim, as those of a
                  device plugin do.
                type: boolean
              installedDriverVersion:
                description: |-
                  The version of both the loaded kernel module and the installed
                  libraries. It is also known while the plugin has released the driver.
                type: string
              listsClaims:
                description: |-
                  True while the node is being emptied, for a driver upgrade or for the device
                  plugin. At other times a claim costs no write of this object.
                type: boolean
              migration:
                description: |-
                  How far the node has moved from the device plugin. It is absent without a
                  fence.
                enum:
                - Unknown
                - Fenced
                - Switching
                - Draining
                - Migrated
                - Returning
                type: string
              overruns:
                description: |-
                  The pods that use more GPU memory than their shares have now, where the DeviceClass asks for
                  eviction. The operator evicts them.
                items:
                  description: Overrun is a pod that uses more GPU memory than its
                    share.
                  properties:
                    claimName:
                      description: The name of the claim with the share, in the pod's
                        namespace.
                      maxLength: 253
                      type: string
                    claimUID:
                      description: The claim's UID.
                      type: string
                    pod:
                      description: The pod. It is not evicted without its UID.
                      properties:
                        name:
                          description: The pod's name.
                          maxLength: 253
                          type: string
                        namespace:
                          description: The pod's namespace.
                          maxLength: 63
                          type: string
                        uid:
                          description: The pod's UID, if it is known. A later pod
                            with the same name is then not mistaken for it.
                          type: string
                      required:
                      - name
                      - namespace
                      type: object
                  required:
                  - claimName
                  - claimUID
                  - pod
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              pluginVersion:
                description: Apportion's version on the node.
                type: string
              product:
                description: The GPUs' product names, separated by commas.
                type: string
              stage:
                description: |-
                  The first stage that is not healthy, Ready if all are, and Unknown if the
                  kubelet plugin does not run.
                enum:
                - Unknown
                - Hardware
                - Driver
                - Plugin
                - Slices
                - Probe
                - Exporter
                - Ready
                type: string
              stuckPods:
                description: |-
                  The pods that have been unable to start for five minutes, and need another device. The operator
                  evicts those that a controller replaces.
                items:
                  description: PodReference identifies a pod.
                  properties:
                    name:
                      description: The pod's name.
                      maxLength: 253
                      type: string
                    namespace:
                      description: The pod's namespace.
                      maxLength: 63
                      type: string
                    uid:
                      description: The pod's UID, if it is known. A later pod with
                        the same name is then not mistaken for it.
                      type: string
                  required:
                  - name
                  - namespace
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
            required:
            - gpus
            - healthyGPUs
            type: object
        type: object
    served: true
    storage: true
    subresources: {}
