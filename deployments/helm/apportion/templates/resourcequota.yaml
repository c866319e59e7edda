{{- $used := list .Values.priorityClassName }}
{{- $operator := dict "enabled" (include "apportion.runsOperator" .) "priorityClassName" .Values.operator.priorityClassName }}
{{- $provisioner := dict "enabled" (include "apportion.runsProvisioner" .) "priorityClassName" (include "apportion.provisionerValues" . | fromYaml).priorityClassName }}
{{- range list .Values.webhook $operator $provisioner .Values.map }}
{{- if .enabled }}{{ $used = append $used .priorityClassName }}{{ end }}
{{- end }}
{{- $classes := list }}
{{- range $used | compact | uniq }}
{{- if hasPrefix "system-" . }}{{ $classes = append $classes . }}{{ end }}
{{- end }}
{{- if and $classes .Values.priorityClassQuota }}
# GKE admits pods of these classes only in a namespace with a quota that is scoped to them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: {{ include "apportion.fullname" . }}-critical-pods
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "apportion.labelsOf" (list . "quota") | nindent 4 }}
spec:
  hard:
    pods: 1G
  scopeSelector:
    matchExpressions:
      - scopeName: PriorityClass
        operator: In
        values: {{ toJson $classes }}
{{- end }}
