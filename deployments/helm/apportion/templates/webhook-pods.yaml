{{- if (.Values.packing).enabled }}
{{- if not (and .Values.webhook.enabled .Values.nodeLabels.enabled) }}
{{- fail "packing.enabled needs webhook.enabled and nodeLabels.enabled" }}
{{- end }}
{{- $name := include "apportion.webhook" . }}
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: {{ $name }}
  labels:
    {{- include "apportion.webhookLabels" . | nindent 4 }}
  {{- if .Values.webhook.certManager.enabled }}
  annotations:
    cert-manager.io/inject-ca-from: {{ .Release.Namespace }}/{{ $name }}
  {{- end }}
webhooks:
  - name: packing.{{ .Values.driverName }}
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], scope: Namespaced, operations: [CREATE]}
    matchConditions:
      - name: has-claims
        expression: size(object.spec.?resourceClaims.orValue([])) > 0
    # A preference is not worth a pod.
    failurePolicy: Ignore
    timeoutSeconds: 1
    sideEffects: None
    admissionReviewVersions: [v1]
    clientConfig:
      service: {namespace: {{ .Release.Namespace }}, name: {{ $name }}, path: /pack}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-packing
  labels:
    {{- include "apportion.webhookLabels" . | nindent 4 }}
rules:
  # What a new pod asks for.
  - {apiGroups: [resource.k8s.io], resources: [resourceclaims, resourceclaimtemplates], verbs: [get]}
  {{- if not .Values.webhook.certManager.enabled }}
  # Its certificates. An admission policy keeps it to caBundle.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [{{ $name }}]
    verbs: [get, list, watch, patch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-packing
  labels:
    {{- include "apportion.webhookLabels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-packing}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}
{{- end }}
