{{- if .Values.operator.enabled }}
{{- $name := include "apportion.operator" . }}
{{- $templates := include "apportion.operatorTemplates" . }}
{{- if not .Values.fence.enabled }}
{{- fail "fence.enabled: with the operator the GPUFleet decides on the fence; set operator.fleet.migration.mode to Off instead" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "apportion.operatorLabels" . | nindent 4 }}
data:
  templates.yaml: |
    {{- $templates | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "apportion.operatorLabels" . | nindent 4 }}
spec:
  # One at a time. No pod waits for it.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      {{- include "apportion.selectorLabelsOf" (list . "operator") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "apportion.selectorLabelsOf" (list . "operator") | nindent 8 }}
      annotations:
        # The file is read at start.
        checksum/templates: {{ sha256sum $templates }}
    spec:
      {{- include "apportion.operatorPod" . | nindent 6 }}
          ports:
            - name: metrics
              containerPort: 8080
          livenessProbe:
            httpGet:
              path: /healthz
              port: 8081
            periodSeconds: 30
            timeoutSeconds: 5
          volumeMounts:
            - name: templates
              mountPath: /etc/apportion
              readOnly: true
      volumes:
        - name: templates
          configMap:
            name: {{ $name }}
---
apiVersion: fleet.apportion.dev/v1alpha1
kind: GPUFleet
metadata:
  name: default
  labels:
    {{- include "apportion.operatorLabels" . | nindent 4 }}
spec:
  {{- toYaml .Values.operator.fleet | nindent 2 }}
---
# Stops "helm uninstall" while pods hold GPUs, and else removes the GPUFleet while there is still
# an operator to let it go.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "apportion.fullname" . }}-uninstall
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "apportion.operatorLabels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      {{- include "apportion.operatorPod" . | nindent 6 }}
            - --uninstall
            # Helm prints the log, in which the refusal must stand out.
            - -v=0
{{- end }}
