{{- define "apportion.operator" -}}
{{- include "apportion.fullname" . }}-operator
{{- end }}

{{- define "apportion.operatorLabels" -}}
{{ include "apportion.labelsOf" (list . "operator") }}
{{- end }}

{{/* Empty without preemption, and otherwise "enabled" or "dry-run": the value of the label
apportion.dev/preemption of the operator's pod, by which preflight and the hooks find it. */}}
{{- define "apportion.preemption" -}}
{{- if .Values.preemption.enabled }}{{ if .Values.preemption.dryRun }}dry-run{{ else }}enabled{{ end }}{{ end }}
{{- end }}

{{/* Not empty if the operator's pod runs: for the GPUFleet, for preemption or for ComputeDomains. */}}
{{- define "apportion.runsOperator" -}}
{{- if or .Values.operator.enabled (include "apportion.preemption" .) .Values.computeDomains.enabled }}true{{ end }}
{{- end }}

{{/* The resources of the operator's container. */}}
{{- define "apportion.operatorResources" -}}
{{- $resources := deepCopy (.Values.operator.resources | default dict) }}
{{- if include "apportion.preemption" . }}
{{- $resources = mergeOverwrite $resources (.Values.preemption.resources | default dict) }}
{{- end }}
{{- with $resources }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* Not empty where the DaemonSets are rendered: for the cluster, or as the operator's templates. */}}
{{- define "apportion.rendersDaemonSets" -}}
{{- if or (hasKey . "ForOperator") (not .Values.operator.enabled) }}true{{ end }}
{{- end }}

{{/* The DaemonSets that the operator creates. The annotations let Helm adopt them when the operator
is turned off, and keep it and Argo CD from deleting them as objects that the chart no longer has. */}}
{{- define "apportion.operatorTemplates" -}}
{{- $context := dict "Values" .Values "Release" .Release "Chart" .Chart "Capabilities" .Capabilities "ForOperator" true }}
{{- $annotations := dict "meta.helm.sh/release-name" .Release.Name "meta.helm.sh/release-namespace" .Release.Namespace "helm.sh/resource-policy" "keep"
  "argocd.argoproj.io/sync-options" "Prune=false" "argocd.argoproj.io/compare-options" "IgnoreExtraneous" }}
{{- if include "apportion.extendedClasses" . }}
{{- $_ := set $annotations "apportion.dev/extended-classes" "true" }}
{{- end }}
{{- $templates := dict }}
{{- range $name, $file := dict "plugin" "daemonset.yaml" "exporter" "exporter-daemonset.yaml" }}
{{- with include (print $.Template.BasePath "/" $file) $context | fromYaml }}
{{- $_ := set .metadata "annotations" (deepCopy $annotations) }}
{{- $_ := set $templates $name . }}
{{- end }}
{{- end }}
{{- $_ := merge $templates.plugin.metadata.annotations (include "apportion.podChecksums" $templates.plugin.spec.template | fromYaml) }}
{{- toYaml $templates }}
{{- end }}

{{/* The annotations by which the pre-upgrade hook tells a change of the chart from the patches of a
post-renderer. It takes the kubelet plugin's pod template. */}}
{{- define "apportion.podChecksums" -}}
apportion.dev/pods-checksum: {{ toJson . | sha256sum | quote }}
apportion.dev/placement-checksum: {{ pick .spec "nodeSelector" "affinity" "tolerations" | toJson | sha256sum | quote }}
{{- end }}

{{/* In CEL: the request is about a pod of apportion-imex. */}}
{{- define "apportion.isIMEXPod" -}}
request.resource.resource == "pods" && request.namespace == "{{ .Release.Namespace }}" && oldObject.metadata.?labels[?"app.kubernetes.io/component"].orValue("") == "imex"
{{- end }}
