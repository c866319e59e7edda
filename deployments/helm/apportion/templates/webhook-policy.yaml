{{- if and .Values.webhook.enabled (not .Values.webhook.certManager.enabled) }}
{{- $name := include "apportion.webhook" . }}
# RBAC lets the webhook patch all of its configuration. With other rules or a URL it would be sent
# every Secret that is written, or could block all writes. This keeps it to caBundle.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "apportion.webhookLabels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    resourceRules:
      - apiGroups: [admissionregistration.k8s.io]
        apiVersions: [v1]
        resources: [validatingwebhookconfigurations, mutatingwebhookconfigurations]
        operations: [UPDATE]
  matchConditions:
    - name: is-the-webhook
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:{{ $name }}"
  variables:
    - name: now
      expression: dyn(object).?webhooks.orValue([])
    - name: old
      expression: dyn(oldObject).?webhooks.orValue([])
  validations:
    - expression: >-
        ["labels", "annotations", "finalizers", "ownerReferences"].all(field,
        dyn(object.metadata)[?field] == dyn(oldObject.metadata)[?field]) &&
        variables.now.map(w, w.name) == variables.old.map(w, w.name) &&
        variables.now.all(now, variables.old.all(old, now.name != old.name ||
        [now, old].all(w, w.all(field, field == "clientConfig" || now[?field] == old[?field]) &&
        w.clientConfig.all(field, field == "caBundle" || now.clientConfig[?field] == old.clientConfig[?field]))))
      reason: Forbidden
      message: of its configuration the webhook may change only caBundle
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "apportion.webhookLabels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
