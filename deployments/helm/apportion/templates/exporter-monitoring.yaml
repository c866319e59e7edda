{{- with .Values.exporter }}
{{- if and .enabled .serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "apportion.exporter" $ }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "apportion.exporterLabels" $ | nindent 4 }}
    {{- with .serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "apportion.exporterSelectorLabels" $ | nindent 6 }}
  endpoints:
    {{- $endpoint := include "apportion.exporterEndpoint" $ | fromYaml }}
    {{- range $name, $value := .serviceMonitor.endpoint }}
    {{- $_ := set $endpoint $name $value }}
    {{- end }}
    {{- toYaml (list $endpoint) | nindent 4 }}
{{- end }}
{{- if and .enabled .prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "apportion.exporter" $ }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "apportion.exporterLabels" $ | nindent 4 }}
    {{- with .prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- $job := printf "job=%q" (include "apportion.exporter" $) }}
  {{- $idle := printf "> %v * 3600" .prometheusRule.idleHours }}
  {{- /* A reading is stale 55 seconds after the next one was due. Helm reads a duration only by adding it to a date. */}}
  {{- $day := toDate "2006-01-02" "2020-01-01" }}
  {{- $interval := sub (dateModify $.Values.exporter.collectInterval $day | unixEpoch) (unixEpoch $day) }}
  {{- $stale := printf "sample_age_seconds > %d" (max 60 (add $interval 55)) }}
  {{- $.Files.Get "rules/apportion.yaml" | trim | replace "job=\"apportion-exporter\"" $job | replace "> 2 * 3600" $idle
    | replace "sample_age_seconds > 60" $stale
    | replace `"apportion-webhook"` (include "apportion.webhook" $ | quote) | replace "gpu.apportion.dev" $.Values.driverName | nindent 2 }}
{{- end }}
{{- if and .enabled .dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "apportion.exporter" $ }}-dashboards
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "apportion.exporterLabels" $ | nindent 4 }}
    {{- with .dashboard.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .dashboard.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  {{- range $path, $content := $.Files.Glob "dashboards/*.json" }}
  {{ base $path }}: |
    {{- $.Files.Get $path | trim | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
