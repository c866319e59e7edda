{{- if .Values.webhook.enabled }}
{{- $name := include "apportion.webhook" . }}
{{- $port := .Values.webhook.port | int }}
{{- $metricsPort := .Values.webhook.metricsPort | int }}
{{- if eq $port $metricsPort }}
{{- fail (printf "webhook.port and webhook.metricsPort are both %d: specify different ports" $port) }}
{{- end }}
{{- if and .Values.webhook.hostNetwork (has 10250 (list $port $metricsPort)) }}
{{- fail "webhook.hostNetwork: port 10250 of the host is the kubelet's; specify another webhook.port or webhook.metricsPort" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "apportion.webhookLabels" . | nindent 4 }}
spec:
  replicas: {{ .Values.webhook.replicas }}
  {{- if .Values.webhook.hostNetwork }}
  # A new pod may need the ports of the one that it replaces.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  {{- end }}
  selector:
    matchLabels:
      {{- include "apportion.webhookSelectorLabels" . | nindent 6 }}
  template:
    metadata:
      {{- include "apportion.deploymentPodMetadata" (list . "webhook" dict dict) | nindent 6 }}
    spec:
      {{- include "apportion.deploymentPodSpec" (list . "webhook") | nindent 6 }}
      {{- if not .Values.webhook.priorityClassName }}
      priorityClassName: {{ $name }}
      {{- end }}
      {{- if .Values.webhook.hostNetwork }}
      hostNetwork: true
      {{- end }}
      containers:
        - name: webhook
          image: {{ include "apportion.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/usr/bin/apportion-webhook]
          args:
            - --driver-name={{ .Values.driverName }}
            {{- if .Values.webhook.certManager.enabled }}
            - --certificate-dir=/certificates
            {{- else }}
            - --namespace={{ .Release.Namespace }}
            - --service-name={{ $name }}
            - --secret-name={{ $name }}
            - --configuration-name={{ $name }}
            - --certificate-lifetime={{ .Values.webhook.certificateLifetime }}
            {{- end }}
            {{- include "apportion.fillTokenArgs" . | nindent 12 }}
            - --translate=true
            {{- if .Values.memoryQuota.enabled }}
            - --memory-quota=true
            {{- end }}
            {{- if .Values.packing.enabled }}
            - --packing=true
            {{- end }}
            - --address=:{{ $port }}
            - --metrics-address=:{{ $metricsPort }}
            - --logging-format={{ .Values.logging.format }}
            - -v={{ .Values.logging.verbosity }}
          ports:
            - name: https
              containerPort: {{ $port }}
            - name: metrics
              containerPort: {{ $metricsPort }}
          livenessProbe:
            httpGet:
              path: /healthz
              port: metrics
            periodSeconds: 30
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:
              # API servers may call it until they know that it ends.
              sleep:
                seconds: 5
          {{- with .Values.webhook.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            privileged: false
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          terminationMessagePolicy: FallbackToLogsOnError
          {{- if .Values.webhook.certManager.enabled }}
          volumeMounts:
            - name: certificates
              mountPath: /certificates
              readOnly: true
      volumes:
        - name: certificates
          secret:
            secretName: {{ $name }}-tls
          {{- end }}
{{- if not .Values.webhook.priorityClassName }}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
{{ include "apportion.clusterMetadataOf" (list . "webhook") }}
value: 1000000000
preemptionPolicy: Never
description: Apportion's webhook, which workloads cannot preempt, and which never preempts them.
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "apportion.webhookLabels" . | nindent 4 }}
spec:
  selector:
    {{- include "apportion.webhookSelectorLabels" . | nindent 4 }}
  ports:
    - name: https
      port: 443
      targetPort: https
{{- if not .Values.webhook.certManager.enabled }}
---
# The webhook fills it with its certificates, which all replicas share. It may not
# make Secrets by itself: that would be a right over all names.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "apportion.webhookLabels" . | nindent 4 }}
type: Opaque
{{- end }}
{{- if gt (int .Values.webhook.replicas) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "apportion.webhookLabels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "apportion.webhookSelectorLabels" . | nindent 6 }}
{{- end }}
{{- end }}
