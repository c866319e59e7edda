{{/* Each of these is empty if the program's metrics need no token. */}}
{{- define "apportion.pluginNeedsToken" -}}
{{- if and .Values.metrics.enabled (not .Values.metrics.namesWithoutToken) }}true{{ end }}
{{- end }}
{{- define "apportion.exporterNeedsToken" -}}
{{- if not (or .Values.exporter.webConfigSecret .Values.metrics.namesWithoutToken) }}true{{ end }}
{{- end }}

{{- define "apportion.tokenArg" -}}
- --metrics-token-file=/etc/apportion-metrics/token
{{- end }}
{{- define "apportion.tokenMount" -}}
- {name: metrics-token, mountPath: /etc/apportion-metrics, readOnly: true}
{{- end }}
{{/* It is optional, because a rollback can delete the Secret before it replaces the pods. */}}
{{- define "apportion.tokenVolume" -}}
- name: metrics-token
  secret: {secretName: {{ include "apportion.nameOf" (list . "metrics-token") }}, optional: true}
{{- end }}
{{- define "apportion.tokenAuthorization" -}}
authorization:
  credentials: {name: {{ include "apportion.nameOf" (list . "metrics-token") }}, key: token}
{{- end }}
{{- define "apportion.fillTokenArgs" -}}
- --token-secret-namespace={{ .Release.Namespace }}
- --token-secret-name={{ include "apportion.nameOf" (list . "metrics-token") }}
{{- end }}

{{/* Empty if the kubelet plugin gets no right to the pods and Nodes of the whole cluster. */}}
{{- define "apportion.readsAllPods" -}}
{{- $setting := .Values.pluginReadsAllPods | default "auto" }}
{{- $needed := eq $setting "always" }}
{{- if eq $setting "auto" }}
{{- $needed = or (semverCompare "<1.36.0-0" .Capabilities.KubeVersion.Version) (empty (lookup "v1" "Namespace" "" "kube-system")) }}
{{- $pods := (lookup "v1" "Pod" .Release.Namespace "").items | default list }}
{{- range (lookup "apps/v1" "DaemonSet" .Release.Namespace "").items }}
{{- $pods = append $pods .spec.template }}
{{- end }}
{{- range $pods }}
{{- $isPlugin := eq (dig "metadata" "labels" "app.kubernetes.io/component" "" .) "kubelet-plugin" }}
{{- $isOurs := eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" .) $.Release.Name }}
{{- $needed = or $needed (and $isPlugin $isOurs (not (dig "metadata" "annotations" "apportion.dev/reads-as-node" "" .))) }}
{{- end }}
{{- end }}
{{- if $needed }}true{{ end }}
{{- end }}

{{/* Empty if the cluster lacks MutatingAdmissionPolicies. Helm knows the kinds only where it talks to a cluster. */}}
{{- define "apportion.hasMutatingPolicies" -}}
{{- $apis := .Capabilities.APIVersions }}
{{- if $apis.Has "v1/Pod" | ternary ($apis.Has "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy") (semverCompare ">=1.36.0-0" .Capabilities.KubeVersion.Version) }}true{{ end }}
{{- end }}
