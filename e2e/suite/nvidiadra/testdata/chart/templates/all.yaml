apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: stand-in}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, namespace: nvidia, name: default}]
{{- if .Values.resources.gpus.enabled }}
{{- range list "gpu" "mig" }}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: {{ . }}.nvidia.com}
spec:
  {{- if eq . "gpu" }}
  extendedResourceName: nvidia.com/gpu
  {{- end }}
  selectors:
    - cel: {expression: "device.driver == 'gpu.nvidia.com'"}
    - cel: {expression: "device.attributes['gpu.nvidia.com'].type == '{{ . }}'"}
{{- end }}
{{- $paths := list "/var/lib/apportion" "/var/lib/kubelet/plugins" "/var/lib/kubelet/plugins_registry" "/var/run/cdi" }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: dra-driver-nvidia-gpu-kubelet-plugin}
spec:
  selector: {matchLabels: {app: stand-in}}
  updateStrategy: {rollingUpdate: {maxUnavailable: 100%}}
  template:
    metadata: {labels: {app: stand-in}}
    spec:
      nodeSelector: {{ toJson .Values.kubeletPlugin.nodeSelector }}
      containers:
        - name: gpus
          image: apportion.dev/apportion:dev
          command: [/var/lib/apportion/draplugin, $(NODE), /var/lib/apportion/fake/root/dev]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          volumeMounts:
            {{- range $i, $path := $paths }}
            - {name: host-{{ $i }}, mountPath: {{ $path }}}
            {{- end }}
      volumes:
        {{- range $i, $path := $paths }}
        - {name: host-{{ $i }}, hostPath: {path: {{ $path }}, type: DirectoryOrCreate}}
        {{- end }}
{{- end }}
