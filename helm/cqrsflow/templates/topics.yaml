{{- if .Values.topics.apply }}
{{- $full := printf "%s-topics" (include "cqrsflow.fullname" .) }}
{{- $roles := include "cqrsflow.roles" . | fromYaml }}
{{- $of := dict "root" . "needs" (list "kafka") "kafka" .Values.kafka }}
# The hook runs before the release has any other objects, so it creates the objects that it needs.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $full }}
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
    app.kubernetes.io/component: topics
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-10"
    helm.sh/hook-delete-policy: before-hook-creation
data:
  config.yaml: |
    {{- mergeOverwrite (include "cqrsflow.config.kafka" $of | fromYaml) (pick (deepCopy .Values.config) "schema_registry") | toYaml | nindent 4 }}
  {{- range $name, $role := $roles }}
  {{ $name }}.yaml: |
    {{- include "cqrsflow.config" (dict "root" $ "name" $name "role" $role) | nindent 4 }}
  {{- end }}
{{- if .Values.serviceAccount.create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "cqrsflow.serviceAccount" . }}-topics
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
    app.kubernetes.io/component: topics
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-10"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    {{- with .Values.serviceAccount.annotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
automountServiceAccountToken: false
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
# Before an upgrade, only the previous revision's policies exist, which may not allow Kafka's new port or address.
# Policies are additive.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $full }}
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
    app.kubernetes.io/component: topics
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-10"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  podSelector:
    matchLabels:
      {{- include "cqrsflow.selector" . | nindent 6 }}
      app.kubernetes.io/component: topics
  policyTypes: [Ingress, Egress]
  egress:
    {{- include "cqrsflow.egress" . | nindent 4 }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $full }}
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
    app.kubernetes.io/component: topics
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "0"
    # Helm 3.18 and newer then print the reason.
    helm.sh/hook-output-log-policy: hook-failed
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: {{ int .Values.topics.backoffLimit }}
  activeDeadlineSeconds: {{ int .Values.topics.deadlineSeconds }}
  # Retrying does not help against wrong settings.
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: {operator: In, values: [2]}
  template:
    metadata:
      labels:
        {{- include "cqrsflow.labels" . | nindent 8 }}
        app.kubernetes.io/component: topics
        {{- with .Values.defaults.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.defaults.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "cqrsflow.pod" . | nindent 6 }}
      {{- with include "cqrsflow.placement" .Values.defaults }}
      {{- . | trim | nindent 6 }}
      {{- end }}
      serviceAccountName: {{ include "cqrsflow.serviceAccount" . }}{{ if .Values.serviceAccount.create }}-topics{{ end }}
      restartPolicy: Never
      containers:
        - name: cqrsflow
          {{- include "cqrsflow.container" . | nindent 10 }}
          args: [topology, apply, --config, /etc/cqrsflow/config/config.yaml]
          {{- with .Values.defaults.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with concat (include "cqrsflow.env" $of | fromYamlArray) .Values.defaults.extraEnv }}
          env: {{- toYaml . | nindent 12 }}
          {{- end }}
          resources: {{- toYaml .Values.defaults.resources | nindent 12 }}
          volumeMounts:
            {{- include "cqrsflow.mounts" $of | nindent 12 }}
            {{- with .Values.defaults.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        # Checks the settings of every role before a running pod is replaced by one that cannot start. It is not an init
        # container, because Helm does not print the logs of init containers.
        - name: settings
          {{- include "cqrsflow.container" . | nindent 10 }}
          args:
            - config
            - check
            {{- range $name := keys $roles | sortAlpha }}
            - /etc/cqrsflow/config/{{ $name }}.yaml
            {{- end }}
          {{- with .Values.defaults.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with concat (include "cqrsflow.env" $of | fromYamlArray) .Values.defaults.extraEnv }}
          env: {{- toYaml . | nindent 12 }}
          {{- end }}
          resources: {{- toYaml .Values.defaults.resources | nindent 12 }}
          volumeMounts:
            {{- include "cqrsflow.mounts" $of | nindent 12 }}
            {{- with .Values.defaults.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- include "cqrsflow.volumes" (dict "root" . "needs" (list "kafka") "kafka" .Values.kafka "config" $full "scratch" .Values.defaults.scratchSize "claim" false) | nindent 8 }}
        {{- with .Values.defaults.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
