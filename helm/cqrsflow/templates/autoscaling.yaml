{{- range $name, $role := include "cqrsflow.roles" . | fromYaml }}
{{- $full := printf "%s-%s" (include "cqrsflow.fullname" $) $name }}
{{- $scaling := include "cqrsflow.autoscaling" $role }}
{{- if eq $scaling "hpa" }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $full }}
  labels:
    {{- include "cqrsflow.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: {{ $role.kind }}, name: {{ $full }}}
  minReplicas: {{ int $role.autoscaling.minReplicas }}
  maxReplicas: {{ int $role.autoscaling.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: {{ int $role.autoscaling.targetCPU }}}
{{- else if eq $scaling "keda" }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: {{ $full }}
  labels:
    {{- include "cqrsflow.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: {{ $role.kind }}, name: {{ $full }}}
  minReplicaCount: {{ int $role.autoscaling.minReplicas }}
  maxReplicaCount: {{ int $role.autoscaling.maxReplicas }}
  triggers:
    # Kafka's trigger would need the names of the consumer groups, which change with each rebuild.
    - type: prometheus
      metadata:
        {{- $pods := printf `{namespace="%s",pod=~"%s-[a-z0-9]+(-[a-z0-9]+)?"}` $.Release.Namespace $full }}
        serverAddress: {{ $role.autoscaling.prometheusURL | quote }}
        query: >-
          sum(max by (consumer, version, aggregate, source, partition) (cqrsflow_consumer_lag_records{{ $pods }})
          unless on (consumer) cqrsflow_consumer_paused{{ $pods }} == 1
          unless on (consumer) cqrsflow_consumer_failing{{ $pods }} == 1)
        threshold: {{ int $role.autoscaling.lagThreshold | quote }}
        {{- with $role.autoscaling.triggerMetadata }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $role.autoscaling.authenticationRef }}
      authenticationRef: {name: {{ . | quote }}}
      {{- end }}
{{- end }}
{{- end }}
