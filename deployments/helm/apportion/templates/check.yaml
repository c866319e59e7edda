# The class of the pods of "apportion check". They displace no pod, and cluster-autoscaler adds no
# node for a priority below -10.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: check.{{ .Values.driverName }}
  labels:
    {{- include "apportion.labelsOf" (list . "check") | nindent 4 }}
value: -100
preemptionPolicy: Never
description: The pods of "apportion check", which never preempt others.

{{- /* "helm test". It is left out of "helm template", with whose output kubectl would run it at once
and keep its roles. */}}
{{- if lookup "v1" "Namespace" "" "kube-system" }}
{{- $hook := dict "root" . "hook" "test" "clusterRules" (include "apportion.testClusterRules" .) "rules" (include "apportion.testRules" .) }}
{{- /* For --logs, Helm up to 4.2 asks for the pod that has the name of each hook, whatever its kind,
and fails if there is none. So the account and the roles are one hook, with the pod's name. */}}
---
apiVersion: v1
kind: List
metadata:
  {{- include "apportion.hookMetadata" (list . "test" -1) | nindent 2 }}
items:
  {{- range include "apportion.hookAccount" $hook | splitList "\n---\n" | compact }}
  - {{ fromYaml . | toJson }}
  {{- end }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "apportion.fullname" . }}-test
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "apportion.labelsOf" (list . "hook") | nindent 4 }}
    apportion.dev/hook: test
    sidecar.istio.io/inject: "false"
  annotations:
    linkerd.io/inject: disabled
    helm.sh/hook: test
    # It stays for its log, until the next test or the uninstall.
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  {{- include "apportion.hookPod" $hook | nindent 2 }}
  containers:
    - name: check
      image: {{ include "apportion.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [/usr/bin/apportion, check]
      args:
        - --namespace={{ .Release.Namespace }}
      resources:
        requests: {cpu: 10m, memory: 64Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
