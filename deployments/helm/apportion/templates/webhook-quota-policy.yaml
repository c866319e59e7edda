{{- if .Values.memoryQuota.enabled }}
{{- if not .Values.webhook.enabled }}
{{- fail "memoryQuota.enabled needs webhook.enabled" }}
{{- end }}
{{- if not .Values.memoryQuota.largestGPU }}
{{- fail "memoryQuota.enabled needs memoryQuota.largestGPU: specify the memory of the cluster's largest GPU, such as 80Gi" }}
{{- end }}
{{- $it := list . "memory-quota" }}
# RBAC cannot keep the webhook to single fields of pods and quotas.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods, resourcequotas/status], operations: [UPDATE]}
  matchConditions:
    - name: is-the-webhook
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:{{ include "apportion.webhook" . }}"
  variables:
    - name: annotation
      expression: 'request.resource.resource == "pods" ? "apportion.dev/retry" : "apportion.dev/admitted"'
    - name: protected
      expression: >-
        [dyn(oldObject), dyn(object)].map(o, [
        dyn(o.spec), dyn(o.metadata.?labels), dyn(o.metadata.?finalizers), dyn(o.metadata.?ownerReferences), dyn(o.metadata.?generateName),
        dyn(o.metadata.?annotations.orValue({}).transformMap(key, value, key != variables.annotation, value)),
        dyn(request.resource.resource == "pods" ? [] : [
        dyn(o.?status.?hard), dyn(o.?status.?used.orValue({}).transformMap(key, value, key != "limits.apportion.dev/gpu-memory", value))])])
  validations:
    - expression: variables.protected[0] == variables.protected[1]
      reason: Forbidden
      message: Apportion's webhook may change only its own annotations of pods and quotas, and the use of GPU memory
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  policyName: {{ include "apportion.nameOf" $it }}
  validationActions: [Deny]
{{- end }}
