{{/* Whether to create an object of the Prometheus operator. Called with root, enabled (true, false or auto) and kind. */}}
{{- define "cqrsflow.isMonitored" -}}
{{- $hasOperator := .root.Capabilities.APIVersions.Has (printf "monitoring.coreos.com/v1/%s" .kind) -}}
{{- if ternary $hasOperator .enabled (eq (toString .enabled) "auto") }}yes{{ end -}}
{{- end -}}

{{- define "cqrsflow.hasServiceMonitor" -}}
{{- include "cqrsflow.isMonitored" (dict "root" . "enabled" .Values.monitoring.serviceMonitor.enabled "kind" "ServiceMonitor") -}}
{{- end -}}

{{- define "cqrsflow.hasRules" -}}
{{- include "cqrsflow.isMonitored" (dict "root" . "enabled" .Values.monitoring.rules.enabled "kind" "PrometheusRule") -}}
{{- end -}}
