{{- if include "cqrsflow.hasServiceMonitor" . }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "cqrsflow.fullname" . }}
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
    {{- with .Values.monitoring.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "cqrsflow.selector" . | nindent 6 }}
      cqrsflow/port: ops
  targetLabels: [app.kubernetes.io/instance, app.kubernetes.io/component]
  endpoints:
    - port: ops
      path: /metrics
      interval: {{ .Values.monitoring.serviceMonitor.interval }}
{{- end }}
{{- if include "cqrsflow.hasRules" . }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "cqrsflow.fullname" . }}
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
    {{- with .Values.monitoring.rules.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    - name: cqrsflow
      rules:
        {{- range $name, $a := tpl (.Files.Get "files/alerts.yaml") . | fromYaml }}
        - alert: {{ $name }}
          expr: {{ $a.expr | quote }}
          {{- with index $a "for" }}
          for: {{ . }}
          {{- end }}
          labels: {severity: {{ $a.severity | quote }}}
          annotations:
            summary: {{ $a.summary | quote }}
            runbook_url: {{ printf "%s/%s.md" ($.Values.monitoring.rules.runbooks | trimSuffix "/") $a.runbook | quote }}
        {{- end }}
{{- end }}
{{- if .Values.monitoring.dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "cqrsflow.fullname" . }}-dashboard
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
    {{- with .Values.monitoring.dashboard.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  cqrsflow.json: |
    {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
