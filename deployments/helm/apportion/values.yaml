# The comment of a value is also its description in values.schema.json and in
# README.md; a test compares them.

# The container image, which has all components.
image:
  # Image name without the tag.
  repository: apportion.dev/apportion
  # Image tag; empty means the chart's appVersion.
  tag: ""
  # When the kubelet pulls the image: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
# Secrets in the release's namespace for pulling the image.
imagePullSecrets: []
# Labels of all objects and pods of the chart, also of its hooks and of apportion check.
commonLabels: {}
# Taints that all pods of the chart tolerate, also its hooks, in addition to their own tolerations.
commonTolerations: []

# Name of the DRA driver, and of the DeviceClass for GPUs. The class for MIG partitions has the same name with "mig" as its first part. With gpu.nvidia.com, manifests written for NVIDIA's own driver work, with the exceptions in docs/reference/driver.md.
driverName: gpu.apportion.dev
# Extended resource that pods written for the device plugin request, served with GPUs of this driver; empty turns it off. Needs the feature gate DRAExtendedResource, which is on from Kubernetes 1.36.
extendedResourceName: nvidia.com/gpu
# Names of further profiles of kube-scheduler. Preemption and defrag leave the pods of other schedulers alone. default-scheduler and GKE's profile are always known.
schedulerNames: []
# GPU requests in a container's limits, which the webhook turns into claims; see docs/reference/requests.md.
requests:
  # Also translate HAMi's nvidia.com/gpumem and nvidia.com/gpucores.
  hami: false
  # Namespaces in which plain counts such as nvidia.com/gpu are translated too: none, all, or those labeled apportion.dev/translate-counts=true. Such pods cannot run on nodes of a device plugin.
  counts: none
# The DeviceClasses.
deviceClasses:
  # The class for GPUs.
  gpu:
    # Default settings of all claims of the GPU class: a GPUConfig with apiVersion and kind, as in docs/reference/config.md. A claim may override them, except an enforcement that is Required, unless enforcementOverride is Allowed.
    config: {}
  # The class for MIG partitions.
  mig:
    # Default settings of all claims of the MIG class: a MIGConfig with apiVersion and kind, as in docs/reference/config.md.
    config: {}
  # The classes for the extended resource.
  extended:
    # Serve the extended resource from the class extended.<driverName>, and its name with .shared from extended-shared.<driverName>, with the default settings of both other classes. sharing.rename and the strategy single need it. Quotas on the GPU class then miss these pods; see docs/guides/replicas.md.
    enabled: false
  # The class for shares, for quotas on memory in Kueue.
  share:
    # Create the class share.<driverName>, of GPUs that are shared by memory, without an extended resource. ResourceQuotas on the GPU class do not count its claims; see docs/guides/schedulers.md.
    enabled: false
# GPUs that are not published: UUIDs, PCI addresses or product names.
excludeDevices: []

# MIG partitions.
partitions:
  # Offer MIG partitions that are created when a claim gets them. Partitions that an administrator created are always offered.
  enabled: true
  # MIG profiles to offer, such as 1g.10gb or 3g.*; all if empty. Each offered partition costs kube-scheduler time.
  profiles: []
  # The device plugin's MIG strategy. With single, nvidia.com/gpu is served by the partitions that an administrator created, and by on-demand ones if partitions.profiles is exactly one profile. With mixed it is served by whole GPUs only.
  strategy: mixed
  # Time-slicing of partitions that do not serve nvidia.com/gpu; the first match applies: {profile: 1g.10gb, replicas: 2, rename: false}.
  replicas: []
  # Publish partitions even while claims leave no room for them. Set it if Kueue queues jobs with partitions or cluster-autoscaler adds nodes for them; docs/guides/large-clusters.md has what it costs kube-scheduler.
  publishUnavailable: false
  # Publish a node's whole GPUs before its partitions, which saves kube-scheduler time. A request that matches both then gets a whole GPU; see docs/guides/large-clusters.md.
  wholeGPUsFirst: false
  # Deprecated, and has no effect: nodes offer partitions on all free GPUs.
  freeGPUs: 0
# GPUs for virtual machines, through VFIO; see docs/guides/virtual-machines.md. Experimental.
passthrough:
  # Also offer each GPU to virtual machines. A GPUFleet's profiles can turn that off for some nodes.
  enabled: false
# NVLink between nodes, with NVIDIA's ComputeDomains; see docs/guides/nvlink.md. Experimental.
computeDomains:
  # Give each ComputeDomain an IMEX channel of its own, and run nvidia-imex where the host does not.
  enabled: false
  # Namespaces whose ComputeDomains may have allocationMode All, which reaches the GPU memory of every other job.
  allChannelsNamespaces: []
  # How many nodes NVLink connects at most. Change it only while no pod has a channel.
  nodesPerClique: 18
  # IMEX_CMD_UNIX_DOMAIN_PATH of an nvidia-imex that the host runs, below nvidiaDriverRoot if that is a path.
  hostSocket: /etc/nvidia-imex/imex_ctrl.sock
# Keeping GPUs free, by placing shares and partitions beside others; see docs/guides/packing.md.
packing:
  # Label nodes with what their GPUs have left, and give new pods a preference for the tightest remainder.
  enabled: false
# Shares of GPUs and of partitions.
sharing:
  # Offer shares; otherwise each GPU and each partition is for one claim.
  enabled: true
  # Maximum number of shares of a GPU or partition; 0 for as many as its memory allows.
  maxShares: 0
  # Memory of the smallest share, such as 2Gi; empty for 1Mi.
  minMemory: ""
  # Memory of each GPU that no share gets, such as 512Mi; empty for none.
  reservedMemory: ""
  # How many pods that name no amounts, such as those with nvidia.com/gpu: 1, share a GPU, as with the device plugin; 0 gives each a whole GPU. See docs/guides/replicas.md.
  replicas: 0
  # How replicas share a GPU: time-slicing, without limits, or mps, with equal parts of its memory and compute.
  strategy: time-slicing
  # Pods request replicas as nvidia.com/gpu.shared, as with the device plugin's renameByDefault.
  rename: false
  # Sharing settings by product; the first match applies: {product: "NVIDIA L4*", maxShares: 4, minMemory: 4Gi, reservedMemory: 512Mi, disabled: false, replicas: 4, strategy: mps, rename: false}. An entry replaces the other sharing values: settings that it leaves out have their defaults.
  products: []
# Compute for shares: MPS daemons, in a container of their own beside the plugin.
mps:
  # Run the mps container beside the plugin. Without it, claims that require MPS fail, and others run without MPS.
  enabled: true
  # Put each share whose memory NVML cannot limit under MPS, which limits it; docs/guides/memory.md has the price. Whole GPUs are left alone.
  limitShares: false
  # Let processes of different users use a GPU through MPS at the same time; their work is then done as root. It needs NVIDIA driver 555 or newer. Otherwise one user's processes wait until the other user's have ended.
  multiUser: true
  # Size of the shared memory of a GPU's MPS clients, which is /dev/shm in their containers; empty for half of the node's memory.
  sharedMemory: ""
  # Port of the mps container's /metrics and probes. 0 is the first port from 8082 that the plugin does not use.
  port: 0
  # Resources of the mps container. The MPS servers of all GPUs run in it. As with the plugin's resources, requests above 0 can make an update preempt pods.
  resources:
    requests:
      cpu: "0"
      memory: "0"
  # Additional environment variables of the mps container, such as GOMAXPROCS, which is otherwise 2.
  extraEnv: []
# A memory limit for shares through HAMi-core, which you supply; see docs/guides/memory-library.md. Experimental.
memoryLibrary:
  # Preload the library into new containers that request one share in their limits, unless NVML or MPS limits that share.
  enabled: false
  # Image from which a DaemonSet copies the library to the nodes. It needs sh, cp, mv and sleep. If empty, copy the file yourself.
  image: ""
  # Path of libvgpu.so in that image.
  path: ""
# Xid errors after which a GPU is still used, in addition to those that are an application's own fault.
ignoreXIDs: []
# Effects of the health taint that differ from the defaults, by health state, such as lost: NoExecute.
healthEffects: {}
# Set the condition AcceleratedHardwareReady of nodes, by which Karpenter and clouds replace nodes. An admission policy keeps each plugin to this condition of its own node.
nodeCondition: false
# The labels of GPU Feature Discovery on nodes, such as nvidia.com/gpu.product; see docs/guides/migration.md.
nodeLabels:
  # Write GPU labels such as nvidia.com/gpu.product on nodes, except those that another manager has set. An admission policy keeps each plugin to these labels of its own node.
  enabled: true
  # Append -SHARED to the product label also where there are no replicas, for selectors that were written for time-slicing.
  sharedSuffix: false
# The fence, which keeps claims from the GPUs of a classic device plugin; see docs/guides/migration.md.
fence:
  # Offer no GPU to claims while a device plugin is on the node, and none that a pod holds without a claim.
  enabled: true
  # Directory on the nodes in which device plugins register. The kubelet uses this path whatever its root directory is.
  devicePluginsDir: /var/lib/kubelet/device-plugins
  # Part of the name of the device plugin's pods, if it is neither nvidia-device-plugin nor nvidia-gpu-device-plugin.
  devicePluginPod: ""

# Root directory of the kubelet on the nodes. The plugin keeps its records below it.
kubeletRootDir: /var/lib/kubelet
# Directory on the nodes for CDI specs; the container runtime must read it.
cdiRoot: /var/run/cdi
# Directory on the nodes in which the NVIDIA driver is installed, such as /run/nvidia/driver. With auto, each node searches the places of the GPU Operator, of GKE and of distributions; see docs/install.md.
nvidiaDriverRoot: auto
# Path of libnvidia-ml.so.1 as the plugin sees it; empty means to search the driver root. With nvidiaDriverRoot auto or /, the node's / is at /driver-root; another root, such as /run/nvidia/driver, is at /driver-root/driver.
nvmlLibrary: ""

# Fake GPUs, for clusters without any. Never on nodes with real ones.
fake:
  # Publish fake GPUs instead of looking for real ones. Never set it on nodes with real GPUs.
  enabled: false
  # Which fake GPUs a node has, as product:count, separated by commas; empty means none. Several kinds of nodes: "node-a=h100-sxm5-80gb:8;*=t4:1". A fake machine that a node already has is kept.
  gpus: h100-sxm5-80gb:8
  # Version of the fake NVIDIA driver.
  driverVersion: 580.95.05
  # Platform whose directories the fake NVIDIA driver is installed in: host, gpu-operator, gke, bottlerocket, talos or ld-cache. A fake machine that a node already has is kept.
  layout: host

# What the plugin logs.
logging:
  # Format of the log: text or json.
  format: text
  # Log verbosity, from 0 (least) to 10 (most).
  verbosity: 2
# Port of the plugin's gRPC health service; -1 turns off the service and the plugin's probes, so that a bad update is noticed only if the plugin exits.
healthcheckPort: 51515
# Prometheus metrics.
metrics:
  # Serve the plugin's /metrics and /healthz over HTTP, without authentication.
  enabled: true
  # Port of the plugin's /metrics and /healthz.
  port: 8080
  # The PodMonitor, by which Prometheus finds the plugin in clusters with the Prometheus operator.
  podMonitor:
    # Create a PodMonitor for the plugin, whose metrics the alerts about the memory of shares need. Needs the Prometheus operator.
    enabled: false
    # Additional labels of the PodMonitor, by which a Prometheus may select it.
    labels: {}

# Who holds which GPU, partition or share: what the plugin tells the exporter and others on the node.
ownership:
  # Serve who holds which device on the socket ownership/ownership.sock in the plugin's directory, for root only. The plugin then reads the pods of its node and their claims. The exporter and the watchdog of shares need it.
  enabled: true
  # Address in the plugin's pod, such as :8090, at which GET /ownership serves who holds which device as JSON, without authentication; empty turns it off.
  httpAddress: ""
  # Directory on the nodes for files that tell a stock dcgm-exporter the owners; mount it there as DCGM_HPC_JOB_MAPPING_DIR. Empty turns it off.
  dcgmJobMappingDir: ""

# The plugin's service account.
serviceAccount:
  # Create the plugin's service account; otherwise serviceAccount.name must name an existing one.
  create: true
  # Name of the plugin's service account; empty means the name of the DaemonSet.
  name: ""
  # Annotations of the plugin's service account.
  annotations: {}

# Labels of the nodes on which the plugin and the exporter run; empty means all Linux nodes. A node without a GPU publishes nothing and needs no exception.
nodeSelector: {}
# Affinity of the plugin's and the exporter's pods. The default excludes Fargate and virtual nodes, which cannot run them.
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions:
            - {key: eks.amazonaws.com/compute-type, operator: NotIn, values: [fargate]}
            - {key: type, operator: NotIn, values: [virtual-kubelet]}
# Taints that the plugin's and the exporter's pods tolerate; by default all. NoExecute taints and those of the provisioner and of preemption are always tolerated, because pods with claims cannot end without the plugin.
tolerations:
  - operator: Exists
# Priority class of the plugin's and the exporter's pods; empty means none.
priorityClassName: system-node-critical
# Create a ResourceQuota for the system-* priority classes that the chart's pods use. GKE admits such pods only in namespaces that have one. It limits nothing in practice.
priorityClassQuota: true
# Render for OpenShift even if Helm does not see its API, as with helm template. The chart then grants the security context constraints that its pods need and sets no fixed user.
openshift: false
# Update strategy of the DaemonSets; the exporter has its own maxUnavailable.
updateStrategy:
  type: RollingUpdate
  rollingUpdate:
    maxUnavailable: 10%
# Start the plugin's new pod on a node before the old one ends, so that no pod with a claim fails to start during an update. The old plugin stands by for minReadySeconds, and serves again if the new one crashes. See docs/upgrade.md.
seamlessUpdates: true
# Seconds for which a new plugin or exporter must work before an update continues. With seamlessUpdates, the new plugin serves during this trial, but its pod is not Ready yet.
minReadySeconds: 60
# Seconds that a stopping plugin has to finish calls in progress; the kubelet waits 45 for one.
terminationGracePeriodSeconds: 60
# Resources of the plugin's container. An update runs a second plugin pod on each node, so requests above 0 can preempt pods on a full node. The zeros are explicit, because missing requests would default to your limits.
resources:
  requests:
    cpu: "0"
    memory: "0"
# Additional annotations of the plugin's pods.
podAnnotations: {}
# Additional labels of the plugin's pods.
podLabels: {}
# Additional environment variables of the plugin. Every flag can be set by the variable of its name: --poll-interval by POLL_INTERVAL.
extraEnv: []

# The exporter: metrics of GPUs, partitions and shares, with the pods that hold them.
exporter:
  # Run the exporter, on the nodes on which the plugin runs.
  enabled: true
  # How many exporters a rolling update replaces at once. Nodes that are down count against it, and can stop the update.
  maxUnavailable: 100%
  # Port of the exporter's /metrics and probes, in its pods and its Service.
  port: 9400
  # How often the exporter reads the GPUs, such as 1s.
  collectInterval: 1s
  # The GPUs' fields that are exported, as lines "NAME, type, help" in the format of DCGM; empty for those in docs/reference/metrics.md.
  fields: ""
  # Pod labels that are added to the series of their devices: app.kubernetes.io/name as label_app_kubernetes_io_name.
  ownerLabels: []
  # Secret in the release's namespace for TLS and authentication: its web-config.yml is in the format of the Prometheus exporter toolkit, and its other keys are the files that it names. Empty serves plain HTTP to everybody.
  webConfigSecret: ""
  # Resources of the exporter's container.
  resources:
    requests:
      cpu: 20m
      memory: 32Mi
  # Additional annotations of the exporter's pods.
  podAnnotations: {}
  # Additional labels of the exporter's pods.
  podLabels: {}
  # Additional environment variables of the exporter. Every flag can be set by the variable of its name: --retain-ended by RETAIN_ENDED.
  extraEnv: []
  # The ServiceMonitor, by which Prometheus finds the exporter in clusters with the Prometheus operator.
  serviceMonitor:
    # Create a ServiceMonitor for the exporter. Needs the Prometheus operator.
    enabled: false
    # Additional labels of the ServiceMonitor, by which a Prometheus may select it.
    labels: {}
    # How often the exporter is scraped.
    interval: 15s
    # Give DCGM's metrics the labels that dcgm-exporter's chart yields too: exported_namespace, exported_pod, exported_container and hostname.
    dcgmLabels: false
    # Additional fields of the ServiceMonitor's endpoint, such as scheme, tlsConfig and basicAuth for an exporter with webConfigSecret.
    endpoint: {}
  # The PrometheusRule: recording rules for chargeback by namespace and workload, and alerts. The job in Prometheus must be the Service's name, as with the ServiceMonitor.
  prometheusRule:
    # Create a PrometheusRule with alerts and chargeback rules. The job in Prometheus must be the name of the exporter's Service, as it is with the ServiceMonitor.
    enabled: false
    # Additional labels of the PrometheusRule, by which a Prometheus may select it.
    labels: {}
    # Hours for which a claim may hold a GPU without using it before ApportionGPUIdle fires.
    idleHours: 2
  # The ConfigMap with dashboards, which Grafana's dashboard sidecar loads.
  dashboard:
    # Create a ConfigMap with dashboards for Grafana's dashboard sidecar.
    enabled: false
    # Labels by which Grafana's sidecar finds the dashboards' ConfigMap.
    labels:
      grafana_dashboard: "1"
    # Annotations of the dashboards' ConfigMap, such as grafana_folder.
    annotations: {}

# The admission webhook: it refuses claims, templates and classes with parameters that the driver would refuse on the node.
webhook:
  # Run the admission webhook, which turns GPU requests in limits into claims, and refuses claims, templates and classes with invalid parameters.
  enabled: true
  # Number of webhook pods. While all are down, no pod with a request to translate is created.
  replicas: 2
  # Port on which the API server calls the webhook's pods. The default firewall of a private GKE cluster allows 10250.
  port: 8443
  # Port of the webhook's /metrics, /healthz and /readyz.
  metricsPort: 8080
  # Run the webhook in the host's network, for clusters whose API server cannot reach pods. Both ports must be free on the nodes, and each replica needs its own node.
  hostNetwork: false
  # What happens to claims and templates with parameters for this driver while the webhook is unreachable: Ignore or Fail. Classes are never blocked.
  failurePolicy: Ignore
  # Seconds that the API server waits for the webhook.
  timeoutSeconds: 5
  # How long the webhook's certificate is valid, such as 2160h; it is renewed when a third of that is left.
  certificateLifetime: 2160h
  # Who manages the webhook's certificate.
  certManager:
    # Let cert-manager, which must be installed, manage the webhook's certificate. Otherwise the webhook manages its own.
    enabled: false
    # The cert-manager issuer of the webhook's certificate, such as {kind: ClusterIssuer, name: internal}; it must provide its CA certificate. If empty, the chart creates an issuer.
    issuerRef: {}
  # Resources of the webhook's container.
  resources:
    requests:
      cpu: 10m
      memory: 32Mi
  # Labels of the nodes on which the webhook may run; empty means all Linux nodes.
  nodeSelector: {}
  # Affinity of the webhook's pods; if empty, they prefer nodes without GPUs.
  affinity: {}
  # Taints that the webhook's pods tolerate, in addition to nvidia.com/gpu.
  tolerations: []
  # Priority class of the webhook's pods. If empty, the chart creates a high class that never preempts other pods.
  priorityClassName: ""
  # Additional annotations of the webhook's pods.
  podAnnotations: {}
  # Additional labels of the webhook's pods.
  podLabels: {}

# The operator: settings by node, migration from the device plugin and upgrades of the NVIDIA driver; see docs/guides/operator.md.
operator:
  # Run the operator, which then creates the DaemonSets from these values and the GPUFleet.
  enabled: false
  # The spec of the GPUFleet, such as {migration: {mode: Replace}}.
  fleet: {}
  # Resources of the operator's container.
  resources:
    requests:
      cpu: 10m
      memory: 64Mi
  # Labels of the nodes on which the operator may run; empty means all Linux nodes.
  nodeSelector: {}
  # Additional annotations of the operator's pods.
  podAnnotations: {}
  # Additional labels of the operator's pods.
  podLabels: {}
  # Affinity of the operator's pods; if empty, they prefer nodes without GPUs.
  affinity: {}
  # Taints that the operator's pod tolerates, in addition to nvidia.com/gpu.
  tolerations: []
  # Priority class of the operator's pod; empty means none.
  priorityClassName: ""

# Preemption: a pod that waits for a GPU evicts pods of a lower priority; see docs/guides/making-room.md.
preemption:
  # Let the operator evict pods to make room for those of a higher priority. Without operator.enabled, the operator's pod runs for this alone, and Helm keeps the DaemonSets.
  enabled: false
  # Only say in Events and metrics which pods would be evicted.
  dryRun: false
  # How many pods preemption may evict in a minute, in the whole cluster.
  evictionsPerMinute: 60
  # Resources of the operator's container with preemption, over those of operator.resources. A search reads the whole cluster, as the map's what-if does; allow 700Mi for every 1,000 nodes.
  resources:
    requests:
      cpu: 50m
      memory: 256Mi

# The Jobs that Helm runs before an upgrade, a rollback and an uninstall; see docs/upgrade.md.
hooks:
  # Run the hook Jobs. They upgrade the CRDs, and refuse a change that would remove the plugin from under pods with claims.
  enabled: true
  # Seconds after which a hook Job fails, such as one whose image cannot be pulled. Keep it below Helm's --timeout.
  timeoutSeconds: 180
  # Labels of the nodes on which the hook Jobs may run; empty means all Linux nodes.
  nodeSelector: {}
  # Taints that the hook Jobs tolerate, in addition to nvidia.com/gpu, that of preemption and those of the webhook and the operator.
  tolerations: []

# What is known of nodes that do not exist yet.
newNodes:
  # Instance types that can be launched, with optional prices and offerings, as in docs/guides/provisioner.md; if empty, all of the catalog.
  instanceTypes: []
  # Version of the NVIDIA driver on new nodes, such as 580.95.05; needed for claims that select by it.
  driverVersion: ""
  # CUDA version of the NVIDIA driver on new nodes, such as "13.0".
  cudaDriverVersion: ""
  # Host devices that new nodes have (GDRCopy, GDS, MOFED, IMEX); needed for claims that select by them.
  hostDevices: []
  # The A100 and A30 GPUs of new nodes start in MIG mode.
  migMode: false

# The provisioner, which has Karpenter launch nodes for pods with claims; see docs/guides/provisioner.md.
provisioner:
  # Run the provisioner. It needs Karpenter.
  enabled: false
  # Number of provisioner pods; one is the leader.
  replicas: 2
  # Let the provisioner also launch nodes for pods that request nvidia.com/gpu, where a DeviceClass serves that name; if false, Karpenter does.
  extendedResources: true
  # Let the provisioner remove nodes whose pods all fit on others. This evicts pods.
  consolidate: false
  # Minimum age of a node that the provisioner consolidates.
  consolidateAfter: "15m"
  # Resources of the provisioner's container.
  resources:
    requests:
      cpu: 50m
      memory: 512Mi
  # Labels of the nodes on which the provisioner may run; empty means all Linux nodes.
  nodeSelector: {}
  # Additional annotations of the provisioner's pods.
  podAnnotations: {}
  # Additional labels of the provisioner's pods.
  podLabels: {}
  # Affinity of the provisioner's pods; if empty, they prefer nodes without GPUs.
  affinity: {}
  # Taints that the provisioner's pods tolerate, in addition to nvidia.com/gpu.
  tolerations: []
  # Priority class of the provisioner's pods; empty means none.
  priorityClassName: system-cluster-critical
  # Give pods with claims the toleration for the provisioner's nodes when they are created, so that they get free GPUs while it is down. Needs Kubernetes 1.36, and is ignored before.
  tolerationPolicy: true
  # The ServiceMonitor, by which Prometheus finds the provisioner in clusters with the Prometheus operator.
  serviceMonitor:
    # Create a ServiceMonitor for the provisioner. Needs the Prometheus operator.
    enabled: false
    # Additional labels of the ServiceMonitor, by which a Prometheus may select it.
    labels: {}
  # The PrometheusRule with the provisioner's alerts.
  prometheusRule:
    # Create a PrometheusRule with alerts for machines that are launched in vain, and for a provisioner that is down or stuck.
    enabled: false
    # Additional labels of the PrometheusRule, by which a Prometheus may select it.
    labels: {}

# The map, for all users of the cluster; see docs/guides/map.md.
map:
  # Run the map, a web page of the cluster's GPUs.
  enabled: false
  # Number of map pods; each keeps its own history.
  replicas: 1
  # Host names under which an ingress serves the map. Requests for names other than these and the Service's are refused.
  hosts: []
  # URL of a Prometheus with the exporter's metrics; if empty, the map scrapes up to 100 exporters.
  prometheus: ""
  # Networks from which the map trusts map.userHeader and map.groupHeader. Other clients must send a bearer token.
  trustedProxies: []
  # Header in which a trusted proxy names the user, as RBAC knows them.
  userHeader: "X-Forwarded-User"
  # Header in which a trusted proxy names the user's groups.
  groupHeader: "X-Forwarded-Groups"
  # Peers that may reach the map, enforced by a NetworkPolicy; if empty, there is no policy. Its metrics on port 8081 stay open to all.
  allowFrom: []
  # Resources of the map's container. A what-if that would exceed the memory limit is refused; allow 600Mi for every 1,000 nodes.
  resources:
    requests:
      cpu: 50m
      memory: 192Mi
    limits:
      memory: 2Gi
  # Priority class of the map's pods.
  priorityClassName: ""
  # Labels of the nodes on which the map may run; empty means all Linux nodes.
  nodeSelector: {}
  # Additional annotations of the map's pods.
  podAnnotations: {}
  # Additional labels of the map's pods.
  podLabels: {}
  # Affinity of the map's pods; if empty, they prefer nodes without GPUs.
  affinity: {}
  # Taints that the map's pods tolerate, in addition to nvidia.com/gpu.
  tolerations: []

# Replaces the chart's name in labels and object names.
nameOverride: ""
# Replaces the release's and chart's name in object names.
fullnameOverride: ""
