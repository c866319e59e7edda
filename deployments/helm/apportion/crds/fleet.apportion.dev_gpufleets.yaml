---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    apportion.dev/crd-revision: "6"
    controller-gen.kubebuilder.io/version: v0.23.0
  name: gpufleets.fleet.apportion.dev
spec:
  group: fleet.apportion.dev
  names:
    kind: GPUFleet
    listKind: GPUFleetList
    plural: gpufleets
    singular: gpufleet
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.nodes
      name: Nodes
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Healthy")].status
      name: Healthy
      type: string
    - jsonPath: .status.conditions[?(@.type=="Migrating")].status
      name: Migrating
      type: string
    - jsonPath: .status.conditions[?(@.type=="Degraded")].message
      name: Degraded
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          GPUFleet tells the operator where the driver runs and with which settings, and has it move nodes
          from the device plugin or to another NVIDIA driver. What it leaves out is as in the chart's
          values.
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
          spec:
            description: The desired state. All fields are optional.
            nullable: true
            properties:
              driver:
                description: The NVIDIA driver on the nodes.
                nullable: true
                properties:
                  root:
                    description: The directory under which it is installed, such as
                      /run/nvidia/driver.
                    pattern: ^/
                    type: string
                  version:
                    description: |-
                      The version that nodes are to have, such as 590.44.01. The operator empties each node
                      that has another and labels it apportion.dev/install-driver; it installs nothing itself.
                    pattern: ^[0-9]{1,5}(\.[0-9]{1,5}){1,2}$
                    type: string
                type: object
              exporter:
                description: Whether the exporter runs. It can only turn off what
                  the chart has turned on.
                type: boolean
              health:
                description: What follows from GPU faults. Merged with the chart's
                  settings; a profile's are merged with the fleet's.
                nullable: true
                properties:
                  effects:
                    additionalProperties:
                      description: TaintEffect is the effect of a device taint.
                      enum:
                      - None
                      - NoSchedule
                      - NoExecute
                      type: string
                    description: 'The effects of the health taint by its value, such
                      as lost: NoExecute.'
                    nullable: true
                    type: object
                  ignoreXIDs:
                    description: Xid errors after which a GPU is still used.
                    items:
                      format: int32
                      type: integer
                    nullable: true
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
              image:
                description: The image of the driver's pods, with its tag.
                type: string
              labels:
                description: |-
                  Whether nodes get the labels of GPU Feature Discovery. It can only turn off what
                  the chart has turned on.
                type: boolean
              migration:
                description: How nodes that have a classic device plugin are treated.
                nullable: true
                properties:
                  deadline:
                    description: |-
                      How long after a node was chosen its old pods are evicted, such as 24h. Without
                      one they run to their end.
                    pattern: ^([0-9]{1,5}[hms]){1,3}$
                    type: string
                  devicePluginOffLabel:
                    description: |-
                      The node label that removes the device plugin from a node. The default is
                      nvidia.com/gpu.deploy.device-plugin=false, which the NVIDIA GPU Operator honors.
                    nullable: true
                    properties:
                      key:
                        description: The label's key.
                        maxLength: 317
                        pattern: ^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                        type: string
                      value:
                        description: The label's value.
                        pattern: ^[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                        type: string
                    required:
                    - key
                    - value
                    type: object
                  maxParallel:
                    description: How many nodes are switching or draining at most;
                      1 by default.
                    format: int32
                    minimum: 1
                    type: integer
                  mode:
                    description: |-
                      Fence (the default) to leave such nodes to the device plugin, Replace to take it off
                      them, or Off to ignore it, which can put a GPU into two pods.
                    enum:
                    - "Off"
                    - Fence
                    - Replace
                    type: string
                  pause:
                    description: If true, no more nodes are started and no pods are
                      evicted.
                    type: boolean
                  preflight:
                    description: The checks that must pass before Replace moves the
                      first node.
                    nullable: true
                    properties:
                      ignore:
                        description: The names of checks whose blockers are accepted,
                          as for apportion preflight --ignore.
                        items:
                          maxLength: 63
                          type: string
                        maxItems: 64
                        nullable: true
                        type: array
                        x-kubernetes-list-type: set
                    type: object
                type: object
              nodeSelector:
                additionalProperties:
                  type: string
                description: |-
                  The labels of the nodes on which the driver runs. Nodes without an NVIDIA
                  GPU need no exception: they are not counted.
                nullable: true
                type: object
              profiles:
                description: Settings for some nodes. A node has the first that matches.
                items:
                  description: Profile is settings for the nodes with some labels.
                  properties:
                    config:
                      description: How these nodes offer their GPUs.
                      nullable: true
                      properties:
                        exclude:
                          description: 'More GPUs to exclude: UUIDs, PCI addresses
                            or product names.'
                          items:
                            pattern: ^[^,"]+$
                            type: string
                          nullable: true
                          type: array
                          x-kubernetes-list-type: atomic
                        health:
                          description: What follows from GPU faults. Merged with the
                            chart's settings; a profile's are merged with the fleet's.
                          nullable: true
                          properties:
                            effects:
                              additionalProperties:
                                description: TaintEffect is the effect of a device
                                  taint.
                                enum:
                                - None
                                - NoSchedule
                                - NoExecute
                                type: string
                              description: 'The effects of the health taint by its
                                value, such as lost: NoExecute.'
                              nullable: true
                              type: object
                            ignoreXIDs:
                              description: Xid errors after which a GPU is still used.
                              items:
                                format: int32
                                type: integer
                              nullable: true
                              type: array
                              x-kubernetes-list-type: atomic
                          type: object
                        partitions:
                          description: MIG partitions that are created on demand.
                          nullable: true
                          properties:
                            enabled:
                              description: Whether they are offered.
                              type: boolean
                            profiles:
                              description: The MIG profiles that are offered, such
                                as 1g.10gb or 3g.*.
                              items:
                                pattern: ^[-+.*?a-z0-9]+$
                                type: string
                              nullable: true
                              type: array
                              x-kubernetes-list-type: atomic
                            replicas:
                              description: |-
                                Time-slicing of the partitions of some profiles, unless they serve nvidia.com/gpu. The first
                                entry that matches applies.
                              items:
                                description: PartitionReplicas is the time-slicing
                                  of the partitions of one MIG profile.
                                properties:
                                  profile:
                                    description: The MIG profile, such as 1g.10gb
                                      or 1g.*.
                                    pattern: ^[-+.*?a-z0-9]+$
                                    type: string
                                  rename:
                                    description: Whether they ask for nvidia.com/mig-<profile>.shared.
                                    type: boolean
                                  replicas:
                                    description: How many pods that name no amounts
                                      share one partition.
                                    format: int32
                                    minimum: 1
                                    type: integer
                                required:
                                - profile
                                - replicas
                                type: object
                              maxItems: 32
                              nullable: true
                              type: array
                              x-kubernetes-list-type: atomic
                            strategy:
                              description: |-
                                The device plugin's MIG strategy: with mixed, partitions serve nvidia.com/mig-<profile>; with
                                single, nvidia.com/gpu. single needs the chart's deviceClasses.extended.enabled.
                              enum:
                              - mixed
                              - single
                              type: string
                            wholeGPUsFirst:
                              description: |-
                                Whether a node's whole GPUs are published before its partitions, which saves kube-scheduler
                                time. A request that matches both then gets a whole GPU.
                              type: boolean
                          type: object
                        passthrough:
                          description: Whether GPUs are also offered to virtual machines.
                            Experimental.
                          type: boolean
                        products:
                          description: |-
                            Sharing for some GPU products, in place of the chart's sharing.products. The first entry that
                            matches replaces sharing as a whole.
                          items:
                            description: ProductSharing is about shares of some GPU
                              products.
                            properties:
                              enabled:
                                description: Whether they are offered.
                                type: boolean
                              maxShares:
                                description: How many one device has at most; 0 for
                                  as many as its memory allows.
                                format: int32
                                minimum: 0
                                type: integer
                              minMemory:
                                description: The memory of the smallest share, such
                                  as 2Gi.
                                pattern: ^[0-9]+(Mi|Gi)$
                                type: string
                              product:
                                description: A product name or a pattern, such as
                                  NVIDIA L4*.
                                minLength: 1
                                type: string
                              rename:
                                description: |-
                                  Whether pods ask for replicas as nvidia.com/gpu.shared. It needs the chart's
                                  deviceClasses.extended.enabled.
                                type: boolean
                              replicas:
                                description: |-
                                  How many pods that name no amounts, such as those with nvidia.com/gpu: 1, share a GPU; with 0
                                  or 1 each gets a whole GPU.
                                format: int32
                                minimum: 0
                                type: integer
                              reservedMemory:
                                description: The memory of each GPU that no share
                                  gets, such as 512Mi.
                                pattern: ^[0-9]+(Mi|Gi)$
                                type: string
                              strategy:
                                description: |-
                                  How replicas share a GPU: time-slicing, without limits, or mps, with equal parts of its memory
                                  and compute.
                                enum:
                                - time-slicing
                                - mps
                                type: string
                            required:
                            - product
                            type: object
                          maxItems: 32
                          nullable: true
                          type: array
                          x-kubernetes-list-type: atomic
                        sharing:
                          description: Shares of GPUs and of partitions.
                          nullable: true
                          properties:
                            enabled:
                              description: Whether they are offered.
                              type: boolean
                            maxShares:
                              description: How many one device has at most; 0 for
                                as many as its memory allows.
                              format: int32
                              minimum: 0
                              type: integer
                            minMemory:
                              description: The memory of the smallest share, such
                                as 2Gi.
                              pattern: ^[0-9]+(Mi|Gi)$
                              type: string
                            rename:
                              description: |-
                                Whether pods ask for replicas as nvidia.com/gpu.shared. It needs the chart's
                                deviceClasses.extended.enabled.
                              type: boolean
                            replicas:
                              description: |-
                                How many pods that name no amounts, such as those with nvidia.com/gpu: 1, share a GPU; with 0
                                or 1 each gets a whole GPU.
                              format: int32
                              minimum: 0
                              type: integer
                            reservedMemory:
                              description: The memory of each GPU that no share gets,
                                such as 512Mi.
                              pattern: ^[0-9]+(Mi|Gi)$
                              type: string
                            strategy:
                              description: |-
                                How replicas share a GPU: time-slicing, without limits, or mps, with equal parts of its memory
                                and compute.
                              enum:
                              - time-slicing
                              - mps
                              type: string
                          type: object
                      type: object
                    name:
                      description: The suffix of the name of the profile's DaemonSet.
                      maxLength: 63
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                      x-kubernetes-validations:
                      - message: none is the name for nodes without a profile
                        rule: self != 'none'
                    nodeSelector:
                      additionalProperties:
                        type: string
                      description: The labels of its nodes; without any it matches
                        all.
                      nullable: true
                      type: object
                  required:
                  - name
                  type: object
                maxItems: 32
                nullable: true
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              templatesChecksum:
                description: |-
                  Set by the chart: the SHA-256 of the DaemonSets that it gives to the operator. The fleet is
                  not Ready until an operator with these has rolled them out.
                maxLength: 64
                type: string
              tolerations:
                description: |-
                  Replaces the tolerations of the driver's pods. Those for NoExecute taints in general and for
                  the provisioner's taints are kept.
                items:
                  description: |-
                    The pod this Toleration is attached to tolerates any taint that matches
                    the triple <key,value,effect> using the matching operator <operator>.
                  properties:
                    effect:
                      description: |-
                        Effect indicates the taint effect to match. Empty means match all taint effects.
                        When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                      type: string
                    key:
                      description: |-
                        Key is the taint key that the toleration applies to. Empty means match all taint keys.
                        If the key is empty, operator must be Exists; this combination means to match all values and all keys.
                      type: string
                    operator:
                      description: |-
                        Operator represents a key's relationship to the value.
                        Valid operators are Exists, Equal, Lt, and Gt. Defaults to Equal.
                        Exists is equivalent to wildcard for value, so that a pod can
                        tolerate all taints of a particular category.
                        Lt and Gt perform numeric comparisons (requires feature gate TaintTolerationComparisonOperators).
                      type: string
                    tolerationSeconds:
                      description: |-
                        TolerationSeconds represents the period of time the toleration (which must be
                        of effect NoExecute, otherwise this field is ignored) tolerates the taint. By default,
                        it is not set, which means tolerate the taint forever (do not evict). Zero and
                        negative values will be treated as 0 (evict immediately) by the system.
                      format: int64
                      type: integer
                    value:
                      description: |-
                        Value is the taint value the toleration matches to.
                        If the operator is Exists, the value should be empty, otherwise just a regular string.
                      type: string
                  type: object
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              upgrade:
                description: How nodes are moved to driver.version.
                nullable: true
                properties:
                  deadline:
                    description: |-
                      How long each step of a node may take before the fleet is Degraded; 1h by
                      default.
                    pattern: ^([0-9]{1,5}[hms]){1,3}$
                    type: string
                  evict:
                    description: If true, pods that still hold GPUs at the deadline
                      are evicted.
                    type: boolean
                  maxUnavailable:
                    description: How many nodes are being upgraded at most; 1 by default.
                    format: int32
                    minimum: 1
                    type: integer
                  pause:
                    description: If true, no more nodes are started and no pods are
                      evicted.
                    type: boolean
                type: object
            type: object
          status:
            default:
              observedGeneration: -1
            description: A summary of the GPUNodes.
            properties:
              conditions:
                description: |-
                  Ready, Healthy, Progressing, Degraded and Migrating; Stalled while an update has halted; in the
                  migration mode Replace also PreflightPassed.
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
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              nodes:
                description: How many nodes have NVIDIA GPUs, or may have.
                format: int32
                type: integer
              observedGeneration:
                description: The generation that the status is about; -1 until the
                  operator has seen the GPUFleet.
                format: int64
                type: integer
              stages:
                additionalProperties:
                  format: int32
                  type: integer
                description: The number of those nodes in each stage.
                type: object
              worstNodes:
                description: At most 20 nodes that are not ready, the worst first.
                items:
                  description: NodeProblem is why a node is not ready.
                  properties:
                    name:
                      type: string
                    reason:
                      type: string
                    stage:
                      type: string
                  required:
                  - name
                  - reason
                  - stage
                  type: object
                maxItems: 20
                type: array
                x-kubernetes-list-type: atomic
            type: object
        type: object
        x-kubernetes-validations:
        - message: a cluster has one GPUFleet, named default; use profiles for nodes
            that differ
          rule: self.metadata.name == 'default'
    served: true
    storage: true
    subresources:
      status: {}
