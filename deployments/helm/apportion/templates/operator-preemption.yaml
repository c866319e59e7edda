{{- with $mode := include "apportion.preemption" . }}
{{- $it := list $ "preemption" }}
{{- $name := include "apportion.nameOf" $it }}
{{- $account := include "apportion.operator" $ }}
# What the operator's account needs for preemption; docs/guides/making-room.md has the reasons.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
{{ include "apportion.clusterMetadataOf" $it }}
rules:
  {{- include "apportion.plannerRules" $it | nindent 2 }}
  - {apiGroups: [""], resources: [nodes, pods], verbs: [get]}
  - {apiGroups: [resource.k8s.io], resources: [resourceclaims], verbs: [get]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  # A dry run reserves no node, but releases those that were reserved before it.
  - {apiGroups: [""], resources: [nodes], verbs: [patch]}
  {{- if eq $mode "enabled" }}
  - {apiGroups: [""], resources: [pods], verbs: [patch]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
  {{- end }}
  {{- if $.Values.provisioner.enabled }}
  - {apiGroups: [karpenter.sh], resources: [nodeclaims], verbs: [list]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
{{ include "apportion.clusterMetadataOf" $it }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $account }}, namespace: {{ $.Release.Namespace }}}
---
# RBAC lets the operator patch all of every pod, its image too, and of every Node. This keeps it to
# its own toleration on pods that wait, and to its own taint.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods, nodes], operations: [UPDATE]}
      - {apiGroups: [coordination.k8s.io], apiVersions: [v1], resources: [leases], operations: [CREATE]}
  matchConditions:
    - name: is-the-operator
      expression: request.userInfo.username == "system:serviceaccount:{{ $.Release.Namespace }}:{{ $account }}"
    {{- if $.Values.computeDomains.enabled }}
    # The policy of computedomains.yaml has these.
    - name: is-no-imex-pod
      expression: '!({{ include "apportion.isIMEXPod" $ }})'
    {{- end }}
  variables:
    - {name: resource, expression: request.resource.resource}
    - {name: now, expression: dyn(object)}
    - {name: old, expression: dyn(oldObject)}
    - {name: key, expression: '"apportion.dev/preempting"'}
    - name: changedSpec
      expression: >-
        variables.now.spec.filter(field, variables.now.spec[?field] != variables.old.spec[?field]) +
        variables.old.spec.filter(field, !(field in variables.now.spec))
    - name: changedMetadata
      expression: >-
        ["labels", "annotations", "finalizers", "ownerReferences"].filter(field,
        variables.now.metadata[?field] != variables.old.metadata[?field])
  validations:
    - expression: variables.resource != "leases" || object.metadata.name == "apportion-operator"
      reason: Forbidden
      message: the operator may create only its own Lease
    - expression: >-
        variables.resource != "pods" ||
        variables.old.spec.?nodeName.orValue("") == "" && variables.changedMetadata == [] &&
        variables.changedSpec.all(field, field == "tolerations") &&
        variables.now.spec.?tolerations.orValue([]).all(t, t in variables.old.spec.?tolerations.orValue([]) ||
        t.?key.orValue("") == variables.key && t.?operator.orValue("") == "Equal" && t.?effect.orValue("") == "NoSchedule")
      reason: Forbidden
      message: the operator may only add the toleration of a reservation to a pod that has no node
    - expression: >-
        variables.resource != "nodes" ||
        variables.now.spec.?taints.orValue([]).filter(t, t.key != variables.key || t.effect != "NoSchedule") ==
        variables.old.spec.?taints.orValue([]).filter(t, t.key != variables.key || t.effect != "NoSchedule")
      reason: Forbidden
      message: the operator may change no taint but apportion.dev/preempting:NoSchedule
    {{- if not $.Values.operator.enabled }}
    # With a GPUFleet it also labels, annotates and cordons nodes.
    - expression: >-
        variables.resource != "nodes" ||
        variables.changedSpec.all(field, field == "taints") && variables.changedMetadata.all(field, field == "annotations") &&
        [variables.now, variables.old].all(node, node.metadata.?annotations.orValue({}).all(key,
        key in ["apportion.dev/preemption", "apportion.dev/hold-gpus", "karpenter.sh/do-not-disrupt"] ||
        variables.now.metadata.?annotations[?key] == variables.old.metadata.?annotations[?key]))
      reason: Forbidden
      message: of a Node the operator may change only the taint and the annotations of a reservation
    {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
