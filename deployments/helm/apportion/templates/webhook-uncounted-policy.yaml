{{- if and .Values.webhook.enabled .Values.webhook.siteRules.enabled (include "apportion.hasMutatingPolicies" .) }}
{{- /* A policy sees one quota or one class at a time. So each notes classes in an annotation of the claim, and
a claim with a class in both must wait for the webhook. A user who adds classes only makes it wait. */}}
{{- $driver := .Values.driverName }}
{{- $limits := list (print "requests." (.Values.extendedResourceName | default "nvidia.com/gpu")) (print "requests.deviceclass.resource.kubernetes.io/" $driver) (print $driver ".deviceclass.resource.k8s.io/devices") }}
{{- $classes := `object.spec.?devices.?requests.orValue([]).map(r, has(r.exactly) ? (r.exactly.?adminAccess.orValue(false) ? [] : [r.exactly.deviceClassName]) : r.?firstAvailable.orValue([]).map(c, c.deviceClassName)).flatten()` }}
{{- $uncounted := dict "name" "uncounted-classes" "apiVersion" "v1" "kind" "ResourceQuota"
  "applies" (printf `size(params.spec.?scopes.orValue([])) == 0 && !has(params.spec.scopeSelector) && %s.exists(key, key in params.spec.?hard.orValue({}))` (toJson $limits))
  "noted" (printf `!(c in %s) && !((c + ".deviceclass.resource.k8s.io/devices") in params.spec.?hard.orValue({}))` (include "apportion.countedClasses" .)) }}
{{- $ofSite := dict "name" "site-classes" "apiVersion" "resource.k8s.io/v1" "kind" "DeviceClass"
  "applies" (printf `!(params.metadata.name in %s) && !has(params.spec.extendedResourceName) && params.spec.?selectors.orValue([]).exists(s, s.?cel.?expression.orValue("").replace("'", '"').contains('"%s"'))` (include "apportion.chartClasses" .) $driver)
  "noted" "c == params.metadata.name" }}
{{- range list $uncounted $ofSite }}
{{- $it := list $ .name }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  failurePolicy: Ignore
  reinvocationPolicy: Never
  paramKind: {apiVersion: {{ .apiVersion }}, kind: {{ .kind }}}
  matchConstraints:
    resourceRules:
      - {apiGroups: [resource.k8s.io], apiVersions: [v1], resources: [resourceclaims], operations: [CREATE]}
  matchConditions:
    - name: concerns-the-claim
      expression: >-
        {{ .applies }} &&
        {{ $classes }}.exists(c, {{ .noted }})
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          (has(object.metadata.annotations) ? [] : [JSONPatch{op: "add", path: "/metadata/annotations", value: {}}]) +
          [JSONPatch{op: "add", path: "/metadata/annotations/apportion.dev~1{{ .name }}", value:
          (object.metadata.?annotations[?"apportion.dev/{{ .name }}"].orValue("") + " " +
          {{ $classes }}.filter(c, {{ .noted }}).join(" ")).trim()}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  policyName: {{ include "apportion.nameOf" $it }}
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
{{- end }}
{{- end }}
