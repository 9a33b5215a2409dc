{{- range $name, $role := include "cqrsflow.roles" . | fromYaml }}
{{- $of := dict "root" $ "name" $name "role" $role }}
{{- $full := printf "%s-%s" (include "cqrsflow.fullname" $) $name }}
---
apiVersion: apps/v1
kind: {{ $role.kind }}
metadata:
  name: {{ $full }}
  labels:
    {{- include "cqrsflow.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
spec:
  {{- if eq (include "cqrsflow.autoscaling" $role) "none" }}
  replicas: {{ int $role.replicas }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "cqrsflow.selector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $name }}
  {{- if eq $role.kind "StatefulSet" }}
  serviceName: {{ $full }}-ops
  # Pods do not depend on each other: partitions are assigned to the pods that are running.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $role.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ $role.storage.size }}}}
  {{- else }}
  progressDeadlineSeconds: {{ int $role.progressDeadlineSeconds }}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: {{ $role.maxSurge }}}
  {{- end }}
  template:
    {{- include "cqrsflow.podTemplate" $of | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $full }}
  labels:
    {{- include "cqrsflow.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
spec:
  maxUnavailable: {{ $role.maxUnavailable }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "cqrsflow.selector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $name }}
{{- end }}
