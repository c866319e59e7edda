# RBAC lets the plugin patch the status of every claim, and before Kubernetes 1.36 nothing else
# limits that. This keeps it to the entries of its own devices in status.devices.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "apportion.fullname" . }}-own-devices
  labels:
    {{- include "apportion.labelsOf" (list . "claim-policy") | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    resourceRules:
      - apiGroups: [resource.k8s.io]
        apiVersions: [v1]
        resources: [resourceclaims/status]
        operations: [UPDATE]
  matchConditions:
    - name: is-the-kubelet-plugin
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:{{ include "apportion.serviceAccount" . }}"
  variables:
    # A node's pool has the node's name.
    - name: node
      expression: request.userInfo.?extra[?"authentication.kubernetes.io/node-name"][?0].orValue("")
    - name: now
      expression: dyn(object).?status.orValue({})
    - name: old
      expression: dyn(oldObject).?status.orValue({})
  validations:
    - expression: >-
        variables.old.?allocation.?devices.?results.orValue([]).exists(d,
        d.driver == "{{ .Values.driverName }}" && d.pool == variables.node)
      reason: Forbidden
      messageExpression: '"the GPU driver on node \"" + variables.node + "\" may not change a claim that has none of its devices"'
    - expression: >-
        [variables.now, variables.old].all(status, status.all(field,
        field == "devices" || variables.now[?field] == variables.old[?field]))
      reason: Forbidden
      message: of a claim's status the GPU driver may change only devices
    - expression: >-
        variables.now.?devices.orValue([]).filter(d, d.driver != "{{ .Values.driverName }}" || d.pool != variables.node) ==
        variables.old.?devices.orValue([]).filter(d, d.driver != "{{ .Values.driverName }}" || d.pool != variables.node)
      reason: Forbidden
      message: the GPU driver may change the status of its own devices only
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "apportion.fullname" . }}-own-devices
  labels:
    {{- include "apportion.labelsOf" (list . "claim-policy") | nindent 4 }}
spec:
  policyName: {{ include "apportion.fullname" . }}-own-devices
  validationActions: [Deny]
