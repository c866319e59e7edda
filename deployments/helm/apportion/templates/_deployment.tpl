{{/* What the provisioner and the map have in common. All take a list of the context and the
component's name, which is also that of its values. */}}
{{- define "apportion.nameOf" -}}
{{ include "apportion.fullname" (first .) }}-{{ last . }}
{{- end }}

{{- define "apportion.clusterMetadataOf" -}}
metadata:
  name: {{ include "apportion.nameOf" . }}
  labels:
    {{- include "apportion.labelsOf" . | nindent 4 }}
{{- end }}

{{- define "apportion.metadataOf" -}}
{{ include "apportion.clusterMetadataOf" . }}
  namespace: {{ (first .).Release.Namespace }}
{{- end }}

{{/* The rules for reading what a plan depends on. */}}
{{- define "apportion.plannerRules" -}}
- {apiGroups: [""], resources: [pods, nodes, namespaces, persistentvolumeclaims, persistentvolumes, resourcequotas], verbs: [list, watch]}
- {apiGroups: [resource.k8s.io], resources: [resourceclaims, resourceclaimtemplates, resourceslices, deviceclasses, devicetaintrules], verbs: [list, watch]}
- {apiGroups: [apps], resources: [daemonsets], verbs: [list, watch]}
- {apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes], verbs: [list, watch]}
- {apiGroups: [scheduling.k8s.io], resources: [priorityclasses], verbs: [list, watch]}
- {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list, watch]}
{{- end }}

{{/* An account that may read what a plan depends on. It ends in the rules of its ClusterRole. */}}
{{- define "apportion.plannerAccount" -}}
{{ include "apportion.account" . }}
  {{- include "apportion.plannerRules" . | nindent 2 }}
{{- end }}

{{/* An account without permissions. It ends where the rules of its ClusterRole begin. */}}
{{- define "apportion.account" -}}
apiVersion: v1
kind: ServiceAccount
{{ include "apportion.metadataOf" . }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
{{ include "apportion.clusterMetadataOf" . }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ include "apportion.nameOf" . }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "apportion.nameOf" . }}, namespace: {{ (first .).Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
{{ include "apportion.clusterMetadataOf" . }}
rules:
{{- end }}

{{/* A Deployment with the file of instance types. It ends in the arguments of its container. */}}
{{- define "apportion.plannerDeployment" -}}
{{- $all := (first .).Values }}
{{- $own := get $all (last .) }}
{{- $types := toYaml (dict "instanceTypes" $all.newNodes.instanceTypes) -}}
apiVersion: v1
kind: ConfigMap
{{ include "apportion.metadataOf" . }}
data:
  types.yaml: |
    {{- $types | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
{{ include "apportion.metadataOf" . }}
spec:
  replicas: {{ $own.enabled | ternary $own.replicas 1 }}
  selector:
    matchLabels:
      {{- include "apportion.selectorLabelsOf" . | nindent 6 }}
  template:
    metadata:
      {{- /* The file is read at start. */}}
      {{- include "apportion.deploymentPodMetadata" (list (first .) (last .) dict (dict "checksum/types" (sha256sum $types))) | nindent 6 }}
    spec:
      {{- include "apportion.deploymentPodSpec" . | nindent 6 }}
      volumes:
        - name: types
          configMap:
            name: {{ include "apportion.nameOf" . }}
      containers:
        - name: {{ last . }}
          image: {{ include "apportion.image" (first .) | quote }}
          imagePullPolicy: {{ $all.image.pullPolicy }}
          resources: {{ toJson $own.resources }}
          securityContext:
            privileged: false
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: types, mountPath: /etc/apportion, readOnly: true}
          args:
            - --driver-name={{ $all.driverName }}
            {{- include "apportion.newNodeArgs" (first .) | nindent 12 }}
            {{- if $all.newNodes.instanceTypes }}
            - --instance-types=/etc/apportion/types.yaml
            {{- end }}
{{- end }}
