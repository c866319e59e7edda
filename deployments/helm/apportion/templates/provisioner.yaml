{{- $it := list . "provisioner" }}
{{- $name := include "apportion.nameOf" $it }}
{{- if include "apportion.runsProvisioner" . }}
{{- $values := set (omit .Values "provisioner") "provisioner" (include "apportion.provisionerValues" . | fromYaml) }}
{{ include "apportion.plannerDeployment" (list (set (omit . "Values") "Values" $values) "provisioner") }}
            {{- if not .Values.newNodes.instanceTypes }}
            - --instance-types=
            {{- end }}
            {{- if .Values.provisioner.enabled }}
            - --lease-namespace={{ .Release.Namespace }}
            - --extended-resources={{ .Values.provisioner.extendedResources }}
            - --consolidate={{ .Values.provisioner.consolidate }}
            - --consolidate-after={{ .Values.provisioner.consolidateAfter }}
            {{- else }}
            - --initialize-only
            {{- end }}
            - --logging-format={{ .Values.logging.format }}
            - -v={{ .Values.logging.verbosity }}
          command: [/usr/bin/apportion-provisioner]
          {{- with include "apportion.policyEnv" . | trim }}
          env:
            {{- . | nindent 12 }}
          {{- end }}
          ports:
            - {name: metrics, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /readyz, port: 8081}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: 8081}
            periodSeconds: 30
            timeoutSeconds: 5
{{- end }}
{{- if .Values.provisioner.enabled }}
---
{{ include "apportion.plannerAccount" $it }}
  {{- /* To read the pools' settings, and to create nodes, record their pods and delete them. */}}
  - {apiGroups: [karpenter.sh], resources: [nodepools], verbs: [list]}
  - {apiGroups: [karpenter.sh], resources: [nodeclaims], verbs: [list, create, patch, delete]}
  {{- /* To mark NodeClaims that Karpenter created as initialized. */}}
  - {apiGroups: [karpenter.sh], resources: [nodeclaims/status], verbs: [patch]}
  {{- /* To read the zones of the subnets. */}}
  - {apiGroups: [karpenter.k8s.aws], resources: [ec2nodeclasses], verbs: [list]}
  {{- /* To add tolerations, and to remove the taints, label and annotations that the provisioner set. */}}
  - {apiGroups: [""], resources: [pods, nodes], verbs: [patch]}
  {{- /* To record Events, and to quote Karpenter's. */}}
  - {apiGroups: [""], resources: [events], verbs: [list, create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "apportion.metadataOf" $it }}
rules:
  {{- /* To elect a leader, and to keep the pauses. */}}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [apportion-provisioner], verbs: [get, update]}
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [apportion-provisioner-pauses], verbs: [get, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "apportion.metadataOf" $it }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}
---
# RBAC lets the provisioner patch all of every pod, its image too, and of every Node. This keeps
# it to its own tolerations, and to taking marks off its own nodes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods, nodes], operations: [UPDATE]}
      - {apiGroups: [karpenter.sh], apiVersions: ["*"], resources: [nodeclaims], operations: [UPDATE, DELETE]}
  matchConditions:
    - name: is-the-provisioner
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:{{ $name }}"
    # The policy {{ $name }}-initialize decides on those.
    - name: does-not-initialize
      expression: '!({{ include "apportion.initializesNode" . }})'
  variables:
    - {name: resource, expression: request.resource.resource}
    - {name: now, expression: dyn(object)}
    - {name: old, expression: dyn(oldObject)}
  validations:
    - expression: variables.resource == "pods" || oldObject.metadata.?labels[?"apportion.dev/nodeclaim"].orValue("") == "true"
      reason: Forbidden
      message: the provisioner may change only its own nodes and NodeClaims
    - expression: >-
        variables.resource == "nodeclaims" ||
        [variables.now.spec, variables.old.spec].all(spec, spec.all(field,
        field in ["tolerations", "taints"] || variables.now.spec[?field] == variables.old.spec[?field])) &&
        ["finalizers", "ownerReferences"].all(field, variables.now.metadata[?field] == variables.old.metadata[?field]) &&
        ["labels", "annotations"].all(field, variables.now.metadata[?field] == variables.old.metadata[?field] ||
        variables.resource == "nodes" && variables.now.metadata[?field].orValue({}).all(key,
        variables.now.metadata[field][?key] == variables.old.metadata[?field][?key]))
      reason: Forbidden
      message: the provisioner may change only tolerations and taints, and take labels and annotations off nodes
    - expression: >-
        variables.resource == "nodeclaims" ||
        ["tolerations", "taints"].all(field,
        variables.now.spec[?field].orValue([]).filter(t, !t.?key.orValue("").startsWith("apportion.dev/")) ==
        variables.old.spec[?field].orValue([]).filter(t, !t.?key.orValue("").startsWith("apportion.dev/")))
      reason: Forbidden
      message: the provisioner may change only tolerations and taints of apportion.dev
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
---
# RBAC cannot limit the names or the content of what is created.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-create
  labels:
    {{- include "apportion.labelsOf" $it | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [configmaps], operations: [CREATE]}
      - {apiGroups: [coordination.k8s.io], apiVersions: [v1], resources: [leases], operations: [CREATE]}
      - {apiGroups: [karpenter.sh], apiVersions: ["*"], resources: [nodeclaims], operations: [CREATE]}
  matchConditions:
    - name: is-the-provisioner
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:{{ $name }}"
  validations:
    - expression: >-
        request.resource.resource == "nodeclaims" ||
        object.metadata.name == (request.resource.resource == "leases" ? "apportion-provisioner" : "apportion-provisioner-pauses")
      reason: Forbidden
      message: the provisioner may create only its own Lease and ConfigMap
    - expression: >-
        request.resource.resource != "nodeclaims" ||
        object.metadata.?labels[?"apportion.dev/nodeclaim"].orValue("") == "true" &&
        object.metadata.?ownerReferences.orValue([]).exists(owner,
        owner.kind == "NodePool" && owner.name == object.metadata.labels[?"karpenter.sh/nodepool"].orValue(""))
      reason: Forbidden
      message: the provisioner may create only NodeClaims that have its label and belong to a NodePool
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-create
  labels:
    {{- include "apportion.labelsOf" $it | nindent 4 }}
spec:
  policyName: {{ $name }}-create
  validationActions: [Deny]
{{- if gt (int .Values.provisioner.replicas) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "apportion.metadataOf" $it }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "apportion.selectorLabelsOf" $it | nindent 6 }}
{{- end }}
{{- end }}
