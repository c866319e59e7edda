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
          GPUFleet tells Apportion's operator on which nodes to run Apportion, and with which settings.
          It also controls the migration from NVIDIA's device plugin and upgrades of the NVIDIA driver.
          Settings that you omit come from the Helm chart's values.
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
                    description: The directory under which the NVIDIA driver is installed,
                      such as /run/nvidia/driver.
                    pattern: ^/
                    type: string
                  version:
                    description: |-
                      The desired version of the NVIDIA driver, such as 590.44.01. The operator drains the GPUs of
                      each node that has a different version, and then labels the node apportion.dev/install-driver.
                      The operator does not install the NVIDIA driver itself.
                    pattern: ^[0-9]{1,5}(\.[0-9]{1,5}){1,2}$
                    type: string
                type: object
              exporter:
                description: |-
                  Whether the metrics exporter runs. This field can disable the exporter, but cannot enable it if
                  it is disabled in the chart.
                type: boolean
              health:
                description: |-
                  How Apportion responds to GPU faults. The health settings of the chart, the fleet and the
                  node's profile are merged.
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
                    description: 'Maps a value of the health taint to the taint''s
                      effect, for example lost: NoExecute.'
                    nullable: true
                    type: object
                  ignoreXIDs:
                    description: The Xid errors to ignore. A GPU stays in use after
                      these errors.
                    items:
                      format: int32
                      type: integer
                    nullable: true
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
              image:
                description: The container image of Apportion's DaemonSets, including
                  the tag.
                type: string
              labels:
                description: |-
                  Whether Apportion sets the node labels of GPU Feature Discovery. This field can disable the
                  labels, but cannot enable them if they are disabled in the chart.
                type: boolean
              migration:
                description: How Apportion treats nodes that run NVIDIA's device plugin.
                nullable: true
                properties:
                  deadline:
                    description: |-
                      How long after the start of a node's migration the operator evicts the pods that got their GPUs
                      from the device plugin, such as 24h. Without a deadline, these pods run until they finish.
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
                    description: The maximum number of nodes that are Switching or
                      Draining at the same time. Defaults to 1.
                    format: int32
                    minimum: 1
                    type: integer
                  mode:
                    description: |-
                      With Fence (the default), claims cannot get the GPUs of a node that runs NVIDIA's device
                      plugin. With Replace, the operator removes the device plugin and migrates the nodes to
                      Apportion. With Off, Apportion ignores the device plugin, so a GPU can be given to two pods.
                    enum:
                    - "Off"
                    - Fence
                    - Replace
                    type: string
                  pause:
                    description: If true, the operator does not begin work on any
                      more nodes and does not evict pods.
                    type: boolean
                  preflight:
                    description: The checks that must pass before the operator migrates
                      the first node in Replace mode.
                    nullable: true
                    properties:
                      ignore:
                        description: The names of checks that must not block the migration,
                          as with apportion preflight --ignore.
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
                  The labels of the nodes on which Apportion runs. You do not need to exclude nodes without an
                  NVIDIA GPU, because the fleet does not count them.
                nullable: true
                type: object
              profiles:
                description: Settings for groups of nodes. Each node uses the first
                  profile that matches its labels.
                items:
                  description: Profile holds the settings for a group of nodes that
                    is selected by labels.
                  properties:
                    config:
                      description: How these nodes offer their GPUs.
                      nullable: true
                      properties:
                        exclude:
                          description: |-
                            GPUs that Apportion does not offer, in addition to those that the chart excludes. Specify
                            UUIDs, PCI addresses or product names.
                          items:
                            pattern: ^[^,"]+$
                            type: string
                          nullable: true
                          type: array
                          x-kubernetes-list-type: atomic
                        health:
                          description: |-
                            How Apportion responds to GPU faults. The health settings of the chart, the fleet and the
                            node's profile are merged.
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
                              description: 'Maps a value of the health taint to the
                                taint''s effect, for example lost: NoExecute.'
                              nullable: true
                              type: object
                            ignoreXIDs:
                              description: The Xid errors to ignore. A GPU stays in
                                use after these errors.
                              items:
                                format: int32
                                type: integer
                              nullable: true
                              type: array
                              x-kubernetes-list-type: atomic
                          type: object
                        partitions:
                          description: Settings for Multi-Instance GPU (MIG) partitions
                            that are created on demand.
                          nullable: true
                          properties:
                            enabled:
                              description: Whether nodes offer on-demand partitions.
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
                                Time-slicing settings for partitions, by MIG profile. The first entry that matches applies.
                                These settings do not apply to partitions that are offered as nvidia.com/gpu.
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
                                    description: If true, pods request these replicas
                                      as nvidia.com/mig-<profile>.shared.
                                    type: boolean
                                  replicas:
                                    description: |-
                                      How many pods can share one partition if they do not request a specific amount, such as a
                                      memory size.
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
                                The MIG strategy, as in NVIDIA's device plugin. With mixed, pods request partitions as
                                nvidia.com/mig-<profile>. With single, pods request partitions as nvidia.com/gpu, which
                                requires the chart value deviceClasses.extended.enabled.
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
                            Sharing settings for specific GPU products. This list replaces the chart's sharing.products. A
                            GPU uses the first entry that matches, and then ignores all settings in the sharing field.
                          items:
                            description: ProductSharing holds the sharing settings
                              for specific GPU products.
                            properties:
                              enabled:
                                description: Whether nodes offer shares of GPUs and
                                  of partitions.
                                type: boolean
                              maxShares:
                                description: The maximum number of shares per device.
                                  0 allows as many shares as fit in the device's memory.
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
                                  If true, pods request replicas as nvidia.com/gpu.shared. This requires the chart value
                                  deviceClasses.extended.enabled.
                                type: boolean
                              replicas:
                                description: |-
                                  How many pods can share one GPU if they do not request a specific amount of memory or compute,
                                  such as pods that request nvidia.com/gpu: 1. With 0 or 1, each such pod gets a whole GPU.
                                format: int32
                                minimum: 0
                                type: integer
                              reservedMemory:
                                description: The amount of memory on each GPU that
                                  is never allocated to shares, such as 512Mi.
                                pattern: ^[0-9]+(Mi|Gi)$
                                type: string
                              strategy:
                                description: |-
                                  How replicas share a GPU. With time-slicing, replicas have no limits. With mps (NVIDIA's
                                  Multi-Process Service), each replica gets an equal part of the GPU's memory and compute.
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
                          description: Settings for sharing a GPU or a partition between
                            claims.
                          nullable: true
                          properties:
                            enabled:
                              description: Whether nodes offer shares of GPUs and
                                of partitions.
                              type: boolean
                            maxShares:
                              description: The maximum number of shares per device.
                                0 allows as many shares as fit in the device's memory.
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
                                If true, pods request replicas as nvidia.com/gpu.shared. This requires the chart value
                                deviceClasses.extended.enabled.
                              type: boolean
                            replicas:
                              description: |-
                                How many pods can share one GPU if they do not request a specific amount of memory or compute,
                                such as pods that request nvidia.com/gpu: 1. With 0 or 1, each such pod gets a whole GPU.
                              format: int32
                              minimum: 0
                              type: integer
                            reservedMemory:
                              description: The amount of memory on each GPU that is
                                never allocated to shares, such as 512Mi.
                              pattern: ^[0-9]+(Mi|Gi)$
                              type: string
                            strategy:
                              description: |-
                                How replicas share a GPU. With time-slicing, replicas have no limits. With mps (NVIDIA's
                                Multi-Process Service), each replica gets an equal part of the GPU's memory and compute.
                              enum:
                              - time-slicing
                              - mps
                              type: string
                          type: object
                      type: object
                    name:
                      description: The name of the profile. It is appended to the
                        name of the profile's DaemonSet.
                      maxLength: 63
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                      x-kubernetes-validations:
                      - message: none is the name for nodes without a profile
                        rule: self != 'none'
                    nodeSelector:
                      additionalProperties:
                        type: string
                      description: The labels of the nodes that use this profile.
                        An empty selector matches all nodes.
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
                  The SHA-256 checksum of the DaemonSet templates that the chart gives to the operator. The chart
                  sets this field. The fleet is not Ready until the operator has rolled out these templates.
                maxLength: 64
                type: string
              tolerations:
                description: |-
                  Replaces the chart's tolerations for Apportion's DaemonSets. NoExecute taints and the taints
                  that the provisioner and preemption set are always tolerated.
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
                description: How nodes are upgraded to the NVIDIA driver version in
                  driver.version.
                nullable: true
                properties:
                  deadline:
                    description: How long each step of a node's upgrade may take before
                      the fleet is Degraded. Defaults to 1h.
                    pattern: ^([0-9]{1,5}[hms]){1,3}$
                    type: string
                  evict:
                    description: If true, pods that still hold GPUs at the deadline
                      are evicted.
                    type: boolean
                  maxUnavailable:
                    description: The maximum number of nodes that are upgraded at
                      the same time. Defaults to 1.
                    format: int32
                    minimum: 1
                    type: integer
                  pause:
                    description: If true, the operator does not begin work on any
                      more nodes and does not evict pods.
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
                  The conditions Ready, Healthy, Progressing, Degraded and Migrating. Stalled is present only
                  while an update is halted. PreflightPassed is present only in the migration mode Replace.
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
                description: The number of nodes that have, or may have, NVIDIA GPUs.
                format: int32
                type: integer
              observedGeneration:
                description: |-
                  The generation of the GPUFleet that this status describes. The value is -1 until the operator
                  has seen the GPUFleet.
                format: int64
                type: integer
              stages:
                additionalProperties:
                  format: int32
                  type: integer
                description: The number of GPU nodes in each stage. See status.stage
                  of a GPUNode.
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
