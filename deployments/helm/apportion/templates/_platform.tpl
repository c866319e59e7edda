{{/* Not empty on OpenShift; takes the context. */}}
{{- define "apportion.openshift" -}}
{{- if or .Values.openshift (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}true{{ end }}
{{- end }}

{{/* The fields of the securityContext of a pod that needs no root; takes the context.
OpenShift assigns a user from the namespace's range and refuses any other. */}}
{{- define "apportion.nonRootPod" -}}
runAsNonRoot: true
{{- if not (include "apportion.openshift" .) }}
runAsUser: 65532
runAsGroup: 65532
{{- end }}
seccompProfile:
  type: RuntimeDefault
{{- end }}

{{/* The labels of a nodeSelector: the given ones, and Linux. */}}
{{- define "apportion.linuxSelector" -}}
{{- merge (deepCopy (. | default dict)) (dict "kubernetes.io/os" "linux") | toYaml }}
{{- end }}
