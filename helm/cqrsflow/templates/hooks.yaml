{{- /* Helm runs these Jobs before it creates or changes any other object of the revision. So each Job has its own copies
of the objects that it needs.

The topics must exist before the other objects, because Helm waits for pods that wait for the topics. The read models are
not built at an installation, where no old pod could wait for them. No Job migrates the tables: the roles do that
themselves, under a lock, as they must without Helm. */ -}}
{{- $full := include "cqrsflow.fullname" . }}
{{- $roles := include "cqrsflow.roles" . | fromYaml }}
{{- $migrates := include "cqrsflow.migrates" . }}
{{- if and .Values.serviceAccount.create (or .Values.topics.apply $migrates) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "cqrsflow.hook.serviceAccount" . }}
  {{- include "cqrsflow.hook.prerequisite" (dict "root" . "name" "hooks" "events" "pre-install,pre-upgrade,pre-rollback") | nindent 2 }}
    {{- with .Values.serviceAccount.annotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
automountServiceAccountToken: false
{{- end }}

{{- if .Values.topics.apply }}
{{- /* A rollback needs no Job, because topics are never deleted. */}}
{{- $role := merge (dict "needs" (list "kafka") "kafka" .Values.kafka) .Values.defaults }}
{{- $hook := dict "root" . "name" "topics" "events" "pre-install,pre-upgrade" "weight" 0 "role" $role }}
{{- /* The Job does not mount the files of the roles. */}}
{{- $check := list "config" "check" "--settings-only" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $full }}-topics
  {{- include "cqrsflow.hook.prerequisite" $hook | nindent 2 }}
data:
  config.yaml: |
    {{- mergeOverwrite (include "cqrsflow.config.kafka" (dict "root" . "kafka" .Values.kafka) | fromYaml) (pick (deepCopy .Values.config) "schema_registry") | toYaml | nindent 4 }}
  {{- range $name, $checked := $roles }}
  {{- $check = append $check (printf "/etc/cqrsflow/config/%s.yaml" $name) }}
  {{ $name }}.yaml: |
    {{- include "cqrsflow.config" (dict "root" $ "name" $name "role" $checked) | nindent 4 }}
  {{- end }}
{{- include "cqrsflow.hook.networkPolicy" $hook }}
---
{{ include "cqrsflow.hook.job" $hook }}
spec:
  backoffLimit: {{ int .Values.topics.backoffLimit }}
  activeDeadlineSeconds: {{ int .Values.topics.deadlineSeconds }}
  # Retrying does not help against wrong settings.
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: {operator: In, values: [2]}
  {{- /* The container settings checks the settings of every role before a running pod is replaced by one that cannot
  start. It is not an init container, because Helm does not print the logs of init containers. */}}
  {{- $apply := list "topology" "apply" "--config" "/etc/cqrsflow/config/config.yaml" }}
  template:
    {{- include "cqrsflow.hook.podTemplate" (set $hook "containers" (dict "cqrsflow" $apply "settings" $check)) | nindent 4 }}
{{- end }}

{{- if $migrates }}
{{- /* In a rollback, Helm runs the hooks of the revision to which it returns, with that revision's image. */}}
{{- $hook := dict "root" . "name" "migrate" "events" "pre-upgrade,pre-rollback" "weight" 10 "role" $roles.project }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $full }}-migrate
  {{- include "cqrsflow.hook.prerequisite" $hook | nindent 2 }}
data:
  config.yaml: |
    {{- include "cqrsflow.config" (dict "root" . "name" "project" "role" $roles.project) | nindent 4 }}
{{- with .Values.policies.files }}
{{- $_ := set $hook "policies" (printf "%s-migrate-policies" $full) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $hook.policies }}
  {{- include "cqrsflow.hook.prerequisite" $hook | nindent 2 }}
data: {{- toYaml . | nindent 2 }}
{{- end }}
{{- include "cqrsflow.hook.networkPolicy" $hook }}
---
{{ include "cqrsflow.hook.job" $hook }}
spec:
  # There is no deadline, because a rebuild can take hours. The command itself waits for unavailable servers, so a
  # failure needs an operator. Only a pod that Kubernetes has evicted is replaced, and its successor continues.
  backoffLimit: 0
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget, status: "True"}]
  {{- $migrate := list "migrate" "--no-topics" "--config" "/etc/cqrsflow/config/config.yaml" }}
  {{- with .Values.migrate.compareTimeout }}{{ $migrate = concat $migrate (list "--compare-timeout" .) }}{{ end }}
  {{- if .Values.migrate.acceptPartial }}{{ $migrate = append $migrate "--accept-partial" }}{{ end }}
  {{- with .Values.migrate.accept }}{{ $migrate = concat $migrate (list "--accept" (join "," .)) }}{{ end }}
  template:
    {{- include "cqrsflow.hook.podTemplate" (set $hook "containers" (dict "cqrsflow" $migrate)) | nindent 4 }}
{{- end }}
