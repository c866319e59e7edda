{{- /* Values that the programs would misread, or refuse only when they start. This template renders nothing. */}}
{{- range prepend (.Values.sharing.products | default list) .Values.sharing }}
{{- range $key, $amount := pick . "minMemory" "reservedMemory" }}
{{- if regexMatch `^0*[1-9][0-9]{0,5}(\.[0-9]+)?$|^0\.[0-9]+$` (toString $amount) }}
{{- fail (printf "the sharing value %s is %q, which means bytes: add a unit, such as %sMi" $key $amount $amount) }}
{{- end }}
{{- end }}
{{- end }}
{{- range .Values.excludeDevices }}
{{- $entry := lower (trim .) }}
{{- if or (regexMatch "^[0-9]*$|^mig-" $entry) (and (hasPrefix "gpu-" $entry) (not (regexMatch "^gpu(-?[0-9a-f]){32}$" $entry))) }}
{{- fail (printf "excludeDevices has %q, which names no GPU for good: specify a GPU's complete UUID, its PCI address or its product, as nvidia-smi -q shows them" .) }}
{{- end }}
{{- end }}
