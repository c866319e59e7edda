{{- if include "apportion.runsProvisioner" . }}
{{- $name := include "apportion.nameOf" (list . "provisioner") }}
{{- if not .Values.provisioner.enabled }}
{{ include "apportion.account" (list . "provisioner") }}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  - {apiGroups: [resource.k8s.io], resources: [deviceclasses, devicetaintrules, resourceslices], verbs: [list]}
  - {apiGroups: [karpenter.sh], resources: [nodepools, nodeclaims], verbs: [list]}
  - {apiGroups: [karpenter.sh], resources: [nodeclaims/status], verbs: [patch]}
---
{{- end }}
# The provisioner marks Karpenter's own nodes as initialized if they wait for a resource that DRA
# serves. This allows it those two marks, and nothing else on such nodes and NodeClaims.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-initialize
  labels:
    {{- include "apportion.labelsOf" (list . "provisioner") | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [nodes], operations: [UPDATE]}
      - {apiGroups: [karpenter.sh], apiVersions: ["*"], resources: [nodeclaims/status], operations: [UPDATE]}
  matchConditions:
    - name: is-the-provisioner
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:{{ $name }}"
    {{- if .Values.provisioner.enabled }}
    - name: initializes
      expression: request.resource.resource == "nodeclaims" || {{ include "apportion.initializesNode" . }}
    {{- end }}
  variables:
    - {name: now, expression: dyn(object)}
    - {name: old, expression: dyn(oldObject)}
  validations:
    - expression: >-
        request.resource.resource != "nodes" || {{ include "apportion.initializesNode" . }} &&
        variables.old.metadata.?labels[?"karpenter.sh/registered"].hasValue() && variables.now.spec == variables.old.spec &&
        ["finalizers", "ownerReferences", "annotations"].all(field, variables.now.metadata[?field] == variables.old.metadata[?field]) &&
        size(variables.now.metadata.labels) == size(variables.old.metadata.labels) + 1 &&
        variables.old.metadata.labels.all(key, variables.now.metadata.labels[?key] == variables.old.metadata.labels[?key])
      reason: Forbidden
      message: the provisioner may change only one label, karpenter.sh/initialized, on Karpenter's own nodes
    - expression: >-
        request.resource.resource != "nodeclaims" ||
        variables.old.?status.?conditions.orValue([]).exists(c, c.type == "Initialized" && (c.reason == "ResourceNotRegistered" ||
        c.reason == "NodeNotReady" && variables.old.spec.?resources.?requests.orValue({}).exists(name, name.contains("/")))) &&
        [variables.now.status, variables.old.status].all(status, status.all(field,
        field == "conditions" || variables.now.status[?field] == variables.old.status[?field])) &&
        variables.now.status.conditions.filter(c, !(c.type in ["Initialized", "Ready"])).map(c, [c.type, c.status]) ==
        variables.old.status.conditions.filter(c, !(c.type in ["Initialized", "Ready"])).map(c, [c.type, c.status])
      reason: Forbidden
      message: the provisioner may change only the conditions Initialized and Ready, of NodeClaims that wait for a resource
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-initialize
  labels:
    {{- include "apportion.labelsOf" (list . "provisioner") | nindent 4 }}
spec:
  policyName: {{ $name }}-initialize
  validationActions: [Deny]
{{- end }}

{{- /* True in CEL for a request that gives a node Karpenter's label "initialized". */}}
{{- define "apportion.initializesNode" -}}
request.resource.resource == "nodes" && object.metadata.?labels[?"karpenter.sh/initialized"].hasValue() && !oldObject.metadata.?labels[?"karpenter.sh/initialized"].hasValue()
{{- end }}

{{- /* Not empty if the provisioner's pod runs: in full, or only to mark nodes where Karpenter is installed
and its own DRA support is not set up. */}}
{{- define "apportion.runsProvisioner" -}}
{{- $v := .Values }}
{{- $ownSupport := and (eq $v.driverName "gpu.nvidia.com") (eq $v.requests.counts "all") }}
{{- $marks := and $v.provisioner.initializeNodes $v.extendedResourceName (not $ownSupport) (.Capabilities.APIVersions.Has "karpenter.sh/v1") }}
{{- if or $v.provisioner.enabled $marks }}true{{ end }}
{{- end }}

{{- /* The provisioner's values, as YAML. The defaults are those of the full provisioner. A pod that only
marks nodes must not preempt other pods, or be so large that it fits only on a GPU node, which it would
keep. Other values than the defaults are the administrator's choice, and stay. */}}
{{- define "apportion.provisionerValues" -}}
{{- $own := deepCopy .Values.provisioner }}
{{- if not $own.enabled }}
{{- if eq $own.priorityClassName "system-cluster-critical" }}
{{- $_ := set $own "priorityClassName" "" }}
{{- end }}
{{- if eq (dig "resources" "requests" "memory" "" $own | toString) "512Mi" }}
{{- $_ := set $own.resources.requests "memory" "128Mi" }}
{{- end }}
{{- if not $own.affinity }}
{{- /* A GPU node of Karpenter's need not have NVIDIA's label. */}}
{{- $unmanaged := dict "matchExpressions" (list (dict "key" "karpenter.sh/nodepool" "operator" "DoesNotExist")) }}
{{- $terms := (include "apportion.avoidGPUNodes" . | fromYaml).nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution }}
{{- $terms = append $terms (dict "weight" 50 "preference" $unmanaged) }}
{{- $_ := set $own "affinity" (dict "nodeAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $terms)) }}
{{- end }}
{{- end }}
{{- toYaml $own }}
{{- end }}
