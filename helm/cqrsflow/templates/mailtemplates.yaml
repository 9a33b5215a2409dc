{{- if .Values.identity.mailTemplates.files }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "cqrsflow.mailTemplates" . }}
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
data: {{- toJson .Values.identity.mailTemplates.files | nindent 2 }}
{{- end }}
