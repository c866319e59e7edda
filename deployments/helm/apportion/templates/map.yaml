{{- if .Values.map.enabled }}
{{- $it := list . "map" }}
{{- $name := include "apportion.nameOf" $it }}
{{- $service := print $name "." .Release.Namespace }}
{{- if and .Values.map.trustedProxies (not .Values.map.allowFrom) }}
{{- fail "map.trustedProxies: any pod in these networks could claim to be any user; name the proxy's pods in map.allowFrom" }}
{{- end }}
{{- /* The API server refuses a request above the limit, so a larger one raises the default limit. */}}
{{- $resources := .Values.map.resources | default dict }}
{{- $request := get ($resources.requests | default dict) "memory" | toString }}
{{- $units := dict "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 }}
{{- $unit := regexFind "[A-Za-z]*$" $request }}
{{- $bytes := mulf (trimSuffix $unit $request | float64) (get $units $unit | default 1) }}
{{- if and (eq (get ($resources.limits | default dict) "memory" | toString) "2Gi") (gt $bytes 2147483648.0) }}
{{- $_ := set $resources.limits "memory" $request }}
{{- end }}
{{ include "apportion.plannerDeployment" $it }}
            - --shared
            - --port=8080
            - --metrics-address=:8081
            - --hosts={{ concat (list $name $service (print $service ".svc") (print $service ".svc.cluster.local")) .Values.map.hosts | join "," }}
            - --trusted-proxies={{ join "," .Values.map.trustedProxies }}
            - --user-header={{ .Values.map.userHeader }}
            - --group-header={{ .Values.map.groupHeader }}
            - --exporter-namespace={{ .Release.Namespace }}
            - {{ print "--prometheus=" .Values.map.prometheus | quote }}
            {{- with include "apportion.sharingArgs" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
          command: [/usr/bin/apportion, map]
          env:
            # Most of the heap is packed objects, which cost the collector little.
            - {name: GOGC, value: "25"}
            # What-ifs and explanations stop before they reach it. Without a limit, it is the node's memory.
            - name: GOMEMLIMIT
              valueFrom:
                resourceFieldRef: {resource: limits.memory}
          lifecycle:
            preStop:
              # Proxies may send requests until they know that it ends.
              sleep: {seconds: 5}
          ports:
            - {name: http, containerPort: 8080}
            - {name: metrics, containerPort: 8081}
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 30
            timeoutSeconds: 10
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
---
apiVersion: v1
kind: Service
{{ include "apportion.metadataOf" $it }}
spec:
  selector:
    {{- include "apportion.selectorLabelsOf" $it | nindent 4 }}
  ports:
    - {name: http, port: 80, targetPort: http}
---
{{ include "apportion.plannerAccount" $it }}
  - {apiGroups: [fleet.apportion.dev], resources: [gpunodes], verbs: [list, watch]}
  # These two ask who is looking and what they may see. Neither stores anything.
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
  - {apiGroups: [authorization.k8s.io], resources: [subjectaccessreviews], verbs: [create]}
{{- with .Values.map.allowFrom }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "apportion.metadataOf" $it }}
spec:
  podSelector:
    matchLabels:
      {{- include "apportion.selectorLabelsOf" $it | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from: {{ toJson . }}
      ports: [{port: 8080}]
    # Metrics and probes, which name nobody.
    - ports: [{port: 8081}]
{{- end }}
{{- end }}
