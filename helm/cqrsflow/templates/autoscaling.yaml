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
    {{- range $role.autoscaling.groups }}
    {{- if or $.Values.elasticsearch.urls (not (contains "_search." .group)) }}{{/* otherwise no consumer uses this group */}}
    - type: kafka
      metadata:
        bootstrapServers: {{ join "," $.Values.kafka.brokers | quote }}
        consumerGroup: {{ printf "%s.%s" $.Values.prefix .group | quote }}
        topic: {{ printf "%s.%s" $.Values.prefix .topic | quote }}
        lagThreshold: {{ int $role.autoscaling.lagThreshold | quote }}
        # Transaction markers leave a lag of one in each partition, even if there is nothing to do.
        activationLagThreshold: {{ int ($role.autoscaling.activationLagThreshold | default (include "cqrsflow.maxPartitions" $)) | quote }}
        offsetResetPolicy: earliest
      {{- with $role.autoscaling.authenticationRef }}
      authenticationRef: {name: {{ . | quote }}}
      {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
