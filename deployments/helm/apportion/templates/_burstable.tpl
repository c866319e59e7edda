{{/*
The resources of the kubelet plugin's container. All BestEffort pods of a node share one small CPU
weight, but each Burstable pod has its own. A memory limit makes the pod Burstable without a request,
which would let an update preempt a pod.
*/}}
{{- define "apportion.pluginResources" -}}
{{- $resources := .Values.resources | default dict | deepCopy }}
{{- if include "apportion.addsMemoryLimit" . }}
{{- $_ := set $resources "limits" (merge (dict "memory" "2Gi") ($resources.limits | default dict)) }}
{{- /* A missing request would default to the limit. */}}
{{- $_ = set $resources "requests" (merge (dict "memory" "0") ($resources.requests | default dict)) }}
{{- end }}
{{- with $resources }}{{ toYaml . }}{{ end }}
{{- end }}

{{- define "apportion.addsMemoryLimit" -}}
{{- $wanted := .Values.burstable }}
{{- if and (ne $wanted "never") (include "apportion.isBestEffort" .) }}
{{- if or (eq $wanted "always") (include "apportion.namespaceAdmitsLimit" .) }}true{{ end }}
{{- end }}
{{- end }}

{{- define "apportion.isBestEffort" -}}
{{- $containers := list .Values.resources }}
{{- if .Values.mps.enabled }}{{ $containers = append $containers .Values.mps.resources }}{{ end }}
{{- $bestEffort := true }}
{{- range $containers | compact }}
{{- range list .requests .limits | compact }}
{{- range list .cpu .memory | compact }}
{{- if regexMatch "^[+0.]*[1-9]" (toString .) }}{{ $bestEffort = false }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- if $bestEffort }}true{{ end }}
{{- end }}

{{/*
True only if it is certain, because a pod that is refused leaves its node without a plugin. Without a
cluster, as under Argo CD and "helm template", nothing is certain.
*/}}
{{- define "apportion.namespaceAdmitsLimit" -}}
{{- $admits := lookup "v1" "Namespace" "" "kube-system" }}
{{- range (lookup "v1" "LimitRange" .Release.Namespace "").items }}
{{- if contains `"memory"` (toJson .spec) }}{{ $admits = false }}{{ end }}
{{- end }}
{{- range (lookup "v1" "ResourceQuota" .Release.Namespace "").items }}
{{- if regexMatch `"limits\.memory"|"NotBestEffort"` (toJson .spec) }}{{ $admits = false }}{{ end }}
{{- end }}
{{- if $admits }}true{{ end }}
{{- end }}
