{{/* Not empty where the extended resource has classes of its own. */}}
{{- define "apportion.extendedClasses" -}}
{{- if .Values.deviceClasses.extended.enabled }}true{{ end }}
{{- end }}

{{/* Fails for replicas with which the plugin would not start, or pods would not get what the values say. */}}
{{- define "apportion.checkReplicas" -}}
{{- $extended := include "apportion.extendedClasses" . }}
{{- $byType := and .Values.extendedResourceName (not $extended) }}
{{- if and $extended (not .Values.extendedResourceName) }}
{{- fail "deviceClasses.extended.enabled: these classes serve extendedResourceName, which is empty; set it to nvidia.com/gpu" }}
{{- end }}
{{- if and $byType (eq .Values.partitions.strategy "single") }}
{{- fail "partitions.strategy: with single, pods would get no partitions from the class for GPUs; set deviceClasses.extended.enabled" }}
{{- end }}
{{- $all := dict "sharing" .Values.sharing }}
{{- range $i, $entry := .Values.sharing.products }}
{{- $_ := set $all (printf "sharing.products[%d]" $i) $entry }}
{{- end }}
{{- range $i, $entry := .Values.partitions.replicas }}
{{- $_ := set $all (printf "partitions.replicas[%d]" $i) (dict "replicas" $entry.replicas "maxShares" $.Values.sharing.maxShares) }}
{{- end }}
{{- range $name, $entry := $all }}
{{- $replicas := int $entry.replicas }}
{{- $mps := eq ($entry.strategy | default "") "mps" }}
{{- if lt $replicas 2 }}
{{- else if or (not $.Values.sharing.enabled) $entry.disabled }}
{{- fail (printf "%s: replicas are shares, which are turned off; set sharing.enabled, or remove the replicas" $name) }}
{{- else if and $entry.maxShares (gt $replicas (int $entry.maxShares)) }}
{{- fail (printf "%s: %d replicas do not fit in at most %d shares; set maxShares to 0, as replicas are a limit too" $name $replicas (int $entry.maxShares)) }}
{{- else if and $mps (gt $replicas 48) }}
{{- fail (printf "%s: %d replicas are more than the 48 clients of an MPS server; specify fewer, or the strategy time-slicing" $name $replicas) }}
{{- else if and $mps (not $.Values.mps.enabled) }}
{{- fail (printf "%s: replicas with the strategy mps would run without MPS; set mps.enabled" $name) }}
{{- else if and $byType $entry.rename }}
{{- fail (printf "%s: with rename, no class would serve %s.shared; set deviceClasses.extended.enabled" $name $.Values.extendedResourceName) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The plugin's settings for partitions and shares as arguments, for a program that does not read
them from its environment. */}}
{{- define "apportion.sharingArgs" -}}
{{- range include "apportion.policyEnv" . | fromYamlArray }}
{{- if regexMatch "^(NO_PARTITIONS$|NO_SHARES$|WHOLE_GPUS_FIRST$|PASSTHROUGH$|COMPUTE_DOMAINS$|PARTITION_|SHARING_)" .name }}
- {{ printf "--%s=%s" (.name | lower | replace "_" "-") .value | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* The settings of new nodes beside those of sharingArgs. The UUIDs and PCI
addresses of GPUs that do not exist yet are not known. */}}
{{- define "apportion.newNodeArgs" -}}
- --driver-version={{ .Values.newNodes.driverVersion }}
- --cuda-driver-version={{ .Values.newNodes.cudaDriverVersion }}
{{- with .Values.newNodes.hostDevices }}
- --host-devices={{ join "," . }}
{{- end }}
- --mig-mode={{ .Values.newNodes.migMode }}
{{- range .Values.excludeDevices }}
{{- if not (regexMatch "(?i)^gpu-|:" .) }}
- {{ print "--exclude-products=" . | quote }}
{{- end }}
{{- end }}
{{- if and .Values.nodeLabels.enabled .Values.nodeLabels.sharedSuffix }}
- --node-labels-shared-suffix=true
{{- end }}
{{- end }}

{{/* How the CLI is to plan new nodes, and what those arguments leave out. */}}
{{- define "apportion.newNodeSettings" -}}
{{- $omitted := list }}
{{- if .Values.operator.enabled }}
{{- range (.Values.operator.fleet).profiles }}
{{- $omitted = append $omitted (print "the profile " .name) }}
{{- else }}
{{- $omitted = append $omitted "any profiles of the GPUFleet" }}
{{- end }}
{{- end }}
{{- range .Values.excludeDevices }}
{{- if contains ":" . }}
{{- $omitted = append $omitted (print "the exclusion of " .) }}
{{- end }}
{{- end }}
{{- if .Values.newNodes.instanceTypes }}
{{- $omitted = append $omitted "the chart value newNodes.instanceTypes" }}
{{- end }}
{{- toJson (dict "arguments" (print (include "apportion.newNodeArgs" .) (include "apportion.sharingArgs" .) | fromYamlArray) "omitted" $omitted) }}
{{- end }}

{{/* A class for an extended resource: a list of the root context, the first part of its name, and
the suffix of the resource's name. Devices of a plugin from before the attribute serve by their type. */}}
{{- define "apportion.extendedClass" -}}
{{- $root := index . 0 }}
{{- $driver := $root.Values.driverName }}
{{- $attributes := printf "device.attributes[%q]" $driver -}}
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: {{ index . 1 }}.{{ $driver }}
  labels:
    {{- include "apportion.labels" $root | nindent 4 }}
spec:
  {{- if include "apportion.extendedClasses" $root }}
  extendedResourceName: {{ $root.Values.extendedResourceName }}{{ index . 2 }}
  selectors:
    - cel:
        expression: >-
          device.driver == "{{ $driver }}" &&
          {{ $attributes }}.?extendedResource.orValue("nvidia.com/" + {{ $attributes }}.type) == "nvidia.com/gpu{{ index . 2 }}"
  {{- with compact (list $root.Values.deviceClasses.gpu.config $root.Values.deviceClasses.mig.config) }}
  config:
    {{- range . }}
    - opaque:
        driver: {{ $driver }}
        parameters:
          {{- toYaml . | nindent 10 }}
    {{- end }}
  {{- end }}
  {{- else }}
  selectors:
    - cel:
        expression: "false"
  {{- end }}
{{- end }}
