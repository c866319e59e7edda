{{- with .Values.metrics }}
{{- if (.podMonitor).enabled }}
{{- if not .enabled }}
{{- fail "metrics.podMonitor.enabled needs metrics.enabled" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "apportion.plugin" $ }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "apportion.labels" $ | nindent 4 }}
    {{- with .podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "apportion.selectorLabels" $ | nindent 6 }}
  podMetricsEndpoints:
    # The namespace, pod and container of an overrun are the workload's, not the plugin's.
    - port: metrics
      honorLabels: true
      {{- if include "apportion.pluginNeedsToken" $ }}
      {{- include "apportion.tokenAuthorization" $ | nindent 6 }}
      {{- end }}
      relabelings:
        - sourceLabels: [__meta_kubernetes_pod_node_name]
          targetLabel: node
{{- end }}
{{- end }}
