{{- if .Values.webhook.enabled }}
{{- $it := list . "templates" }}
# A tenant whom Kueue has charged for a small share could otherwise put eight GPUs behind the name of
# its template. A template's spec cannot change, so only its creation needs a guard.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    resourceRules:
      - {apiGroups: [resource.k8s.io], apiVersions: [v1], resources: [resourceclaimtemplates], operations: [CREATE]}
  validations:
    - expression: >-
        object.metadata.name.endsWith(".limits.{{ .Values.driverName }}") ==
        ({{ include "apportion.isTheWebhook" . }})
      reason: Forbidden
      message: names that end in .limits.{{ .Values.driverName }} are reserved for Apportion's webhook, which may use no others
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  policyName: {{ include "apportion.nameOf" $it }}
  validationActions: [Deny]
{{- end }}
