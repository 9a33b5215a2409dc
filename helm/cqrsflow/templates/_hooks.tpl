{{/* The parts that the Jobs in hooks.yaml share. Unless a comment says otherwise, a template is called with root, name,
events (when Helm runs the Job), weight (lower ones run first) and role (whose settings the pod has). */}}

{{/* Not empty if the release has the Job that builds the read models. A standby, whose role project has no pods, must
not build any. Called with the root. */}}
{{- define "cqrsflow.migrates" -}}
{{- with get (include "cqrsflow.roles" . | fromYaml) "project" -}}
{{- $hasPods := or (gt (int .replicas) 0) (ne .autoscaling.type "none") -}}
{{- if and $.Values.migrate.enabled $hasPods }}true{{ end -}}
{{- end -}}
{{- end -}}

{{/* The name of the ServiceAccount of both Jobs. Called with the root. */}}
{{- define "cqrsflow.hook.serviceAccount" -}}
{{- include "cqrsflow.serviceAccount" . }}{{ if .Values.serviceAccount.create }}-hooks{{ end -}}
{{- end -}}

{{- define "cqrsflow.hook.labels" -}}
{{ include "cqrsflow.labels" .root }}
app.kubernetes.io/component: {{ .name }}
{{- end -}}

{{/* The labels and annotations of an object that a Job needs. It has no policy hook-succeeded, with which Helm would
also delete it at its timeout, while the Job is still running. */}}
{{- define "cqrsflow.hook.prerequisite" -}}
labels:
  {{- include "cqrsflow.hook.labels" . | nindent 2 }}
annotations:
  helm.sh/hook: {{ .events }}
  helm.sh/hook-weight: "-10"
  helm.sh/hook-delete-policy: before-hook-creation
{{- end -}}

{{- define "cqrsflow.hook.networkPolicy" -}}
{{- if .root.Values.networkPolicy.enabled }}
---
# The policies of the running revision may not allow a server's new port or address. Policies are additive.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "cqrsflow.fullname" .root }}-{{ .name }}
  {{- include "cqrsflow.hook.prerequisite" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "cqrsflow.selector" .root | nindent 6 }}
      app.kubernetes.io/component: {{ .name }}
  policyTypes: [Ingress, Egress]
  egress:
    {{- include "cqrsflow.egress" .root | nindent 4 }}
    {{- with include "cqrsflow.storeEgress" (dict "root" .root "needs" .role.needs) }}
    {{- . | trim | nindent 4 }}
    {{- end }}
{{- end }}
{{- end -}}

{{/* A Job without its spec. */}}
{{- define "cqrsflow.hook.job" -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "cqrsflow.fullname" .root }}-{{ .name }}
  labels:
    {{- include "cqrsflow.hook.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ .events }}
    helm.sh/hook-weight: {{ quote .weight }}
    # Helm 3.18 and newer then print the reason.
    helm.sh/hook-output-log-policy: hook-failed
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end -}}

{{/* The template of a Job's pod. Also called with containers (their arguments by name), and optionally with policies, as
cqrsflow.volumes is. */}}
{{- define "cqrsflow.hook.podTemplate" -}}
{{- $of := dict "root" .root "needs" .role.needs "kafka" .role.kafka -}}
metadata:
  labels:
    {{- include "cqrsflow.hook.labels" . | nindent 4 }}
    {{- with .role.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .role.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "cqrsflow.pod" .root | nindent 2 }}
  {{- with include "cqrsflow.placement" .role }}
  {{- . | trim | nindent 2 }}
  {{- end }}
  serviceAccountName: {{ include "cqrsflow.hook.serviceAccount" .root }}
  terminationGracePeriodSeconds: {{ int .role.terminationGracePeriodSeconds }}
  restartPolicy: Never
  containers:
    {{- range $name, $args := .containers }}
    - name: {{ $name }}
      {{- include "cqrsflow.container" $.root | nindent 6 }}
      args: {{ toJson $args }}
      {{- with $.role.envFrom }}
      envFrom: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with concat (include "cqrsflow.env" $of | fromYamlArray) $.role.extraEnv }}
      env: {{- toYaml . | nindent 8 }}
      {{- end }}
      resources: {{- toYaml $.role.resources | nindent 8 }}
      volumeMounts:
        {{- include "cqrsflow.mounts" $of | nindent 8 }}
        {{- with $.role.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- end }}
  volumes:
    {{- $config := printf "%s-%s" (include "cqrsflow.fullname" .root) .name }}
    {{- include "cqrsflow.volumes" (merge (dict "config" $config "policies" (get . "policies") "scratch" .role.scratchSize "claim" false) $of) | nindent 4 }}
    {{- with .role.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end -}}
