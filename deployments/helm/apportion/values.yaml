# The comment of a value is also its description in values.schema.json and in
# README.md; a test compares them.

# The container image, which has all programs.
image:
  # Image name without the tag.
  repository: apportion.dev/apportion
  # Image tag; empty means the chart's appVersion.
  tag: ""
  # When the kubelet pulls the image: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
# Secrets in the release's namespace with which the image is pulled.
imagePullSecrets: []

# Name of the DRA driver, and of the DeviceClass for GPUs. The class for MIG partitions has the same name with "mig" as its first part. With gpu.nvidia.com, manifests written for NVIDIA's own driver work unchanged.
driverName: gpu.apportion.dev
# Extended resource that pods written for the device plugin ask for, served with GPUs of this driver; empty turns it off.
extendedResourceName: nvidia.com/gpu
# The DeviceClasses.
deviceClasses:
  # The class for GPUs.
  gpu:
    # Settings of all claims of the class. A claim may override them, but not an enforcement that is Required, unless enforcementOverride is Allowed: an object with apiVersion, kind (GPUConfig) and fields, as docs/reference/config.md describes them.
    config: {}
  # The class for MIG partitions.
  mig:
    # The same for partitions, of kind MIGConfig.
    config: {}
# GPUs to leave alone: UUIDs, PCI addresses or product names.
excludeDevices: []

# MIG partitions.
partitions:
  # Offer partitions that are made when a claim gets them. Those that an administrator made are always offered.
  enabled: true
  # MIG profiles to offer, such as 1g.10gb or 3g.*; all if empty. Each offered partition costs kube-scheduler time.
  profiles: []
  # Publish partitions even while claims leave no room for them. Set it if cluster-autoscaler adds nodes for pods with partitions; docs/guides/large-clusters.md has what it costs kube-scheduler.
  publishUnavailable: false
# Shares of GPUs and of partitions.
sharing:
  # Offer shares; otherwise each GPU and each partition is for one claim.
  enabled: true
  # How many shares a GPU or partition has at most; 0 for as many as its memory allows.
  maxShares: 0
  # Memory of the smallest share, such as 2Gi; empty for 1Mi.
  minMemory: ""
  # Memory of each GPU that no share gets, such as 512Mi; empty for none.
  reservedMemory: ""
  # Other settings for some products, the first that matches: {product: "NVIDIA L4*", maxShares: 4, minMemory: 4Gi, reservedMemory: 512Mi, disabled: false}. They replace those above: settings that an entry leaves out have their defaults.
  products: []
# Compute for shares: MPS daemons, in a container of their own beside the plugin.
mps:
  # Run the container. Without it, claims that require MPS fail, and others run without MPS. On real hardware it puts the plugin's pods into the host's process namespace.
  enabled: true
  # Let programs of different users use a GPU at the same time; their work is then done as root. Otherwise one user's programs wait until the other user's clients have ended.
  multiUser: true
  # Size of the shared memory of a GPU's programs that use MPS, which is /dev/shm in their containers.
  sharedMemory: 1Gi
  # Resources of the container. The MPS servers of all GPUs run in it.
  resources:
    requests:
      cpu: 10m
      memory: 32Mi
# Xid errors after which a GPU is still used, beside those that are an application's own fault.
ignoreXIDs: []
# Effects of the health taint that differ from the defaults, by its value, such as lost: NoExecute.
healthEffects: {}
# Set the condition AcceleratedHardwareReady of nodes, by which Karpenter and clouds replace nodes. An admission policy keeps each plugin to this condition of its own node.
nodeCondition: false
# The labels of GPU Feature Discovery on nodes, such as nvidia.com/gpu.product; see docs/guides/migration.md.
nodeLabels:
  # Write them, except for those that somebody else has set. An admission policy keeps each plugin to these labels of its own node.
  enabled: true
  # End product names with -SHARED, for selectors that were written for time-slicing.
  sharedSuffix: false
# The fence, which keeps claims from the GPUs of a classic device plugin; see docs/guides/migration.md.
fence:
  # Give claims no GPU while a device plugin is on the node, and none that a pod holds without a claim.
  enabled: true
  # Folder on the nodes in which device plugins register. The kubelet uses this path whatever its root folder is.
  devicePluginsDir: /var/lib/kubelet/device-plugins

# Root folder of the kubelet on the nodes. The plugin keeps its records below it.
kubeletRootDir: /var/lib/kubelet
# Folder on the nodes for CDI specs; the container runtime must read it.
cdiRoot: /var/run/cdi
# Folder on the nodes in which the NVIDIA driver is installed: / for packages of the distribution, /run/nvidia/driver for the driver container of the GPU operator.
nvidiaDriverRoot: /
# Path of libnvidia-ml.so.1 as the plugin sees it: / of the nodes is /driver-root there, and another nvidiaDriverRoot, such as /run/nvidia/driver, is /driver-root/driver; empty means to search there.
nvmlLibrary: ""

# Fake GPUs, for clusters without any. Never on nodes with real ones.
fake:
  # Publish fake GPUs instead of looking for real ones.
  enabled: false
  # Which fake GPUs a node has, as product:count, separated by commas; empty means none. Several kinds of nodes: "node-a=h100-sxm5-80gb:8;*=t4:1". A fake machine that a node already has is kept.
  gpus: h100-sxm5-80gb:8
  # Version of the fake NVIDIA driver.
  driverVersion: 580.95.05

# What the plugin logs.
logging:
  # Format of the log: text or json.
  format: text
  # How much is logged, from 0 (little) to 10 (all).
  verbosity: 2
# Port in the pod of the gRPC health service, which the probes ask; -1 turns it and the probes off.
healthcheckPort: 51515
# Prometheus metrics.
metrics:
  # Serve /metrics and /healthz over HTTP, without authentication.
  enabled: true
  # Port in the pod.
  port: 8080

# Who holds which GPU, partition or share: what the plugin tells the exporter and others on the node.
ownership:
  # Answer on the socket ownership/ownership.sock in the plugin's folder on the node, which only root may use. For it the plugin reads the pods of its node and their claims.
  enabled: true
  # Address in the plugin's pod, such as :8090, at which GET /ownership gives the same as JSON without authentication; empty for nowhere.
  httpAddress: ""
  # Folder on the nodes for files that tell a stock dcgm-exporter the owners; mount it there as DCGM_HPC_JOB_MAPPING_DIR. Empty for none.
  dcgmJobMappingDir: ""

# Account under which the plugin uses the API.
serviceAccount:
  # Create the account; otherwise name must be that of an existing one.
  create: true
  # Name of the account; empty means the name of the DaemonSet.
  name: ""
  # Annotations of the account.
  annotations: {}

# Labels of the nodes on which the plugin and the exporter run; empty means all. A node without a GPU publishes nothing and needs no exception.
nodeSelector: {}
# Affinity of the plugin's pods and the exporter's.
affinity: {}
# Taints that the plugin's pods and the exporter's tolerate.
tolerations:
  - key: nvidia.com/gpu
    operator: Exists
# Priority class of the plugin's pods and the exporter's; empty means none. Some clusters allow the default in kube-system only.
priorityClassName: system-node-critical
# Update strategy of the DaemonSets.
updateStrategy:
  type: RollingUpdate
  rollingUpdate:
    maxUnavailable: 10%
# Start the plugin's new pod on a node before the old one ends, so that no pod with a claim fails to start during an update.
seamlessUpdates: true
# Seconds that a stopping plugin has for calls that are under way; the kubelet waits 45 for one.
terminationGracePeriodSeconds: 60
# Resources of the plugin's container.
resources:
  requests:
    cpu: 50m
    memory: 64Mi
# More annotations of the plugin's pods.
podAnnotations: {}
# More labels of the plugin's pods.
podLabels: {}
# More environment variables of the plugin. Every flag can be set by the variable of its name: --poll-interval by POLL_INTERVAL.
extraEnv: []

# The exporter: metrics of GPUs, partitions and shares, with the pods that hold them.
exporter:
  # Run the exporter, on the nodes on which the plugin runs.
  enabled: true
  # Port in the pod, and of the Service, at which /metrics and /healthz are.
  port: 9400
  # How often the GPUs are read, such as 1s.
  collectInterval: 1s
  # The GPUs' fields that are exported, as lines "NAME, type, help" in the format of DCGM; empty for those in docs/reference/metrics.md.
  fields: ""
  # Labels of pods that the series of their devices get as well: app.kubernetes.io/name as label_app_kubernetes_io_name.
  ownerLabels: []
  # Secret in the release's namespace for TLS and authentication: its web-config.yml is in the format of the Prometheus exporter toolkit, and its other keys are the files that it names. Empty serves plain HTTP to everybody.
  webConfigSecret: ""
  # Resources of the exporter's container.
  resources:
    requests:
      cpu: 20m
      memory: 32Mi
  # More annotations of the exporter's pods.
  podAnnotations: {}
  # More labels of the exporter's pods.
  podLabels: {}
  # More environment variables of the exporter. Every flag can be set by the variable of its name: --retain-ended by RETAIN_ENDED.
  extraEnv: []
  # The ServiceMonitor, by which Prometheus finds the exporter in clusters with the Prometheus operator.
  serviceMonitor:
    # Install it.
    enabled: false
    # More labels of it, by which a Prometheus may select it.
    labels: {}
    # How often the exporter is scraped.
    interval: 15s
    # More fields of its endpoint, such as scheme, tlsConfig and basicAuth for an exporter with webConfigSecret.
    endpoint: {}
  # The PrometheusRule: recording rules for chargeback by namespace and workload, and alerts. The job in Prometheus must be the Service's name, as with the ServiceMonitor.
  prometheusRule:
    # Install it.
    enabled: false
    # More labels of it, by which a Prometheus may select it.
    labels: {}
  # The ConfigMap with dashboards, which Grafana's dashboard sidecar loads.
  dashboard:
    # Install it.
    enabled: false
    # Labels by which the sidecar finds it.
    labels:
      grafana_dashboard: "1"
    # Annotations of it, such as grafana_folder.
    annotations: {}

# The admission webhook: it refuses claims, templates and classes with parameters that the driver would refuse on the node.
webhook:
  # Run the webhook.
  enabled: true
  # How many pods answer. With the failure policy Ignore, all of them may be away.
  replicas: 2
  # What happens to claims and templates with parameters for this driver while the webhook does not answer: Ignore or Fail. Classes are never held up.
  failurePolicy: Ignore
  # Seconds that the API server waits for an answer.
  timeoutSeconds: 5
  # How long the webhook's certificate is valid, such as 2160h; it is renewed when a third of that is left.
  certificateLifetime: 2160h
  # Who keeps the webhook's certificate.
  certManager:
    # Let cert-manager, which must be installed, keep the webhook's certificate. Otherwise the webhook keeps its own.
    enabled: false
    # The cert-manager issuer of the certificate, such as {kind: ClusterIssuer, name: internal}; it must give out the certificate of its authority. The chart makes one if empty.
    issuerRef: {}
  # Resources of the webhook's container.
  resources:
    requests:
      cpu: 10m
      memory: 32Mi
  # Labels of the nodes on which the webhook may run; empty means all.
  nodeSelector: {}
  # Affinity of the webhook's pods.
  affinity: {}
  # Taints that the webhook's pods tolerate.
  tolerations: []
  # Priority class of the webhook's pods; empty means none.
  priorityClassName: ""
  # More annotations of the webhook's pods.
  podAnnotations: {}
  # More labels of the webhook's pods.
  podLabels: {}

# The operator: settings by node, migration from the device plugin and upgrades of the NVIDIA driver; see docs/guides/operator.md.
operator:
  # Run the operator, which then makes the DaemonSets from these values and the GPUFleet.
  enabled: false
  # The spec of the GPUFleet, such as {migration: {mode: Replace}}.
  fleet: {}
  # Resources of the operator's container.
  resources:
    requests:
      cpu: 10m
      memory: 64Mi
  # Labels of the nodes on which the operator may run; empty means all.
  nodeSelector: {}
  # Taints that the operator's pod tolerates.
  tolerations: []

# What is known of nodes that do not exist yet.
newNodes:
  # The instance types that can be had, with their allocatable and offerings, as docs/guides/provisioner.md shows.
  instanceTypes: []
  # Version of the NVIDIA driver in their image, such as 580.95.05; needed for claims that select by it.
  driverVersion: ""
  # CUDA version of that driver, such as "13.0".
  cudaDriverVersion: ""
  # Their A100 and A30 start in MIG mode.
  migMode: false

# The provisioner, which has Karpenter launch nodes for pods with claims; see docs/guides/provisioner.md.
provisioner:
  # Run the provisioner. It needs Karpenter and newNodes.instanceTypes.
  enabled: false
  # How many pods there are; one of them leads.
  replicas: 1
  # Also make nodes for pods that ask for nvidia.com/gpu, which are otherwise Karpenter's.
  extendedResources: false
  # Remove nodes whose pods all fit on others. That evicts pods.
  consolidate: false
  # How old a node must be for that.
  consolidateAfter: "15m"
  # Resources of the provisioner's container.
  resources:
    requests:
      cpu: 50m
      memory: 128Mi
  # Labels of the nodes on which the provisioner may run; empty means all.
  nodeSelector: {}
  # Taints that the provisioner's pods tolerate.
  tolerations: []

# The map, for all users of the cluster; see docs/guides/map.md.
map:
  # Run the map.
  enabled: false
  # How many pods there are; each keeps its own history.
  replicas: 1
  # Names under which an ingress serves it. Requests for others than these and the Service's are refused.
  hosts: []
  # URL of a Prometheus with the exporter's metrics; if empty, up to 100 exporters are asked.
  prometheus: ""
  # Networks from which the two headers below are believed. Others must give a bearer token.
  trustedProxies: []
  # Header in which the proxy names the user, as RBAC knows them.
  userHeader: "X-Forwarded-User"
  # Header in which it names the user's groups.
  groupHeader: "X-Forwarded-Groups"
  # Peers of a NetworkPolicy that keeps all others out; there is none if empty.
  allowFrom: []
  # Resources of the map's container.
  resources:
    requests:
      cpu: 50m
      memory: 128Mi
  # Labels of the nodes on which the map may run; empty means all.
  nodeSelector: {}
  # Taints that the map's pods tolerate.
  tolerations: []

# Replaces the chart's name in labels and object names.
nameOverride: ""
# Replaces the release's and chart's name in object names.
fullnameOverride: ""
