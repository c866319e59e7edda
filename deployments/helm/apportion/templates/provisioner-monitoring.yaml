{{- if .Values.provisioner.enabled }}
{{- $it := list . "provisioner" }}
apiVersion: v1
kind: Service
{{ include "apportion.metadataOf" $it }}
spec:
  # Only the leader's metrics say anything, so one address for all would not do.
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "apportion.selectorLabelsOf" $it | nindent 4 }}
  ports:
    - {name: metrics, port: 8080, targetPort: metrics}
{{- with .Values.provisioner.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "apportion.clusterMetadataOf" $it }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  namespace: {{ $.Release.Namespace }}
spec:
  selector:
    matchLabels:
      {{- include "apportion.selectorLabelsOf" $it | nindent 6 }}
  endpoints:
    - port: metrics
{{- end }}
{{- end }}
{{- with .Values.provisioner.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "apportion.clusterMetadataOf" $it }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  namespace: {{ $.Release.Namespace }}
spec:
  {{- $job := printf "job=%q" (include "apportion.nameOf" $it) }}
  {{- $.Files.Get "rules/provisioner.yaml" | trim | replace "job=\"apportion-provisioner\"" $job | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
