{{- if not .Values.claimNamespaces }}
{{- fail "set the value claimNamespaces to all or labeled, to say which namespaces may use GPU shares, partitions by size and claims. With all, every namespace may, and admission rules on nvidia.com/gpu do not see those requests. With labeled, only namespaces with the label apportion.dev/allow-claims=true may, and the others keep nvidia.com/gpu and the device plugin's other resources." }}
{{- end }}

{{- if eq .Values.claimNamespaces "labeled" }}
{{- /* pkg/protocol/allowclaims predicts these policies, and has the same sentence. */}}
{{- $refusal := `"namespace " + request.namespace + " may use GPU shares, partitions by size and claims only if an administrator gives it the label apportion.dev/allow-claims=true"` }}
{{- $driver := .Values.driverName }}
{{- $isOwnName := printf `(class in %s || class.endsWith(".%s"))` (toJson (list $driver (include "apportion.migClass" .))) $driver }}
{{- $withoutLabel := dict "matchExpressions" (list
  (dict "key" "apportion.dev/allow-claims" "operator" "NotIn" "values" (list "true"))
  (dict "key" "kubernetes.io/metadata.name" "operator" "NotIn" "values" (list .Release.Namespace))) }}
{{- $pods := list . "allowed-pods" }}
{{- $claims := list . "allowed-claims" }}
# Without the label, a namespace gets GPUs only by the counts that the site's own rules see. This policy
# refuses a pod at once, if the pod itself shows that it would need a claim.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{ include "apportion.clusterMetadataOf" $pods }}
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector: {{ toJson $withoutLabel }}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
  validations:
    - expression: >-
        !(object.spec.?resourceClaims.orValue([]).exists(c, c.?resourceClaimTemplateName.orValue("").endsWith(".limits.{{ $driver }}")) ||
        {{- include "apportion.anyResource" (printf `name.startsWith("deviceclass.resource.kubernetes.io/") && string(entries[name]) != "0" && [name.split("/")[1]].exists(class, %s)` $isOwnName) | nindent 8 }})
      reason: Forbidden
      messageExpression: {{ squote $refusal }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{ include "apportion.clusterMetadataOf" $claims }}
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector: {{ toJson $withoutLabel }}
    resourceRules:
      - {apiGroups: [resource.k8s.io], apiVersions: [v1], resources: [resourceclaimtemplates], operations: [CREATE]}
      - {apiGroups: [resource.k8s.io], apiVersions: [v1], resources: [resourceclaims, resourceclaims/status], operations: [CREATE, UPDATE]}
  matchConditions:
    # The webhook generates a template for a pod that the first policy then refuses, in plain words.
    - name: is-not-the-webhook
      expression: '!({{ include "apportion.isTheWebhook" . }})'
  variables:
    - name: new
      expression: dyn(object)
    - name: old
      expression: 'oldObject == null ? dyn({}) : dyn(oldObject)'
    # Admin access takes no device from anybody, and has a label of its own.
    - name: ourRequests
      expression: >-
        [variables.new.spec.?spec.orValue(variables.new.spec).?devices.?requests.orValue(null)].map(requests, requests == null ? [] : requests)[0].filter(r,
        (has(r.exactly) ? [r.exactly] : r.firstAvailable).exists(c, !c.?adminAccess.orValue(false) && [c.deviceClassName].exists(class, {{ $isOwnName }}))).map(r, r.name)
    # A scheduler marks the claim that it creates for a pod's counts, and makes the pod its owner.
    - name: isForCounts
      expression: >-
        request.resource.resource == "resourceclaims" && variables.new.metadata.?annotations[?"resource.kubernetes.io/extended-resource-claim"].hasValue()
    - name: owners
      expression: variables.new.metadata.?ownerReferences.orValue([]).map(o, o.uid)
    - name: getsMarkOrOwner
      expression: >-
        !variables.old.?metadata.?annotations[?"resource.kubernetes.io/extended-resource-claim"].hasValue() ||
        !sets.contains(variables.old.metadata.?ownerReferences.orValue([]).map(o, o.uid), variables.owners)
    - name: users
      expression: variables.new.?status.?reservedFor.orValue([]).map(user, user.uid)
    - name: getsDevicesOrUser
      expression: >-
        request.?subResource.orValue("") == "status" && (!variables.old.?status.?allocation.hasValue() ||
        !sets.contains(variables.old.status.?reservedFor.orValue([]).map(user, user.uid), variables.users))
  validations:
    - expression: oldObject != null || variables.isForCounts || size(variables.ourRequests) == 0
      reason: Forbidden
      messageExpression: {{ squote $refusal }}
    # Schedulers have many names, but only they may bind the pods of all namespaces.
    - expression: >-
        !variables.isForCounts || !variables.getsMarkOrOwner || size(variables.ourRequests) == 0 ||
        authorizer.group("").resource("pods").subresource("binding").check("create").allowed()
      reason: Forbidden
      messageExpression: {{ squote $refusal }}
    # A class may have any name, and a claim may be older than this policy. The allocation names the driver.
    # Nothing else that happens to an allocated claim needs the label.
    - expression: >-
        !variables.getsDevicesOrUser ||
        variables.new.?status.?allocation.?devices.?results.orValue([]).all(d, d.driver != "{{ $driver }}" || d.?adminAccess.orValue(false) ||
        (variables.isForCounts && d.request in variables.ourRequests && sets.contains(variables.owners, variables.users)))
      reason: Forbidden
      messageExpression: {{ squote $refusal }}
{{- range list $pods $claims }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
{{ include "apportion.clusterMetadataOf" . }}
spec:
  policyName: {{ include "apportion.nameOf" . }}
  validationActions: [Deny]
{{- end }}
{{- end }}
