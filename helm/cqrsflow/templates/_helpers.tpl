{{- define "cqrsflow.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 36 | trimSuffix "-" -}}
{{- end -}}

{{/* The name has at most 36 characters. A StatefulSet adds a hash to a label, which leaves 52 characters for this name
and the role's name (up to 15 characters). */}}
{{- define "cqrsflow.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- include "cqrsflow.shorten" .Values.fullnameOverride -}}
{{- else if contains (include "cqrsflow.name" .) .Release.Name -}}
{{- include "cqrsflow.shorten" .Release.Name -}}
{{- else -}}
{{- include "cqrsflow.shorten" (printf "%s-%s" .Release.Name (include "cqrsflow.name" .)) -}}
{{- end -}}
{{- end -}}

{{/* Limits a name to 36 characters. A longer name ends in a hash, so that two releases never share their objects. */}}
{{- define "cqrsflow.shorten" -}}
{{- if gt (len .) 36 -}}
{{- printf "%s-%s" (regexReplaceAll "[-.]+$" (trunc 27 .) "") (sha256sum . | trunc 8) -}}
{{- else -}}
{{- trimSuffix "-" . -}}
{{- end -}}
{{- end -}}

{{- define "cqrsflow.selector" -}}
app.kubernetes.io/name: {{ include "cqrsflow.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "cqrsflow.labels" -}}
{{ include "cqrsflow.selector" . }}
app.kubernetes.io/version: {{ .Values.image.tag | default .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "cqrsflow.image" -}}
{{- if .Values.image.digest -}}
{{ .Values.image.repository }}@{{ .Values.image.digest }}
{{- else -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}
{{- end -}}

{{- define "cqrsflow.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{- .Values.serviceAccount.name | default (include "cqrsflow.fullname" .) -}}
{{- else -}}
{{- .Values.serviceAccount.name | default "default" -}}
{{- end -}}
{{- end -}}

{{/* The enabled roles by name, each merged over the defaults, as YAML. Fails if any value is invalid. */}}
{{- define "cqrsflow.roles" -}}
{{- $absent := dict "http" false "allowPlainHTTP" false "config" dict "kafka" .Values.kafka
    "storage" (dict "size" "" "className" "")
    "service" (dict "type" "ClusterIP" "port" 80 "annotations" dict)
    "ingress" (dict "enabled" false "className" "" "annotations" dict "hosts" list "paths" (list "/") "tls" list)
    "httpRoute" (dict "enabled" false "annotations" dict "parentRefs" list "hosts" list "paths" (list "/"))
    "autoscaling" (dict "type" "none" "minReplicas" 1 "maxReplicas" 8 "targetCPU" 70 "lagThreshold" 5000
      "prometheusURL" "" "authenticationRef" "" "triggerMetadata" dict) -}}
{{- $roles := dict -}}
{{- range $name, $role := .Values.roles -}}
{{- if and $role (dig "enabled" true $role) -}}
{{- $_ := set $roles $name (mergeOverwrite (deepCopy $absent) (deepCopy $.Values.defaults) (deepCopy $role)) -}}
{{- end -}}
{{- end -}}
{{- /* These roles encrypt or decrypt events, with keys that are in PostgreSQL. */ -}}
{{- range $name, $role := pick $roles "command" "react" "project" "api" -}}
{{- if $.Values.personalData.existingSecret -}}
{{- $_ := set $role "needs" (concat $role.needs (list "postgres" "personalData") | uniq) -}}
{{- end -}}
{{- end -}}
{{- include "cqrsflow.validate" (dict "root" . "roles" $roles) -}}
{{- range $roles -}}
{{- if not (has "kafka" .needs) -}}
{{- $_ := set . "kafka" (dict "brokers" list "tls" (dict "enabled" false) "sasl" (dict "mechanism" "none")) -}}
{{- end -}}
{{- end -}}
{{- $roles | toYaml -}}
{{- end -}}

{{/* The kind of autoscaling: none, hpa or keda. */}}
{{- define "cqrsflow.autoscaling" -}}
{{- .autoscaling.type -}}
{{- end -}}

{{/* The settings of Kafka and its topics. Except for the login, they are the same wherever `cqrsflow topology` runs.
Called with root and kafka. */}}
{{- define "cqrsflow.config.kafka" -}}
prefix: {{ .root.Values.prefix }}
partitions: {{ int .root.Values.topics.partitions }}
{{- with .root.Values.topics.logPartitions }}
log_partitions: {{ toJson . }}
{{- end }}
replication: {{ int .root.Values.topics.replication }}
command_retention: {{ .root.Values.topics.commandRetention | quote }}
kafka:
  brokers: {{ .kafka.brokers | toJson }}
  {{- with .kafka.tls }}
  {{- if .enabled }}
  tls:
    enabled: true
    {{- if .caSecret }}
    ca_file: /etc/cqrsflow/kafka-ca/{{ .caKey }}
    {{- else if and .existingSecret .caKey }}
    ca_file: /etc/cqrsflow/kafka-tls/{{ .caKey }}
    {{- end }}
    {{- if .certKey }}
    cert_file: /etc/cqrsflow/kafka-tls/{{ .certKey }}
    key_file: /etc/cqrsflow/kafka-tls/{{ .keyKey }}
    {{- end }}
  {{- end }}
  {{- end }}
  {{- with .kafka.sasl }}
  {{- if ne .mechanism "none" }}
  sasl:
    mechanism: {{ .mechanism }}
    {{- if include "cqrsflow.tokenFile" . }}
    token_file: /etc/cqrsflow/kafka-sasl/{{ .tokenKey }}
    {{- else }}
    username: {{ .username | quote }}
    {{- end }}
    {{- range $key, $value := dict "token_url" .tokenURL "scopes" .scopes "extensions" .extensions }}
    {{- with $value }}
    {{ $key }}: {{ toJson . }}
    {{- end }}
    {{- end }}
  {{- end }}
  {{- end }}
{{- end -}}

{{/* The URL of a role for other roles of this release; empty if the role is disabled. Called with root and name. */}}
{{- define "cqrsflow.url" -}}
{{- with get .root.Values.roles .name -}}
{{- if dig "enabled" true . -}}
{{- printf "http://%s-%s:%d" (include "cqrsflow.fullname" $.root) $.name (int (dig "service" "port" 80 .)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The name of the ConfigMap with policies; empty if the built-in policies apply. */}}
{{- define "cqrsflow.policies" -}}
{{- with .Values.policies -}}
{{- .existingConfigMap | default (ternary (printf "%s-policies" (include "cqrsflow.fullname" $)) "" (not (empty .files))) -}}
{{- end -}}
{{- end -}}

{{/* The name of the ConfigMap with mail templates; empty if the built-in texts apply. */}}
{{- define "cqrsflow.mailTemplates" -}}
{{- with .Values.identity.mailTemplates -}}
{{- .existingConfigMap | default (ternary (printf "%s-mail-templates" (include "cqrsflow.fullname" $)) "" (not (empty .files))) -}}
{{- end -}}
{{- end -}}

{{/* The settings of a role. Called with root, name, role. */}}
{{- define "cqrsflow.config" -}}
{{- $config := include "cqrsflow.config.kafka" (dict "root" .root "kafka" .role.kafka) | fromYaml -}}
{{- $_ := set $config "roles" (list .name) -}}
{{- $_ := set $config "system" (printf "%s.%s" .root.Release.Namespace .root.Release.Name) -}}
{{- $_ := set $config "log" (dict "level" .root.Values.logLevel "format" "json") -}}
{{- $_ := set $config "data" "/data" -}}
{{- $_ := set $config "http" (dict "addr" ":8080") -}}
{{- /* ops.url and server are for commands in the pod: kubectl exec … -- cqrsflow. */ -}}
{{- $_ := set $config "ops" (dict "addr" ":9080" "url" "http://127.0.0.1:9080") -}}
{{- if has .name (list "gateway" "api") -}}
{{- $_ := set $config "server" "http://127.0.0.1:8080" -}}
{{- end -}}
{{- /* The process waits for servers and topics itself. An init container would need an image with a shell, and would
not show on /readyz. */ -}}
{{- $_ := set $config "start_wait" (printf "%ds" (int .root.Values.startWaitSeconds)) -}}
{{- if and (has "elasticsearch" .role.needs) .root.Values.elasticsearch.urls -}}
{{- $es := dict "url" .root.Values.elasticsearch.urls -}}
{{- if .root.Values.elasticsearch.caSecret -}}
{{- $_ := set $es "ca_file" (printf "/etc/cqrsflow/elasticsearch-ca/%s" .root.Values.elasticsearch.caKey) -}}
{{- end -}}
{{- $_ := set $config "elasticsearch" $es -}}
{{- end -}}
{{- if has "identity" .role.needs -}}
{{- with .root.Values.identity -}}
{{- $users := dict "issuer" .issuer "public_url" .publicURL "product" .product "token_keys" "/etc/cqrsflow/token-keys" "mail_from" .mailFrom "mail_language" .mailLanguage -}}
{{- if include "cqrsflow.mailTemplates" $.root -}}
{{- $_ := set $users "mail_templates" "/etc/cqrsflow/mail-templates" -}}
{{- end -}}
{{- with .smtp -}}
{{- if .addr -}}
{{- $smtp := dict "addr" .addr "username" .username -}}
{{- range $key, $value := dict "encryption" .encryption "helo" .helo -}}
{{- if $value -}}
{{- $_ := set $smtp $key $value -}}
{{- end -}}
{{- end -}}
{{- if .caSecret -}}
{{- $_ := set $smtp "ca_file" (printf "/etc/cqrsflow/smtp-ca/%s" .caKey) -}}
{{- end -}}
{{- $_ := set $users "smtp" $smtp -}}
{{- end -}}
{{- end -}}
{{- $_ := set $config "identity" $users -}}
{{- end -}}
{{- end -}}
{{- if eq .name "command" -}}
{{- $_ := set $config "processor" (dict "follow" true) -}}
{{- end -}}
{{- if eq .name "gateway" -}}
{{- $gateway := dict -}}
{{- range $backend := list "api" "identity" -}}
{{- with include "cqrsflow.url" (dict "root" $.root "name" $backend) -}}
{{- $_ := set $gateway $backend . -}}
{{- end -}}
{{- end -}}
{{- $_ := set $config "gateway" $gateway -}}
{{- end -}}
{{- if and (has .name (list "gateway" "api")) .root.Values.identity.issuer -}}
{{- $verifies := dict "issuer" .root.Values.identity.issuer "jwks_url" .root.Values.identity.jwksURL -}}
{{- if not .root.Values.identity.jwksURL -}}
{{- /* Plain http, because pods have no certificates. The role identity signs its response with the principals' keys. */ -}}
{{- $_ := set $verifies "jwks_url" (printf "%s/.well-known/jwks.json" (include "cqrsflow.url" (dict "root" .root "name" "identity"))) -}}
{{- end -}}
{{- $_ := set $config "identity" $verifies -}}
{{- end -}}
{{- if and .root.Values.oidc.providers (has .name (list "gateway" "api" "identity")) -}}
{{- $_ := set $config "oidc" (dict "providers" "/etc/cqrsflow/config/providers.yaml") -}}
{{- end -}}
{{- if has "principals" .role.needs -}}
{{- $policy := dict "mode" .root.Values.policies.mode -}}
{{- if include "cqrsflow.policies" .root -}}
{{- $_ := set $policy "dir" "/etc/cqrsflow/policies" -}}
{{- end -}}
{{- with .root.Values.policies.anonymousRoles -}}
{{- $_ := set $policy "anonymous_roles" . -}}
{{- end -}}
{{- $_ := set $config "policy" $policy -}}
{{- end -}}
{{- /* The role project only checks that the services have reply topics. */ -}}
{{- if and (has .name (list "command" "project")) .root.Values.principals.trustedTopics -}}
{{- $_ := set $config "principal" (dict "trusted_topics" (join " " .root.Values.principals.trustedTopics)) -}}
{{- end -}}
{{- mergeOverwrite $config (deepCopy .root.Values.config) (deepCopy .role.config) | toYaml -}}
{{- end -}}

{{/* Not empty if the login to Kafka is a token in a Secret. Called with kafka.sasl. */}}
{{- define "cqrsflow.tokenFile" -}}
{{- if and (eq .mechanism "oauthbearer") (not .tokenURL) }}true{{ end -}}
{{- end -}}

{{/* The environment of a container. Called with root, needs and kafka, and with the name of the role if there is one. */}}
{{- define "cqrsflow.env" -}}
{{- if and (has "kafka" .needs) (ne .kafka.sasl.mechanism "none") (not (include "cqrsflow.tokenFile" .kafka.sasl)) }}
- name: CQRSFLOW_KAFKA_SASL_PASSWORD
  valueFrom:
    secretKeyRef: {name: {{ .kafka.sasl.existingSecret | quote }}, key: {{ .kafka.sasl.passwordKey | quote }}}
{{- end }}
{{- if has "postgres" .needs }}
- name: CQRSFLOW_POSTGRES_URL
  valueFrom:
    secretKeyRef: {name: {{ .root.Values.postgres.existingSecret | quote }}, key: {{ .root.Values.postgres.urlKey | quote }}}
{{- with .root.Values.postgres.directURLKey }}
- name: CQRSFLOW_POSTGRES_DIRECT_URL
  valueFrom:
    secretKeyRef: {name: {{ $.root.Values.postgres.existingSecret | quote }}, key: {{ . | quote }}}
{{- end }}
{{- if .root.Values.postgres.caSecret }}
{{- /* libpq's variable for sslrootcert, which applies if the URL has none. */}}
- {name: PGSSLROOTCERT, value: "/etc/cqrsflow/postgres-ca/{{ .root.Values.postgres.caKey }}"}
{{- end }}
{{- end }}
{{- if and (has "elasticsearch" .needs) .root.Values.elasticsearch.existingSecret }}
- name: CQRSFLOW_ELASTICSEARCH_API_KEY
  valueFrom:
    secretKeyRef: {name: {{ .root.Values.elasticsearch.existingSecret | quote }}, key: {{ .root.Values.elasticsearch.apiKeyKey | quote }}}
{{- end }}
{{- if and (has "principals" .needs) .root.Values.principals.existingSecret }}
- name: CQRSFLOW_PRINCIPAL_KEYS
  valueFrom:
    secretKeyRef: {name: {{ .root.Values.principals.existingSecret | quote }}, key: {{ .root.Values.principals.keysKey | quote }}}
{{- end }}
{{- if and (eq (get . "name") "command") .root.Values.principals.serviceKeysKey }}
- name: CQRSFLOW_PRINCIPAL_SERVICE_KEYS
  valueFrom:
    secretKeyRef: {name: {{ required "principals.serviceKeysKey is set: set principals.existingSecret to the Secret that has this key" .root.Values.principals.existingSecret | quote }}, key: {{ .root.Values.principals.serviceKeysKey | quote }}}
{{- end }}
{{- if and (has "personalData" .needs) .root.Values.personalData.existingSecret }}
- name: CQRSFLOW_PERSONAL_DATA_KEYS
  valueFrom:
    secretKeyRef: {name: {{ .root.Values.personalData.existingSecret | quote }}, key: {{ .root.Values.personalData.keysKey | quote }}}
{{- end }}
{{- if has "identity" .needs }}
{{- with .root.Values.identity }}
- name: CQRSFLOW_IDENTITY_KEYS
  valueFrom:
    secretKeyRef: {name: {{ .existingSecret | quote }}, key: {{ .keysKey | quote }}}
{{- if .smtp.existingSecret }}
- name: CQRSFLOW_IDENTITY_SMTP_PASSWORD
  valueFrom:
    secretKeyRef: {name: {{ .smtp.existingSecret | quote }}, key: {{ .smtp.passwordKey | quote }}}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The volume mounts of a container. Called like cqrsflow.env. */}}
{{- define "cqrsflow.mounts" -}}
- {name: config, mountPath: /etc/cqrsflow/config, readOnly: true}
- {name: tmp, mountPath: /tmp}
- {name: data, mountPath: /data}
{{- if and .kafka.tls.enabled .kafka.tls.existingSecret }}
- {name: kafka-tls, mountPath: /etc/cqrsflow/kafka-tls, readOnly: true}
{{- end }}
{{- if and .kafka.tls.enabled .kafka.tls.caSecret }}
- {name: kafka-ca, mountPath: /etc/cqrsflow/kafka-ca, readOnly: true}
{{- end }}
{{- if include "cqrsflow.tokenFile" .kafka.sasl }}
- {name: kafka-sasl, mountPath: /etc/cqrsflow/kafka-sasl, readOnly: true}
{{- end }}
{{- if and (has "postgres" .needs) .root.Values.postgres.caSecret }}
- {name: postgres-ca, mountPath: /etc/cqrsflow/postgres-ca, readOnly: true}
{{- end }}
{{- if and (has "elasticsearch" .needs) .root.Values.elasticsearch.caSecret }}
- {name: elasticsearch-ca, mountPath: /etc/cqrsflow/elasticsearch-ca, readOnly: true}
{{- end }}
{{- if has "identity" .needs }}
- {name: token-keys, mountPath: /etc/cqrsflow/token-keys, readOnly: true}
{{- if .root.Values.identity.smtp.caSecret }}
- {name: smtp-ca, mountPath: /etc/cqrsflow/smtp-ca, readOnly: true}
{{- end }}
{{- if include "cqrsflow.mailTemplates" .root }}
- {name: mail-templates, mountPath: /etc/cqrsflow/mail-templates, readOnly: true}
{{- end }}
{{- end }}
{{- if and (has "principals" .needs) (include "cqrsflow.policies" .root) }}
- {name: policies, mountPath: /etc/cqrsflow/policies, readOnly: true}
{{- end }}
{{- end -}}

{{/* The volumes of a pod. Called with root, needs, kafka, config (the name of the ConfigMap), scratch and claim (whether
/data is a persistent volume). The optional policies names another ConfigMap with policies than the release's. */}}
{{- define "cqrsflow.volumes" -}}
- name: config
  configMap: {name: {{ .config }}}
- name: tmp
  emptyDir: {sizeLimit: {{ .scratch }}}
{{- if not .claim }}
- name: data
  emptyDir: {sizeLimit: {{ .scratch }}}
{{- end }}
{{- with .kafka }}
{{- if and .tls.enabled .tls.existingSecret }}
- name: kafka-tls
  secret: {secretName: {{ .tls.existingSecret | quote }}, defaultMode: 0440}
{{- end }}
{{- if and .tls.enabled .tls.caSecret }}
- name: kafka-ca
  secret: {secretName: {{ .tls.caSecret | quote }}, defaultMode: 0440}
{{- end }}
{{- if include "cqrsflow.tokenFile" .sasl }}
- name: kafka-sasl
  secret: {secretName: {{ .sasl.existingSecret | quote }}, defaultMode: 0440}
{{- end }}
{{- end }}
{{- if and (has "postgres" .needs) .root.Values.postgres.caSecret }}
- name: postgres-ca
  secret: {secretName: {{ .root.Values.postgres.caSecret | quote }}, defaultMode: 0440}
{{- end }}
{{- if and (has "elasticsearch" .needs) .root.Values.elasticsearch.caSecret }}
- name: elasticsearch-ca
  secret: {secretName: {{ .root.Values.elasticsearch.caSecret | quote }}, defaultMode: 0440}
{{- end }}
{{- if has "identity" .needs }}
- name: token-keys
  secret: {secretName: {{ .root.Values.identity.tokenKeysSecret | quote }}, defaultMode: 0440}
{{- with .root.Values.identity.smtp.caSecret }}
- name: smtp-ca
  secret: {secretName: {{ quote . }}, defaultMode: 0440}
{{- end }}
{{- with include "cqrsflow.mailTemplates" .root }}
- name: mail-templates
  configMap: {name: {{ . }}}
{{- end }}
{{- end }}
{{- if has "principals" .needs }}
{{- with get . "policies" | default (include "cqrsflow.policies" .root) }}
- name: policies
  configMap: {name: {{ . }}}
{{- end }}
{{- end }}
{{- end -}}

{{/* The restrictions of every pod: no service account token, no root user, no variables of other Services. */}}
{{- define "cqrsflow.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- end -}}

{{/* The placement of a pod. Called with a role, or with defaults for pods that have no role. */}}
{{- define "cqrsflow.placement" -}}
{{- with .priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- with .nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .affinity }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "cqrsflow.container" -}}
image: {{ include "cqrsflow.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  privileged: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{/* The destinations that every pod may connect to: DNS and Kafka. */}}
{{- define "cqrsflow.egress" -}}
{{- $brokers := list }}
{{- range .Values.kafka.brokers }}{{ $brokers = append $brokers (regexFind "[0-9]+$" .) }}{{ end -}}
{{- $policy := .Values.networkPolicy -}}
- ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
  {{- with $policy.dnsTo }}
  to: {{- toYaml . | nindent 4 }}
  {{- end }}
- ports:
    {{- range $brokers | uniq | sortAlpha }}
    - {protocol: TCP, port: {{ . }}}
    {{- end }}
  {{- with $policy.kafkaTo }}
  to: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- with .Values.kafka.sasl.tokenURL }}
- ports: [{protocol: TCP, port: {{ regexFind ":[0-9]+$" (urlParse .).host | trimPrefix ":" | default (ternary "443" "80" (hasPrefix "https:" .)) }}}]
{{- end }}
{{- with $policy.extraEgress }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* The rules for connections to PostgreSQL and Elasticsearch. Called with root and needs. */}}
{{- define "cqrsflow.storeEgress" -}}
{{- $values := .root.Values -}}
{{- if has "postgres" .needs }}
- ports: [{protocol: TCP, port: {{ int $values.postgres.port }}}{{ if $values.postgres.directURLKey }}, {protocol: TCP, port: {{ int $values.postgres.directPort }}}{{ end }}]
  {{- with $values.networkPolicy.postgresTo }}
  to: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- if and (has "elasticsearch" .needs) $values.elasticsearch.urls }}
{{- $nodes := list }}
{{- range $values.elasticsearch.urls }}
{{- $port := regexFind ":[0-9]+" (urlParse .).host | trimPrefix ":" }}
{{- $nodes = append $nodes ($port | default (ternary "443" "80" (hasPrefix "https:" .))) }}
{{- end }}
- ports:
    {{- range $nodes | uniq | sortAlpha }}
    - {protocol: TCP, port: {{ . }}}
    {{- end }}
  {{- with $values.networkPolicy.elasticsearchTo }}
  to: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end -}}

{{/* The template of a role's pods. Called with root, name, role. */}}
{{- define "cqrsflow.podTemplate" -}}
{{- $full := include "cqrsflow.fullname" .root -}}
{{- $statefulSet := eq .role.kind "StatefulSet" -}}
{{- $of := dict "root" .root "name" .name "needs" .role.needs "kafka" .role.kafka -}}
metadata:
  labels:
    {{- include "cqrsflow.labels" .root | nindent 4 }}
    app.kubernetes.io/component: {{ .name }}
    {{- with .role.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    checksum/config: {{ print (include "cqrsflow.config" .) (toYaml .root.Values.oidc.providers) | sha256sum }}
    {{- if and (has "identity" .role.needs) .root.Values.identity.mailTemplates.files }}
    checksum/mail-templates: {{ toYaml .root.Values.identity.mailTemplates.files | sha256sum }}
    {{- end }}
    {{- with .role.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "cqrsflow.pod" .root | nindent 2 }}
  serviceAccountName: {{ include "cqrsflow.serviceAccount" .root }}
  terminationGracePeriodSeconds: {{ int .role.terminationGracePeriodSeconds }}
  {{- with include "cqrsflow.placement" .role }}
  {{- . | trim | nindent 2 }}
  {{- end }}
  {{- with .role.spreadOver }}
  topologySpreadConstraints:
    {{- range . }}
    - maxSkew: 1
      topologyKey: {{ . }}
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- include "cqrsflow.selector" $.root | nindent 10 }}
          app.kubernetes.io/component: {{ $.name }}
    {{- end }}
  {{- end }}
  containers:
    - name: cqrsflow
      {{- include "cqrsflow.container" .root | nindent 6 }}
      args: [serve]
      {{- with .role.envFrom }}
      envFrom: {{- toYaml . | nindent 8 }}
      {{- end }}
      env:
        - {name: CQRSFLOW_CONFIG, value: /etc/cqrsflow/config/config.yaml}
        - name: CQRSFLOW_PROCESSOR_INSTANCE
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        {{- with include "cqrsflow.env" $of }}
        {{- . | trim | nindent 8 }}
        {{- end }}
        {{- if and (eq .name "gateway") .root.Values.console.existingSecret }}
        - name: CQRSFLOW_CONSOLE_KEYS
          valueFrom:
            secretKeyRef: {name: {{ .root.Values.console.existingSecret | quote }}, key: {{ .root.Values.console.keysKey | quote }}}
        {{- end }}
        {{- if .root.Values.ops.existingSecret }}
        - name: CQRSFLOW_TOKEN
          valueFrom:
            secretKeyRef: {name: {{ .root.Values.ops.existingSecret | quote }}, key: {{ .root.Values.ops.tokenKey | quote }}}
        {{- end }}
        {{- with .role.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        {{- if .role.http }}
        - {name: http, containerPort: 8080}
        {{- end }}
        - {name: ops, containerPort: 9080}
      # Leaves time to wait for servers and topics, because killing the pod would not help. Restoring begins later.
      startupProbe:
        httpGet: {path: /startupz, port: ops}
        periodSeconds: 5
        timeoutSeconds: 5
        failureThreshold: {{ div (add .root.Values.startWaitSeconds 300) 5 }}
      # Fails during a warm-up, however long that takes. So rolling updates and the disruption budget wait for it.
      readinessProbe:
        httpGet: {path: /readyz, port: ops}
        periodSeconds: 5
        timeoutSeconds: 5
        failureThreshold: 2
      # Checks only that the process responds. It ignores the servers that the process depends on, and any restore.
      livenessProbe:
        httpGet: {path: /livez, port: ops}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      {{- if .role.http }}
      # Keeps serving until Services no longer send it requests.
      lifecycle: {preStop: {sleep: {seconds: 5}}}
      {{- end }}
      resources: {{- toYaml .role.resources | nindent 8 }}
      volumeMounts:
        {{- include "cqrsflow.mounts" $of | nindent 8 }}
        {{- with .role.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    {{- include "cqrsflow.volumes" (dict "root" .root "needs" .role.needs "kafka" .role.kafka "config" (printf "%s-%s" $full .name) "scratch" .role.scratchSize "claim" $statefulSet) | nindent 4 }}
    {{- with .role.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end -}}

{{/* Whether a CronJob makes backups. */}}
{{- define "cqrsflow.hasBackup" -}}
{{- if not (has .Values.backup.schedule (list "" "never")) }}yes{{ end -}}
{{- end -}}
