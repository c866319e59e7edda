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

{{/* The labels and annotations of a Deployment's pods: a list of the context, the component, and the
labels and the annotations that the chart adds to the user's. */}}
{{- define "apportion.deploymentPodMetadata" -}}
{{- $own := get (first .).Values (index . 1) -}}
labels:
  {{- include "apportion.podLabelsOf" (list (first .) (index . 1) $own.podLabels (index . 2)) | nindent 2 }}
{{- with merge (index . 3) ($own.podAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The fields that the pods of all Deployments have: a list of the context and the component. It ends
in the list of tolerations. */}}
{{- define "apportion.deploymentPodSpec" -}}
{{- $root := first . }}
{{- $own := get $root.Values (last .) -}}
serviceAccountName: {{ include "apportion.nameOf" . }}
automountServiceAccountToken: true
enableServiceLinks: false
{{- with $root.Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $own.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
securityContext:
  {{- include "apportion.nonRootPod" $root | nindent 2 }}
{{- if hasKey $own "replicas" }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    # During an update, the old pods must not count, or all new ones can land on one node.
    matchLabelKeys: [pod-template-hash]
    labelSelector:
      matchLabels:
        {{- include "apportion.selectorLabelsOf" . | nindent 8 }}
{{- end }}
nodeSelector:
  {{- include "apportion.linuxSelector" $own.nodeSelector | nindent 2 }}
affinity:
  {{- $own.affinity | default (include "apportion.avoidGPUNodes" . | fromYaml) | toYaml | nindent 2 }}
tolerations:
  {{- include "apportion.tolerationsOf" (list $root $own.tolerations) | nindent 2 }}
{{- end }}
