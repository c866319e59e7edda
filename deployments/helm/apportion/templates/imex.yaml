{{- define "apportion.imexPod" -}}
{{- $data := include "apportion.dataFolder" . -}}
serviceAccountName: {{ include "apportion.nameOf" (list . "imex") }}
automountServiceAccountToken: false
enableServiceLinks: false
# To find an nvidia-imex of the host.
hostPID: true
priorityClassName: {{ .Values.priorityClassName | quote }}
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector:
  {{- include "apportion.linuxSelector" .Values.nodeSelector | nindent 2 }}
# Not by the label of cliques, which can vanish for a moment. Without a slot the supervisor idles.
affinity: {{ toJson (.Values.affinity | default dict) }}
tolerations:
  {{- include "apportion.nodeTolerations" . | nindent 2 }}
securityContext: {runAsUser: 0, runAsGroup: 0, seccompProfile: {type: RuntimeDefault}}
containers:
  - name: imex
    image: {{ include "apportion.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    command: [/usr/bin/apportion-imex]
    args:
      - --driver-name={{ .Values.driverName }}
      - --kubelet-plugins-directory-path={{ dir $data }}
      {{- include "apportion.driverRootArgs" . | nindent 6 }}
      {{- with .Values.computeDomains.hostSocket }}
      - {{ print "--host-socket=" . | quote }}
      {{- end }}
      - --logging-format={{ .Values.logging.format }}
    env:
      - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
      {{- include "apportion.daemonEnv" list | nindent 6 }}
    # No limit and no liveness probe: jobs end with this container.
    resources:
      requests: {cpu: 10m, memory: 128Mi}
    securityContext:
      # It mounts files for the daemon, which opens the GPUs' device nodes.
      privileged: true
      readOnlyRootFilesystem: true
    terminationMessagePath: /tmp/termination-log
    terminationMessagePolicy: FallbackToLogsOnError
    volumeMounts:
      - {name: imex, mountPath: {{ $data }}/imex}
      - {name: state, mountPath: /var/run/nvidia-imex}
      - {name: cdi, mountPath: /var/run/cdi, readOnly: true}
      - {name: peers, mountPath: /etc/apportion, readOnly: true}
      {{- include "apportion.releaseMount" . | nindent 6 }}
      {{- include "apportion.driverRootMounts" (list . false) | nindent 6 }}
volumes:
  - {name: imex, hostPath: {path: {{ $data }}/imex, type: DirectoryOrCreate}}
  - {name: state, hostPath: {path: /var/run/nvidia-imex, type: DirectoryOrCreate}}
  - {name: cdi, hostPath: {path: {{ .Values.cdiRoot }}, type: DirectoryOrCreate}}
  - name: peers
    downwardAPI:
      items: [{path: peers, fieldRef: {fieldPath: "metadata.annotations['apportion.dev/imex-peers']"}}]
  {{- include "apportion.releaseVolume" . | nindent 2 }}
  {{- include "apportion.driverRootVolumes" . | nindent 2 }}
{{- end }}

{{- if .Values.computeDomains.enabled }}
{{- $it := list . "imex" }}
{{- $labels := include "apportion.selectorLabelsOf" $it | fromYaml | toJson }}
apiVersion: v1
kind: ServiceAccount
{{ include "apportion.metadataOf" $it }}
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: DaemonSet
{{ include "apportion.metadataOf" $it }}
spec:
  selector:
    matchLabels: {{ $labels }}
  # The operator replaces a pod with another checksum when no claim on its node has a channel.
  updateStrategy: {type: OnDelete}
  template:
    metadata:
      labels: {{ include "apportion.podLabelsOf" $it | fromYaml | toJson }}
      annotations:
        checksum/spec: {{ print (include "apportion.imexPod" .) (.Values.commonLabels | default "") | sha256sum | quote }}
    spec:
      {{- include "apportion.imexPod" . | nindent 6 }}
---
# The daemons do not authenticate their peers.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "apportion.metadataOf" $it }}
spec:
  podSelector:
    matchLabels: {{ $labels }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{ $labels }}
{{- end }}
