# RBAC cannot say "the slices of your own node": this can. Whoever takes over
# one node's plugin must not be able to change what other nodes publish.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "apportion.plugin" . }}
  labels:
    {{- include "apportion.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    resourceRules:
      - apiGroups: [resource.k8s.io]
        apiVersions: [v1]
        resources: [resourceslices]
        operations: [CREATE, UPDATE, DELETE]
  matchConditions:
    - name: is-the-kubelet-plugin
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:{{ include "apportion.serviceAccount" . }}"
  variables:
    # Kubernetes puts the node into the token of a pod that runs on it.
    - name: node
      expression: request.userInfo.?extra[?"authentication.kubernetes.io/node-name"][?0].orValue("")
    - name: slice
      expression: 'request.operation == "DELETE" ? oldObject : object'
    - name: sliceNode
      expression: variables.slice.spec.?nodeName.orValue("")
  validations:
    - expression: variables.node != ""
      reason: Forbidden
      message: the account of the GPU driver may be used only with the token of a pod that runs on a node
    - expression: variables.sliceNode == variables.node
      reason: Forbidden
      messageExpression: '"the GPU driver on node \"" + variables.node + "\" may not change a ResourceSlice of node \"" + variables.sliceNode + "\""'
    - expression: variables.slice.spec.driver == "{{ .Values.driverName }}"{{ if .Values.computeDomains.enabled }} || variables.slice.spec.driver == "nvlink.apportion.dev"{{ end }}
      reason: Forbidden
      messageExpression: '"the GPU driver {{ .Values.driverName }} may not change a ResourceSlice of driver " + variables.slice.spec.driver'
    # A device is known by its pool's name. With another node's, a node could have that node's
    # devices counted as allocated.
    - expression: request.operation == "DELETE" || variables.slice.spec.pool.name == variables.sliceNode
      reason: Forbidden
      messageExpression: '"a ResourceSlice of node \"" + variables.sliceNode + "\" may not be in pool \"" + variables.slice.spec.pool.name + "\""'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "apportion.plugin" . }}
  labels:
    {{- include "apportion.labels" . | nindent 4 }}
spec:
  policyName: {{ include "apportion.plugin" . }}
  validationActions: [Deny]
