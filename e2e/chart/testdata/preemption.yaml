---
# Source: apportion/templates/check.yaml
# The class of the pods of "apportion check". They displace no pod, and cluster-autoscaler adds no
# node for a priority below -10.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: check.gpu.apportion.dev
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: check
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
value: -100
preemptionPolicy: Never
description: The pods of "apportion check", which never preempt others.

---
# Source: apportion/templates/resourcequota.yaml
# GKE admits pods of these classes only in a namespace with a quota that is scoped to them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: apportion-critical-pods
  namespace: apportion-system
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: quota
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  hard:
    pods: 1G
  scopeSelector:
    matchExpressions:
      - scopeName: PriorityClass
        operator: In
        values: ["system-node-critical"]

---
# Source: apportion/templates/operator-rbac.yaml
# docs/reference/operator.md has the reason for each verb; a test compares them.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apportion-operator
  namespace: apportion-system
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
automountServiceAccountToken: false

---
# Source: apportion/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apportion-kubelet-plugin
  namespace: apportion-system
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: kubelet-plugin
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
# The DaemonSet asks for the token itself.
automountServiceAccountToken: false

---
# Source: apportion/templates/operator-preemption.yaml
# What the operator's account needs for preemption; docs/reference/making-room.md has the reasons.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: apportion-preemption
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: preemption
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
rules:
  - {apiGroups: [""], resources: [pods, nodes, namespaces, persistentvolumeclaims, persistentvolumes, resourcequotas], verbs: [list, watch]}
  - {apiGroups: [resource.k8s.io], resources: [resourceclaims, resourceclaimtemplates, resourceslices, deviceclasses, devicetaintrules], verbs: [list, watch]}
  - {apiGroups: [apps], resources: [daemonsets], verbs: [list, watch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes], verbs: [list, watch]}
  - {apiGroups: [scheduling.k8s.io], resources: [priorityclasses], verbs: [list, watch]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list, watch]}
  - {apiGroups: [""], resources: [nodes, pods], verbs: [get]}
  - {apiGroups: [resource.k8s.io], resources: [resourceclaims], verbs: [get]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  # A dry run reserves no node, but releases those that were reserved before it.
  - {apiGroups: [""], resources: [nodes], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [patch]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}

---
# Source: apportion/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: apportion-kubelet-plugin
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: kubelet-plugin
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
rules:
  # Reading a claim before it is prepared, and who has reserved it.
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims]
    verbs: [get]
  # Who uses the claims. The plugin asks for its node's pods alone, but nothing in the
  # cluster keeps it to them: RBAC knows no nodes, and admission sees no reads.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  # The status of prepared devices. From Kubernetes 1.36 on it also takes the
  # permission for the driver's own entries, on claims allocated on its node.
  # An admission policy keeps it to those in every version.
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims/status]
    verbs: [patch]
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims/driver]
    resourceNames: ["gpu.apportion.dev"]
    verbs: ["associated-node:patch"]
  # Publishing devices. The admission policy keeps it to its own node.
  - apiGroups: [resource.k8s.io]
    resources: [resourceslices]
    verbs: [list, watch, create, update, delete]
  # Whether exactly one class serves the extended resource.
  - apiGroups: [resource.k8s.io]
    resources: [deviceclasses]
    verbs: [list, watch]
  # The owner of the slices, and whether an administrator or the GPU operator asks on the Node
  # for the NVIDIA driver. The plugin watches its own Node alone, but RBAC cannot say so: the
  # account is that of all nodes.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
  # The labels that describe GPUs. An admission policy keeps it to those, on its own Node.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [patch]
  # What its node lacks. An admission policy keeps its writes to its own.
  - apiGroups: [fleet.apportion.dev]
    resources: [gpunodes]
    verbs: [get, watch, create, update]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]

---
# Source: apportion/templates/operator-preemption.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: apportion-preemption
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: preemption
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: apportion-preemption}
subjects:
  - {kind: ServiceAccount, name: apportion-operator, namespace: apportion-system}

---
# Source: apportion/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: apportion-kubelet-plugin
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: kubelet-plugin
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: apportion-kubelet-plugin
subjects:
  - kind: ServiceAccount
    name: apportion-kubelet-plugin
    namespace: apportion-system

---
# Source: apportion/templates/operator-rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: apportion-operator
  namespace: apportion-system
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [apportion-operator]
    verbs: [get, update]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]

---
# Source: apportion/templates/operator-rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: apportion-operator
  namespace: apportion-system
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: apportion-operator
subjects:
  - kind: ServiceAccount
    name: apportion-operator
    namespace: apportion-system

---
# Source: apportion/templates/daemonset.yaml
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: apportion-kubelet-plugin
  namespace: apportion-system
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: kubelet-plugin
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: apportion
      app.kubernetes.io/instance: apportion
      app.kubernetes.io/component: kubelet-plugin
  minReadySeconds: 0
  updateStrategy:
    rollingUpdate:
      maxSurge: 10%
      maxUnavailable: 0
    type: RollingUpdate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: apportion
        app.kubernetes.io/instance: apportion
        app.kubernetes.io/component: kubelet-plugin
      annotations:
        kubectl.kubernetes.io/default-container: plugin
    spec:
      serviceAccountName: apportion-kubelet-plugin
      automountServiceAccountToken: true
      enableServiceLinks: false
      # MPS knows its clients by their process ids, and the plugin tries memory limits
      # in the namespaces of the host's first process.
      hostPID: true
      priorityClassName: system-node-critical
      terminationGracePeriodSeconds: 60
      nodeSelector:
        kubernetes.io/os: linux
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: eks.amazonaws.com/compute-type
                operator: NotIn
                values:
                - fargate
              - key: type
                operator: NotIn
                values:
                - virtual-kubelet
      tolerations:
        - operator: Exists
        - key: apportion.dev/slices-pending
          operator: Exists
        - key: apportion.dev/reserved
          operator: Exists
        - key: apportion.dev/dra-only
          operator: Exists
        - key: apportion.dev/preempting
          operator: Exists
        - effect: NoExecute
          operator: Exists
      securityContext:
        # The kubelet's folders and sockets are root's.
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: plugin
          image: "apportion.dev/apportion:dev"
          imagePullPolicy: IfNotPresent
          args:
            - --driver-name=gpu.apportion.dev
            - --kubelet-plugins-directory-path=/var/lib/kubelet/plugins
            - --kubelet-registrar-directory-path=/var/lib/kubelet/plugins_registry
            - --cdi-root=/var/run/cdi
            - --nvidia-driver-root=/
            - --container-driver-root=/driver-root
            - --find-driver-root
            - --extended-resource-name=nvidia.com/gpu
            - --healthcheck-port=51515
            - --metrics-address=:8080
            - --logging-format=text
            - -v=2
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: POD_UID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.uid
            - name: UPDATE_ROLE
              value: take-over
            - name: UPDATE_TRIAL
              value: 60s
            - name: MPS_DEPLOYED
              value: "true"
            - name: GOMAXPROCS
              value: "2"
          ports:
            - name: metrics
              containerPort: 8080
          startupProbe:
            grpc:
              port: 51515
              service: liveness
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            grpc:
              port: 51515
              service: liveness
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 3
          readinessProbe:
            grpc:
              port: 51515
              service: readiness
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests:
              cpu: "0"
              memory: "0"
          securityContext:
            # NVML opens the GPUs' device nodes, also those that appear later.
            privileged: true
            readOnlyRootFilesystem: true
          # The default is below /dev, which may be the host's.
          terminationMessagePath: /tmp/termination-log
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            # Each has the same path as on the host: the kubelet, the container
            # runtime and the CDI specs use these paths too.
            - name: data
              mountPath: /var/lib/kubelet/plugins/gpu.apportion.dev
            - name: registry
              mountPath: /var/lib/kubelet/plugins_registry
            - name: cdi
              mountPath: /var/run/cdi
            - name: driver-root
              mountPath: /driver-root
              readOnly: true
              # A driver that is mounted there later is seen.
              mountPropagation: HostToContainer
            # Not read-only: the container runtime may have to make /dev/mqueue in it.
            - name: dev
              mountPath: /dev
            # Folders, as the kubelet replaces the files and sockets in them.
            - name: device-plugins
              mountPath: /var/lib/kubelet/device-plugins
              readOnly: true
            - name: pod-resources
              mountPath: /var/lib/kubelet/pod-resources
              readOnly: true
        # Apart from the plugin: work on the GPUs ends with its MPS daemon, and a
        # restart of the plugin must not end it.
        - name: mps
          image: "apportion.dev/apportion:dev"
          imagePullPolicy: IfNotPresent
          command: [/usr/bin/apportion-mps]
          args:
            - --driver-name=gpu.apportion.dev
            - --kubelet-plugins-directory-path=/var/lib/kubelet/plugins
            - --container-driver-root=/driver-root
            - --find-driver-root
            - --multi-user=true
            - --http-address=:8082
            - --logging-format=text
            - -v=2
          env:
            - name: GOMAXPROCS
              value: "2"
          ports:
            - name: mps-metrics
              containerPort: 8082
          # A restart ends all work under MPS, so this probe is patient.
          livenessProbe:
            httpGet: {path: /healthz, port: mps-metrics}
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: mps-metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests:
              cpu: "0"
              memory: "0"
          securityContext:
            # It mounts folders for the daemons, which open the GPUs' device nodes.
            privileged: true
            readOnlyRootFilesystem: true
          terminationMessagePath: /tmp/termination-log
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            # The same path as on the host, from where containers get what is in it.
            - name: mps
              mountPath: /var/lib/kubelet/plugins/gpu.apportion.dev/mps
              # The host sees the shared memory that is mounted there.
              mountPropagation: Bidirectional
            - name: release
              mountPath: /var/lib/kubelet/plugins/gpu.apportion.dev/release
              readOnly: true
            - name: driver-root
              mountPath: /driver-root
              readOnly: true
              # A driver that is mounted there later is seen.
              mountPropagation: HostToContainer
            # Not read-only: the container runtime may have to make /dev/mqueue in it.
            - name: dev
              mountPath: /dev
      volumes:
        - name: data
          hostPath:
            path: /var/lib/kubelet/plugins/gpu.apportion.dev
            type: DirectoryOrCreate
        - name: registry
          hostPath:
            path: /var/lib/kubelet/plugins_registry
            type: Directory
        - name: cdi
          hostPath:
            path: /var/run/cdi
            type: DirectoryOrCreate
        - name: mps
          hostPath:
            path: /var/lib/kubelet/plugins/gpu.apportion.dev/mps
            type: DirectoryOrCreate
        - name: release
          hostPath:
            path: /var/lib/kubelet/plugins/gpu.apportion.dev/release
            type: DirectoryOrCreate
        - name: driver-root
          hostPath:
            path: /
            type: DirectoryOrCreate
        - name: dev
          hostPath:
            path: /dev
            type: Directory
        - name: device-plugins
          hostPath:
            path: /var/lib/kubelet/device-plugins
            type: Directory
        - name: pod-resources
          hostPath:
            path: /var/lib/kubelet/pod-resources
            type: Directory

---
# Source: apportion/templates/operator.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apportion-operator
  namespace: apportion-system
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  replicas: 1
  # The old pod is told to stop first. Recreate would wait for ever for one whose node is down.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels:
      app.kubernetes.io/name: apportion
      app.kubernetes.io/instance: apportion
      app.kubernetes.io/component: operator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: apportion
        app.kubernetes.io/instance: apportion
        app.kubernetes.io/component: operator
        apportion.dev/preemption: enabled
    spec:
      serviceAccountName: apportion-operator
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      nodeSelector:
        kubernetes.io/os: linux
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - preference:
              matchExpressions:
              - key: nvidia.com/gpu.present
                operator: NotIn
                values:
                - "true"
            weight: 100
      tolerations:
        - effect: NoSchedule
          key: nvidia.com/gpu
          operator: Exists
        # It has to come back even if the only node for it is one that it has cordoned.
        - {key: node.kubernetes.io/unschedulable, operator: Exists, effect: NoSchedule}
        # Or one that it has reserved, also after preemption was turned off.
        - {key: apportion.dev/preempting, operator: Exists, effect: NoSchedule}
      containers:
        - name: operator
          image: "apportion.dev/apportion:dev"
          imagePullPolicy: IfNotPresent
          resources:
            requests:
              cpu: 50m
              memory: 256Mi
          securityContext:
            privileged: false
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          terminationMessagePolicy: FallbackToLogsOnError
          command: [/usr/bin/apportion-operator]
          args:
            - --driver-name=gpu.apportion.dev
            - --manage-fleet=false
            - --lease-namespace=apportion-system
            - --preemption=true
            - --preemption-dry-run=false
            - --preemption-evictions-per-minute=60
            - --logging-format=text
            - -v=2
          ports:
            - name: metrics
              containerPort: 8080
          readinessProbe:
            httpGet:
              path: /readyz
              port: 8081
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet:
              path: /healthz
              port: 8081
            periodSeconds: 30
            timeoutSeconds: 5

---
# Source: apportion/templates/deviceclasses.yaml
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: extended.gpu.apportion.dev
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: kubelet-plugin
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  selectors:
    - cel:
        expression: "false"

---
# Source: apportion/templates/deviceclasses.yaml
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: gpu.apportion.dev
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: kubelet-plugin
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  extendedResourceName: nvidia.com/gpu
  selectors:
    - cel:
        expression: device.driver == "gpu.apportion.dev" && device.attributes["gpu.apportion.dev"].type == "gpu"

---
# Source: apportion/templates/deviceclasses.yaml
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: mig.apportion.dev
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: kubelet-plugin
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  selectors:
    - cel:
        expression: device.driver == "gpu.apportion.dev" && device.attributes["gpu.apportion.dev"].type == "mig"

---
# Source: apportion/templates/admissionpolicy-claims.yaml
# RBAC lets the plugin patch the status of every claim, and before Kubernetes 1.36 nothing else
# limits that. This keeps it to the entries of its own devices in status.devices.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: apportion-own-devices
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: claim-policy
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    resourceRules:
      - apiGroups: [resource.k8s.io]
        apiVersions: [v1]
        resources: [resourceclaims/status]
        operations: [UPDATE]
  matchConditions:
    - name: is-the-kubelet-plugin
      expression: request.userInfo.username == "system:serviceaccount:apportion-system:apportion-kubelet-plugin"
  variables:
    # A node's pool has the node's name.
    - name: node
      expression: request.userInfo.?extra[?"authentication.kubernetes.io/node-name"][?0].orValue("")
    - name: now
      expression: dyn(object).?status.orValue({})
    - name: old
      expression: dyn(oldObject).?status.orValue({})
  validations:
    - expression: >-
        variables.old.?allocation.?devices.?results.orValue([]).exists(d,
        d.driver == "gpu.apportion.dev" && d.pool == variables.node)
      reason: Forbidden
      messageExpression: '"the GPU driver on node \"" + variables.node + "\" may not change a claim that has none of its devices"'
    - expression: >-
        [variables.now, variables.old].all(status, status.all(field,
        field == "devices" || variables.now[?field] == variables.old[?field]))
      reason: Forbidden
      message: of a claim's status the GPU driver may change only devices
    - expression: >-
        variables.now.?devices.orValue([]).filter(d, d.driver != "gpu.apportion.dev" || d.pool != variables.node) ==
        variables.old.?devices.orValue([]).filter(d, d.driver != "gpu.apportion.dev" || d.pool != variables.node)
      reason: Forbidden
      message: the GPU driver may change the status of its own devices only

---
# Source: apportion/templates/admissionpolicy-node.yaml
# RBAC lets the plugin patch all of every Node, and NodeRestriction does not look at service
# accounts. This keeps it to the GPU labels and the GPU condition of its own Node, and to its
# own GPUNode.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: apportion-own-node
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: node-policy
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [nodes, nodes/status]
        operations: [UPDATE]
      - apiGroups: [fleet.apportion.dev]
        apiVersions: ["*"]
        resources: [gpunodes]
        operations: [CREATE, UPDATE]
  matchConditions:
    - name: is-the-kubelet-plugin
      expression: request.userInfo.username == "system:serviceaccount:apportion-system:apportion-kubelet-plugin"
  variables:
    - name: node
      expression: request.userInfo.?extra[?"authentication.kubernetes.io/node-name"][?0].orValue("")
    - name: isGPUNode
      expression: request.resource.resource == "gpunodes"
    - name: labels
      expression: object.metadata.?labels.orValue({})
    - name: oldLabels
      expression: oldObject.metadata.?labels.orValue({})
    # Not nvidia.com/gpu.deploy.* or nvidia.com/mig.config, which steer NVIDIA's operator.
    - name: gpuLabel
      expression: >-
        r"^(apportion\.dev/gpu-products|packing\.apportion\.dev/(share|partition)-[0-9]+|nvidia\.com/(cuda\.(driver|runtime).+|mig-[0-9].+|mig\.(capable|strategy)|mps\.capable|vgpu\.present|gpu\.(present|product|count|memory|family|machine|mode|clique|replicas|sharing-strategy|multiprocessors|slices\.(gi|ci)|engines\.(copy|decoder|encoder|jpeg|ofa)|compute\.(major|minor))))$"
  validations:
    - expression: object.metadata.name == variables.node
      reason: Forbidden
      messageExpression: '"the GPU driver on node \"" + variables.node + "\" may not change node \"" + object.metadata.name + "\""'
    - expression: >-
        variables.isGPUNode ||
        [variables.labels, variables.oldLabels].all(labels, labels.all(key,
        variables.labels[?key] == variables.oldLabels[?key] || key.matches(variables.gpuLabel)))
      reason: Forbidden
      message: the GPU driver may change only the labels that describe GPUs
    - expression: >-
        variables.isGPUNode ||
        object.?spec == oldObject.?spec &&
        ["annotations", "finalizers", "ownerReferences"].all(field, dyn(object.metadata)[?field] == dyn(oldObject.metadata)[?field])
      reason: Forbidden
      message: the GPU driver may change neither a Node's spec nor its annotations, finalizers or owners
    - expression: >-
        variables.isGPUNode ||
        [dyn(object.status), dyn(oldObject.status)].all(status, status.all(field,
        field == "conditions" || dyn(object.status)[?field] == dyn(oldObject.status)[?field])) &&
        object.status.?conditions.orValue([]).filter(c, c.type != "AcceleratedHardwareReady") ==
        oldObject.status.?conditions.orValue([]).filter(c, c.type != "AcceleratedHardwareReady")
      reason: Forbidden
      message: of a Node's status the GPU driver may change only the condition AcceleratedHardwareReady

---
# Source: apportion/templates/admissionpolicy.yaml
# RBAC cannot say "the slices of your own node": this can. Whoever takes over
# one node's plugin must not be able to change what other nodes publish.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: apportion-kubelet-plugin
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: kubelet-plugin
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    resourceRules:
      - apiGroups: [resource.k8s.io]
        apiVersions: [v1]
        resources: [resourceslices]
        operations: [CREATE, UPDATE, DELETE]
  matchConditions:
    - name: is-the-kubelet-plugin
      expression: request.userInfo.username == "system:serviceaccount:apportion-system:apportion-kubelet-plugin"
  variables:
    # Kubernetes puts the node into the token of a pod that runs on it.
    - name: node
      expression: request.userInfo.?extra[?"authentication.kubernetes.io/node-name"][?0].orValue("")
    - name: slice
      expression: 'request.operation == "DELETE" ? oldObject : object'
    - name: sliceNode
      expression: variables.slice.spec.?nodeName.orValue("")
  validations:
    - expression: variables.node != ""
      reason: Forbidden
      message: the account of the GPU driver may be used only with the token of a pod that runs on a node
    - expression: variables.sliceNode == variables.node
      reason: Forbidden
      messageExpression: '"the GPU driver on node \"" + variables.node + "\" may not change a ResourceSlice of node \"" + variables.sliceNode + "\""'
    - expression: variables.slice.spec.driver == "gpu.apportion.dev"
      reason: Forbidden
      messageExpression: '"the GPU driver gpu.apportion.dev may not change a ResourceSlice of driver " + variables.slice.spec.driver'
    # A device is known by its pool's name. With another node's, a node could have that node's
    # devices counted as allocated.
    - expression: request.operation == "DELETE" || variables.slice.spec.pool.name == variables.sliceNode
      reason: Forbidden
      messageExpression: '"a ResourceSlice of node \"" + variables.sliceNode + "\" may not be in pool \"" + variables.slice.spec.pool.name + "\""'

---
# Source: apportion/templates/operator-preemption.yaml
# RBAC lets the operator patch all of every pod, its image too, and of every Node. This keeps it to
# its own toleration on pods that wait, and to its own taint.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: apportion-preemption
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: preemption
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods, nodes], operations: [UPDATE]}
      - {apiGroups: [coordination.k8s.io], apiVersions: [v1], resources: [leases], operations: [CREATE]}
  matchConditions:
    - name: is-the-operator
      expression: request.userInfo.username == "system:serviceaccount:apportion-system:apportion-operator"
  variables:
    - {name: resource, expression: request.resource.resource}
    - {name: now, expression: dyn(object)}
    - {name: old, expression: dyn(oldObject)}
    - {name: key, expression: '"apportion.dev/preempting"'}
    - name: changedSpec
      expression: >-
        variables.now.spec.filter(field, variables.now.spec[?field] != variables.old.spec[?field]) +
        variables.old.spec.filter(field, !(field in variables.now.spec))
    - name: changedMetadata
      expression: >-
        ["labels", "annotations", "finalizers", "ownerReferences"].filter(field,
        variables.now.metadata[?field] != variables.old.metadata[?field])
  validations:
    - expression: variables.resource != "leases" || object.metadata.name == "apportion-operator"
      reason: Forbidden
      message: the operator may create only its own Lease
    - expression: >-
        variables.resource != "pods" ||
        variables.old.spec.?nodeName.orValue("") == "" && variables.changedMetadata == [] &&
        variables.changedSpec.all(field, field == "tolerations") &&
        variables.now.spec.?tolerations.orValue([]).all(t, t in variables.old.spec.?tolerations.orValue([]) ||
        t.?key.orValue("") == variables.key && t.?operator.orValue("") == "Equal" && t.?effect.orValue("") == "NoSchedule")
      reason: Forbidden
      message: the operator may only add the toleration of a reservation to a pod that has no node
    - expression: >-
        variables.resource != "nodes" ||
        variables.now.spec.?taints.orValue([]).filter(t, t.key != variables.key || t.effect != "NoSchedule") ==
        variables.old.spec.?taints.orValue([]).filter(t, t.key != variables.key || t.effect != "NoSchedule")
      reason: Forbidden
      message: the operator may change no taint but apportion.dev/preempting:NoSchedule
    # With a GPUFleet it also labels, annotates and cordons nodes.
    - expression: >-
        variables.resource != "nodes" ||
        variables.changedSpec.all(field, field == "taints") && variables.changedMetadata.all(field, field == "annotations") &&
        [variables.now, variables.old].all(node, node.metadata.?annotations.orValue({}).all(key,
        key in ["apportion.dev/preemption", "apportion.dev/hold-gpus", "karpenter.sh/do-not-disrupt"] ||
        variables.now.metadata.?annotations[?key] == variables.old.metadata.?annotations[?key]))
      reason: Forbidden
      message: of a Node the operator may change only the taint and the annotations of a reservation

---
# Source: apportion/templates/admissionpolicy-claims.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: apportion-own-devices
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: claim-policy
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  policyName: apportion-own-devices
  validationActions: [Deny]

---
# Source: apportion/templates/admissionpolicy-node.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: apportion-own-node
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: node-policy
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  policyName: apportion-own-node
  validationActions: [Deny]

---
# Source: apportion/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: apportion-kubelet-plugin
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: kubelet-plugin
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  policyName: apportion-kubelet-plugin
  validationActions: [Deny]

---
# Source: apportion/templates/operator-preemption.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: apportion-preemption
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: preemption
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  policyName: apportion-preemption
  validationActions: [Deny]

