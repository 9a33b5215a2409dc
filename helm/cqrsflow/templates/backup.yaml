{{- if include "cqrsflow.hasBackup" . }}
{{- $full := printf "%s-backup" (include "cqrsflow.fullname" .) }}
{{- $of := dict "root" . "needs" (list "kafka" "postgres") "kafka" .Values.kafka }}
{{- /* A backup copies the keys of personal data without unwrapping them, so its pod gets no wrapping key. */}}
{{- $keysClaim := .Values.backup.keysExistingClaim }}
{{- /* These keys encrypt the file of the user accounts. */}}
{{- $identity := .Values.identity }}
{{- $accountsEnv := list }}
{{- with $identity.existingSecret }}
{{- $accountsEnv = list (dict "name" "CQRSFLOW_IDENTITY_KEYS" "valueFrom" (dict "secretKeyRef" (dict "name" . "key" $identity.keysKey))) }}
{{- end }}
{{- /* The processor's deduplication window and its limit for events determine what a backup contains. */}}
{{- $config := mergeOverwrite (include "cqrsflow.config.kafka" $of | fromYaml) (pick (deepCopy .Values.config) "kafka" "postgres" "processor")
    (pick (deepCopy (dig "config" dict (.Values.roles.command | default dict))) "processor") }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $full }}
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
    app.kubernetes.io/component: backup
data:
  config.yaml: |
    {{- toYaml $config | nindent 4 }}
{{- if .Values.networkPolicy.enabled }}
---
# PostgreSQL has the dead-letter queues of subscribers, and the state of features such as inbound topics.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $full }}
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "cqrsflow.selector" . | nindent 6 }}
      app.kubernetes.io/component: backup
  policyTypes: [Egress]
  egress:
    {{- include "cqrsflow.storeEgress" $of | trim | nindent 4 }}
{{- end }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $full | trunc 52 | trimSuffix "-" }}
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
    app.kubernetes.io/component: backup
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A retry keeps the data that has already been copied.
      backoffLimit: 3
      template:
        metadata:
          labels:
            {{- include "cqrsflow.labels" . | nindent 12 }}
            app.kubernetes.io/component: backup
            {{- with .Values.defaults.podLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.defaults.podAnnotations }}
          annotations: {{- toYaml . | nindent 12 }}
          {{- end }}
        spec:
          {{- include "cqrsflow.pod" . | nindent 10 }}
          {{- with include "cqrsflow.placement" .Values.defaults }}
          {{- . | trim | nindent 10 }}
          {{- end }}
          serviceAccountName: {{ include "cqrsflow.serviceAccount" . }}
          restartPolicy: Never
          containers:
            - name: cqrsflow
              {{- include "cqrsflow.container" . | nindent 14 }}
              args: [backup, /backup/events, {{ if $keysClaim }}--key-file, /backup-keys/personal-data.keys, {{ if $identity.existingSecret }}--accounts-file, /backup-keys/accounts, {{ end }}{{ end }}--config, /etc/cqrsflow/config/config.yaml]
              {{- with .Values.defaults.envFrom }}
              envFrom: {{- toYaml . | nindent 16 }}
              {{- end }}
              env: {{- concat (include "cqrsflow.env" $of | fromYamlArray) $accountsEnv .Values.defaults.extraEnv | toYaml | nindent 16 }}
              resources: {{- toYaml .Values.defaults.resources | nindent 16 }}
              volumeMounts:
                {{- include "cqrsflow.mounts" $of | nindent 16 }}
                {{- with .Values.defaults.extraVolumeMounts }}
                {{- toYaml . | nindent 16 }}
                {{- end }}
                - {name: backup, mountPath: /backup}
                {{- if $keysClaim }}
                - {name: backup-keys, mountPath: /backup-keys}
                {{- end }}
          volumes:
            {{- include "cqrsflow.volumes" (merge (dict "config" $full "scratch" .Values.defaults.scratchSize "claim" false) $of) | nindent 12 }}
            {{- with .Values.defaults.extraVolumes }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            - name: backup
              persistentVolumeClaim: {claimName: {{ required "backup.schedule needs backup.existingClaim, the volume for the files" .Values.backup.existingClaim | quote }}}
            {{- with $keysClaim }}
            - name: backup-keys
              persistentVolumeClaim: {claimName: {{ quote . }}}
            {{- end }}
{{- end }}
