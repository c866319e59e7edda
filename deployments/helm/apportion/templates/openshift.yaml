{{- if include "apportion.openshift" . }}
{{- /* The accounts by the security context constraint that they need. All other pods fit restricted-v2. */}}
{{- $grants := dict "privileged" (list (include "apportion.serviceAccount" .) (include "apportion.exporter" .)) }}
{{- if .Values.computeDomains.enabled }}
{{- $_ := set $grants "privileged" (append $grants.privileged (include "apportion.nameOf" (list . "imex"))) }}
{{- end }}
{{- if and .Values.webhook.enabled .Values.webhook.hostNetwork }}
{{- $_ := set $grants "hostnetwork-v2" (list (include "apportion.webhook" .)) }}
{{- end }}
{{- range $constraint, $accounts := $grants }}
{{- $name := printf "%s-scc-%s" (include "apportion.fullname" $) $constraint }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "apportion.labelsOf" (list $ "openshift") | nindent 4 }}
rules:
  - apiGroups: [security.openshift.io]
    resources: [securitycontextconstraints]
    resourceNames: [{{ $constraint }}]
    verbs: [use]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "apportion.labelsOf" (list $ "openshift") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  {{- range $accounts }}
  - {kind: ServiceAccount, name: {{ . }}, namespace: {{ $.Release.Namespace }}}
  {{- end }}
{{- end }}
{{- end }}
