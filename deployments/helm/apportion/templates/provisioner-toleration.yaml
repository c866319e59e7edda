{{- if and .Values.provisioner.enabled .Values.provisioner.tolerationPolicy (.Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy") }}
{{- $it := list . "provisioner" }}
# The provisioner adds this toleration too, but only while it runs.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  failurePolicy: Ignore
  reinvocationPolicy: IfNeeded
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
  matchConditions:
    - name: is-the-provisioners
      expression: >-
        size(object.spec.?resourceClaims.orValue([])) > 0
        {{- if and .Values.provisioner.extendedResources .Values.extendedResourceName }} ||
        (object.spec.containers + object.spec.?initContainers.orValue([])).exists(c,
        c.?resources.?limits.orValue({}).exists(name, name == {{ quote .Values.extendedResourceName }} && string(c.resources.limits[name]) != "0"))
        {{- end }}
    - name: lacks-the-toleration
      expression: '!object.spec.?tolerations.orValue([]).exists(t, t.?key.orValue("") == "apportion.dev/dra-only")'
  variables:
    - name: toleration
      expression: '{"key": "apportion.dev/dra-only", "operator": "Exists"}'
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          has(object.spec.tolerations) ?
          [JSONPatch{op: "add", path: "/spec/tolerations/-", value: variables.toleration}] :
          [JSONPatch{op: "add", path: "/spec/tolerations", value: [variables.toleration]}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
{{ include "apportion.clusterMetadataOf" $it }}
spec:
  policyName: {{ include "apportion.nameOf" $it }}
{{- end }}
