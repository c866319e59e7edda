{{- define "apportion.operator" -}}
{{- include "apportion.fullname" . }}-operator
{{- end }}

{{- define "apportion.operatorLabels" -}}
{{ include "apportion.labelsOf" (list . "operator") }}
{{- end }}

{{/* Not empty where the DaemonSets are rendered: for the cluster, or as the operator's templates. */}}
{{- define "apportion.rendersDaemonSets" -}}
{{- if or (hasKey . "ForOperator") (not .Values.operator.enabled) }}true{{ end }}
{{- end }}

{{/* The DaemonSets that the operator creates. The annotations let Helm adopt them when the operator
is turned off, and keep it from deleting them when it leaves a revision that had them. */}}
{{- define "apportion.operatorTemplates" -}}
{{- $context := dict "Values" .Values "Release" .Release "Chart" .Chart "Capabilities" .Capabilities "ForOperator" true }}
{{- $annotations := dict "meta.helm.sh/release-name" .Release.Name "meta.helm.sh/release-namespace" .Release.Namespace "helm.sh/resource-policy" "keep" }}
{{- $templates := dict }}
{{- range $name, $file := dict "plugin" "daemonset.yaml" "exporter" "exporter-daemonset.yaml" }}
{{- with include (print $.Template.BasePath "/" $file) $context | fromYaml }}
{{- $_ := set .metadata "annotations" $annotations }}
{{- $_ := set $templates $name . }}
{{- end }}
{{- end }}
{{- toYaml $templates }}
{{- end }}

{{/* What the operator's pod and that which uninstalls have in common. It ends in the container's
arguments. */}}
{{- define "apportion.operatorPod" -}}
serviceAccountName: {{ include "apportion.operator" . }}
automountServiceAccountToken: true
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.operator.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
tolerations:
  # It has to come back even if the only node for it is one that it has cordoned.
  - {key: node.kubernetes.io/unschedulable, operator: Exists, effect: NoSchedule}
  {{- with .Values.operator.tolerations }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  seccompProfile:
    type: RuntimeDefault
containers:
  - name: operator
    image: {{ include "apportion.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    {{- with .Values.operator.resources }}
    resources:
      {{- toYaml . | nindent 6 }}
    {{- end }}
    securityContext:
      privileged: false
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
    terminationMessagePolicy: FallbackToLogsOnError
    command: [/usr/bin/apportion-operator]
    args:
      - --driver-name={{ .Values.driverName }}
      - --logging-format={{ .Values.logging.format }}
      - -v={{ .Values.logging.verbosity }}
{{- end }}
