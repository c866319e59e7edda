{{- $library := .Values.memoryLibrary }}
{{- if and $library.enabled (not (and .Values.webhook.enabled .Values.ownership.enabled)) }}
{{- fail "memoryLibrary.enabled needs webhook.enabled and ownership.enabled" }}
{{- end }}
{{- if and $library.enabled (or $library.image $library.path) }}
{{- $it := list . "memory-library" }}
{{- $fleet := and .Values.operator.enabled .Values.operator.fleet | default dict }}
apiVersion: v1
kind: ServiceAccount
{{ include "apportion.metadataOf" $it }}
automountServiceAccountToken: false
---
# It is not part of the plugin's pod, so that a failed pull cannot stop the plugin.
apiVersion: apps/v1
kind: DaemonSet
{{ include "apportion.metadataOf" $it }}
spec:
  selector:
    matchLabels:
      {{- include "apportion.selectorLabelsOf" $it | nindent 6 }}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 100%}}
  template:
    metadata:
      labels:
        {{- include "apportion.podLabelsOf" $it | nindent 8 }}
    spec:
      serviceAccountName: {{ include "apportion.nameOf" $it }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector:
        {{- include "apportion.linuxSelector" ($fleet.nodeSelector | default .Values.nodeSelector) | nindent 8 }}
      affinity: {{ toJson .Values.affinity }}
      tolerations: {{ concat ($fleet.tolerations | default list) (include "apportion.nodeTolerations" . | fromYamlArray) | toJson }}
      containers:
        - name: copy
          image: {{ required "memoryLibrary.path needs memoryLibrary.image" $library.image | quote }}
          command:
            - sh
            - -ec
            - cp -f -- "$0" /library/.new; mv -f /library/.new /library/libvgpu.so; exec sleep 2147483647
            - {{ required "memoryLibrary.image needs memoryLibrary.path, the path of libvgpu.so in that image" $library.path | quote }}
          # CUDA images ask NVIDIA's container runtime for all GPUs.
          env: [{name: NVIDIA_VISIBLE_DEVICES, value: void}]
          readinessProbe:
            exec: {command: [sh, -c, test -f /library/libvgpu.so]}
          securityContext:
            # The directory belongs to root, and has the SELinux label of the kubelet's files.
            runAsUser: 0
            seLinuxOptions: {type: spc_t}
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts: [{name: library, mountPath: /library}]
      volumes:
        - name: library
          hostPath: {path: {{ include "apportion.dataFolder" . }}/memory-library, type: DirectoryOrCreate}
{{- end }}
