{{- if .Values.computeDomains.enabled }}
{{- $it := list . "domains" }}
{{- $name := include "apportion.nameOf" $it }}
{{- $operator := include "apportion.operator" . }}
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: channel.apportion.dev
  labels:
    {{- include "apportion.labelsOf" $it | nindent 4 }}
spec:
  selectors:
    - cel:
        expression: device.driver == "nvlink.apportion.dev"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
{{ include "apportion.clusterMetadataOf" $it }}
rules:
  - {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], resourceNames: [computedomains.resource.nvidia.com], verbs: [get, create, patch]}
  - {apiGroups: [resource.nvidia.com], resources: [computedomains], verbs: [list, watch]}
  - {apiGroups: [resource.nvidia.com], resources: [computedomains/status], verbs: [patch]}
  - {apiGroups: [resource.k8s.io], resources: [resourceclaimtemplates], verbs: [get, list, watch, create]}
  # Which channels classes give out, which domains and nodes are in use, and the nodes' cliques.
  - {apiGroups: [resource.k8s.io], resources: [deviceclasses], verbs: [list, watch]}
  - {apiGroups: [resource.k8s.io], resources: [resourceclaims], verbs: [list]}
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
  - {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
{{ include "apportion.clusterMetadataOf" $it }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $operator }}, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "apportion.metadataOf" $it }}
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [apportion-channels, apportion-imex-slots], verbs: [get, update]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch, patch, delete]}
  - {apiGroups: [apps], resources: [daemonsets], verbs: [list, watch]}
  - {apiGroups: [apps], resources: [controllerrevisions], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "apportion.metadataOf" (list . "channels") }}
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [apportion-channels], verbs: [get]}
{{- range $role, $account := dict "domains" $operator "channels" (include "apportion.serviceAccount" .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "apportion.metadataOf" (list $ $role) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "apportion.nameOf" (list $ $role) }}}
subjects:
  - {kind: ServiceAccount, name: {{ $account }}, namespace: {{ $.Release.Namespace }}}
{{- end }}
---
# RBAC would let the operator give a privileged pod another image.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [UPDATE, DELETE]}
  matchConditions:
    - name: is-the-operator
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:{{ $operator }}"
    {{- if include "apportion.preemption" . }}
    - name: is-not-for-the-policy-of-preemption
      expression: request.operation == "DELETE" || {{ include "apportion.isIMEXPod" . }}
    {{- end }}
  validations:
    - expression: >-
        {{ include "apportion.isIMEXPod" . }} && (request.operation == "DELETE" || object.spec == oldObject.spec &&
        [object.metadata.labels, oldObject.metadata.labels].all(labels, labels.all(key,
        key == "controller-revision-hash" || object.metadata.labels[?key] == oldObject.metadata.labels[?key])) &&
        ["finalizers", "ownerReferences"].all(field, dyn(object.metadata)[?field] == dyn(oldObject.metadata)[?field]))
      reason: Forbidden
      message: the operator may only annotate and delete the pods of apportion-imex
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
