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
        values: ["system-node-critical","system-cluster-critical"]

---
# Source: apportion/templates/provisioner.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: apportion-provisioner
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
  namespace: apportion-system
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: apportion
      app.kubernetes.io/instance: apportion
      app.kubernetes.io/component: provisioner

---
# Source: apportion/templates/provisioner.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apportion-provisioner
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
  namespace: apportion-system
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
# Source: apportion/templates/provisioner.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apportion-provisioner
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
  namespace: apportion-system
data:
  types.yaml: |
    instanceTypes:
    - name: g6.xlarge

---
# Source: apportion/templates/provisioner.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: apportion-provisioner
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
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
  - {apiGroups: [karpenter.sh], resources: [nodepools], verbs: [list]}
  - {apiGroups: [karpenter.sh], resources: [nodeclaims], verbs: [list, create, patch, delete]}
  - {apiGroups: [karpenter.sh], resources: [nodeclaims/status], verbs: [patch]}
  - {apiGroups: [karpenter.k8s.aws], resources: [ec2nodeclasses], verbs: [list]}
  - {apiGroups: [""], resources: [pods, nodes], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [list, create, patch]}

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
# Source: apportion/templates/provisioner.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: apportion-provisioner
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: apportion-provisioner}
subjects:
  - {kind: ServiceAccount, name: apportion-provisioner, namespace: apportion-system}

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
# Source: apportion/templates/provisioner.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: apportion-provisioner
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
  namespace: apportion-system
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [apportion-provisioner], verbs: [get, update]}
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [apportion-provisioner-pauses], verbs: [get, update]}

---
# Source: apportion/templates/provisioner.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: apportion-provisioner
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
  namespace: apportion-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: apportion-provisioner}
subjects:
  - {kind: ServiceAccount, name: apportion-provisioner, namespace: apportion-system}

---
# Source: apportion/templates/provisioner-monitoring.yaml
apiVersion: v1
kind: Service
metadata:
  name: apportion-provisioner
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
  namespace: apportion-system
spec:
  # Only the leader's metrics say anything, so one address for all would not do.
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
  ports:
    - {name: metrics, port: 8080, targetPort: metrics}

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
            - name: SHARING_MAX_SHARES
              value: "4"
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
# Source: apportion/templates/provisioner.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apportion-provisioner
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
  namespace: apportion-system
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: apportion
      app.kubernetes.io/instance: apportion
      app.kubernetes.io/component: provisioner
  template:
    metadata:
      labels:
        app.kubernetes.io/name: apportion
        app.kubernetes.io/instance: apportion
        app.kubernetes.io/component: provisioner
      annotations:
        checksum/types: 5346477d2f1788642f7a181e49ec7cf9f283c6a8958a59a8100a90eaeb2f34ca
    spec:
      serviceAccountName: apportion-provisioner
      automountServiceAccountToken: true
      enableServiceLinks: false
      priorityClassName: system-cluster-critical
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: apportion
              app.kubernetes.io/instance: apportion
              app.kubernetes.io/component: provisioner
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
      volumes:
        - name: types
          configMap:
            name: apportion-provisioner
      containers:
        - name: provisioner
          image: "apportion.dev/apportion:dev"
          imagePullPolicy: IfNotPresent
          resources: {"requests":{"cpu":"50m","memory":"512Mi"}}
          securityContext:
            privileged: false
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: types, mountPath: /etc/apportion, readOnly: true}
          args:
            - --driver-name=gpu.apportion.dev
            - --driver-version=
            - --cuda-driver-version=
            - --mig-mode=false
            - --instance-types=/etc/apportion/types.yaml
            - --lease-namespace=apportion-system
            - --extended-resources=true
            - --consolidate=false
            - --consolidate-after=15m
            - --logging-format=text
            - -v=2
          command: [/usr/bin/apportion-provisioner]
          env:
            - name: SHARING_MAX_SHARES
              value: "4"
          ports:
            - {name: metrics, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /readyz, port: 8081}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: 8081}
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
# Source: apportion/templates/provisioner-initialize.yaml
# The provisioner marks Karpenter's own nodes as initialized if they wait for a resource that DRA
# serves. This allows it those two marks, and nothing else on such nodes and NodeClaims.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: apportion-provisioner-initialize
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [nodes], operations: [UPDATE]}
      - {apiGroups: [karpenter.sh], apiVersions: ["*"], resources: [nodeclaims/status], operations: [UPDATE]}
  matchConditions:
    - name: is-the-provisioner
      expression: request.userInfo.username == "system:serviceaccount:apportion-system:apportion-provisioner"
    - name: initializes
      expression: request.resource.resource == "nodeclaims" || request.resource.resource == "nodes" && object.metadata.?labels[?"karpenter.sh/initialized"].hasValue() && !oldObject.metadata.?labels[?"karpenter.sh/initialized"].hasValue()
  variables:
    - {name: now, expression: dyn(object)}
    - {name: old, expression: dyn(oldObject)}
  validations:
    - expression: >-
        request.resource.resource != "nodes" ||
        variables.old.metadata.?labels[?"karpenter.sh/registered"].hasValue() && variables.now.spec == variables.old.spec &&
        ["finalizers", "ownerReferences", "annotations"].all(field, variables.now.metadata[?field] == variables.old.metadata[?field]) &&
        size(variables.now.metadata.labels) == size(variables.old.metadata.labels) + 1 &&
        variables.old.metadata.labels.all(key, variables.now.metadata.labels[?key] == variables.old.metadata.labels[?key])
      reason: Forbidden
      message: the provisioner may change only one label, karpenter.sh/initialized, on Karpenter's own nodes
    - expression: >-
        request.resource.resource != "nodeclaims" ||
        variables.old.?status.?conditions.orValue([]).exists(c, c.type == "Initialized" && c.reason == "ResourceNotRegistered") &&
        [variables.now.status, variables.old.status].all(status, status.all(field,
        field == "conditions" || variables.now.status[?field] == variables.old.status[?field])) &&
        variables.now.status.conditions.filter(c, !(c.type in ["Initialized", "Ready"])).map(c, [c.type, c.status]) ==
        variables.old.status.conditions.filter(c, !(c.type in ["Initialized", "Ready"])).map(c, [c.type, c.status])
      reason: Forbidden
      message: the provisioner may change only the conditions Initialized and Ready, of NodeClaims that wait for a resource

---
# Source: apportion/templates/provisioner.yaml
# RBAC lets the provisioner patch all of every pod, its image too, and of every Node. This keeps
# it to its own tolerations, and to taking marks off its own nodes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: apportion-provisioner
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods, nodes], operations: [UPDATE]}
      - {apiGroups: [karpenter.sh], apiVersions: ["*"], resources: [nodeclaims], operations: [UPDATE, DELETE]}
  matchConditions:
    - name: is-the-provisioner
      expression: request.userInfo.username == "system:serviceaccount:apportion-system:apportion-provisioner"
    # The policy apportion-provisioner-initialize decides on those.
    - name: does-not-initialize
      expression: '!(request.resource.resource == "nodes" && object.metadata.?labels[?"karpenter.sh/initialized"].hasValue() && !oldObject.metadata.?labels[?"karpenter.sh/initialized"].hasValue())'
  variables:
    - {name: resource, expression: request.resource.resource}
    - {name: now, expression: dyn(object)}
    - {name: old, expression: dyn(oldObject)}
  validations:
    - expression: variables.resource == "pods" || oldObject.metadata.?labels[?"apportion.dev/nodeclaim"].orValue("") == "true"
      reason: Forbidden
      message: the provisioner may change only its own nodes and NodeClaims
    - expression: >-
        variables.resource == "nodeclaims" ||
        [variables.now.spec, variables.old.spec].all(spec, spec.all(field,
        field in ["tolerations", "taints"] || variables.now.spec[?field] == variables.old.spec[?field])) &&
        ["finalizers", "ownerReferences"].all(field, variables.now.metadata[?field] == variables.old.metadata[?field]) &&
        ["labels", "annotations"].all(field, variables.now.metadata[?field] == variables.old.metadata[?field] ||
        variables.resource == "nodes" && variables.now.metadata[?field].orValue({}).all(key,
        variables.now.metadata[field][?key] == variables.old.metadata[?field][?key]))
      reason: Forbidden
      message: the provisioner may change only tolerations and taints, and take labels and annotations off nodes
    - expression: >-
        variables.resource == "nodeclaims" ||
        ["tolerations", "taints"].all(field,
        variables.now.spec[?field].orValue([]).filter(t, !t.?key.orValue("").startsWith("apportion.dev/")) ==
        variables.old.spec[?field].orValue([]).filter(t, !t.?key.orValue("").startsWith("apportion.dev/")))
      reason: Forbidden
      message: the provisioner may change only tolerations and taints of apportion.dev

---
# Source: apportion/templates/provisioner.yaml
# RBAC cannot limit the names or the content of what is created.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: apportion-provisioner-create
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [configmaps], operations: [CREATE]}
      - {apiGroups: [coordination.k8s.io], apiVersions: [v1], resources: [leases], operations: [CREATE]}
      - {apiGroups: [karpenter.sh], apiVersions: ["*"], resources: [nodeclaims], operations: [CREATE]}
  matchConditions:
    - name: is-the-provisioner
      expression: request.userInfo.username == "system:serviceaccount:apportion-system:apportion-provisioner"
  validations:
    - expression: >-
        request.resource.resource == "nodeclaims" ||
        object.metadata.name == (request.resource.resource == "leases" ? "apportion-provisioner" : "apportion-provisioner-pauses")
      reason: Forbidden
      message: the provisioner may create only its own Lease and ConfigMap
    - expression: >-
        request.resource.resource != "nodeclaims" ||
        object.metadata.?labels[?"apportion.dev/nodeclaim"].orValue("") == "true" &&
        object.metadata.?ownerReferences.orValue([]).exists(owner,
        owner.kind == "NodePool" && owner.name == object.metadata.labels[?"karpenter.sh/nodepool"].orValue(""))
      reason: Forbidden
      message: the provisioner may create only NodeClaims that have its label and belong to a NodePool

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
# Source: apportion/templates/provisioner-initialize.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: apportion-provisioner-initialize
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  policyName: apportion-provisioner-initialize
  validationActions: [Deny]

---
# Source: apportion/templates/provisioner.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: apportion-provisioner
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  policyName: apportion-provisioner
  validationActions: [Deny]

---
# Source: apportion/templates/provisioner.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: apportion-provisioner-create
  labels:
    app.kubernetes.io/name: apportion
    app.kubernetes.io/instance: apportion
    app.kubernetes.io/component: provisioner
    app.kubernetes.io/version: "dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: apportion-0.6.0-dev
spec:
  policyName: apportion-provisioner-create
  validationActions: [Deny]

