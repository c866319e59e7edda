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

{{/* The tolerations of the pods that run on all nodes with GPUs; takes the context. Pods with
claims cannot end without the plugin, so no taint evicts it, and it stays on the provisioner's
nodes when the provisioner is turned off. The taint of preemption is always among them, so that
turning that on replaces no plugin. */}}
{{- define "apportion.nodeTolerations" -}}
{{- $all := concat (.Values.tolerations | default list) (.Values.commonTolerations | default list) }}
{{- range list "slices-pending" "reserved" "dra-only" "preempting" }}
{{- $all = append $all (dict "key" (print "apportion.dev/" .) "operator" "Exists") }}
{{- end }}
{{- append $all (dict "operator" "Exists" "effect" "NoExecute") | toYaml }}
{{- end }}

{{/* The tolerations of the Deployments: a list of the context and a Deployment's own. In some clusters
every node has the taint of GPUs. */}}
{{- define "apportion.tolerationsOf" -}}
{{- $gpu := dict "key" "nvidia.com/gpu" "operator" "Exists" "effect" "NoSchedule" }}
{{- concat (last . | default list) ((first .).Values.commonTolerations | default list) (list $gpu) | uniq | toYaml }}
{{- end }}

{{/* Their affinity. Such a pod could keep an autoscaler from removing an idle GPU node. */}}
{{- define "apportion.avoidGPUNodes" -}}
nodeAffinity:
  preferredDuringSchedulingIgnoredDuringExecution:
    - weight: 100
      preference:
        matchExpressions: [{key: nvidia.com/gpu.present, operator: NotIn, values: ["true"]}]
{{- end }}
