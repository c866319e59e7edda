{{/* CEL that says whether any container of a pod has a resource. The argument is CEL about the key "name"
of the container's "entries". */}}
{{- define "apportion.anyResource" -}}
[object.spec.?containers.orValue([]), object.spec.?initContainers.orValue([])].exists(list, list != null && list.exists(c,
[c.?resources.?limits.orValue({}), c.?resources.?requests.orValue({})].exists(entries, entries.exists(name,
{{ . }}))))
{{- end }}

{{/* CEL that says whether the resource "name" is the size of a share or a partition. */}}
{{- define "apportion.isSize" -}}
name.startsWith("apportion.dev/")
{{- if .Values.requests.hami }} || name in ["nvidia.com/gpumem", "nvidia.com/gpumem-percentage", "nvidia.com/gpucores"]{{ end }}
{{- end }}

{{/* CEL that says whether the resource "name" counts GPUs or partitions. */}}
{{- define "apportion.isCount" -}}
{{ printf `name in ["%s", "%[1]s.shared"] || name.startsWith("nvidia.com/mig-") || name.startsWith("deviceclass.resource.kubernetes.io/") && name.endsWith(%q)`
  (.Values.extendedResourceName | default "nvidia.com/gpu") (include "apportion.migClass" . | trimPrefix "mig") }}
{{- end }}
