{{- $it := list . "metrics-token" }}
{{- $name := include "apportion.nameOf" $it }}
# The token with which a scraper gets names. Helm and Argo CD leave its data alone, because none is rendered.
apiVersion: v1
kind: Secret
{{ include "apportion.metadataOf" $it }}
type: Opaque
---
# The webhook fills it. Without the webhook, the first kubelet plugin does.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "apportion.metadataOf" $it }}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}], verbs: [list, watch, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "apportion.metadataOf" $it }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - kind: ServiceAccount
    name: {{ include (.Values.webhook.enabled | ternary "apportion.webhook" "apportion.serviceAccount") . }}
    namespace: {{ .Release.Namespace }}
{{- if not .Values.webhook.enabled }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [secrets], resourceNames: [{{ $name }}], operations: [UPDATE]}
  matchConditions:
    - name: is-the-kubelet-plugin
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:{{ include "apportion.serviceAccount" . }}"
  validations:
    - expression: >-
        size(oldObject.?data.?token.orValue("")) == 0 && object.?immutable == oldObject.?immutable &&
        ["labels", "annotations", "finalizers", "ownerReferences"].all(field, dyn(object).metadata[?field] == dyn(oldObject).metadata[?field])
      reason: Forbidden
      message: the kubelet plugin may only give this Secret its first token
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
