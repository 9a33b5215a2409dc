{{/* Whether an address ends with a valid port. */}}
{{- define "cqrsflow.port" -}}
{{- $port := int (regexFind "[0-9]+$" .) -}}
{{- if and (ge $port 1) (le $port 65535) }}yes{{ end -}}
{{- end -}}

{{/* Fails unless value is a Kubernetes quantity. Called with at, value and memory (whether it is in bytes). */}}
{{- define "cqrsflow.quantity" -}}
{{- $text := toString .value -}}
{{- if or (not (regexMatch `^[0-9]+([.][0-9]+)?([numkMGTPE]|[KMGTPE]i|e[+]?[0-9]+)?$` $text)) (and .memory (regexMatch "[num]$" $text)) -}}
{{- fail (printf "%s is %s: write a Kubernetes quantity, such as %s" .at $text (ternary "512Mi or 1Gi" "500m or 2" .memory)) -}}
{{- end -}}
{{- end -}}

{{/* Checks the login to Kafka. Called with at and kafka. */}}
{{- define "cqrsflow.validate.kafka" -}}
{{- $at := .at -}}
{{- with .kafka.tls -}}
{{- if and .existingSecret (not .enabled) -}}
{{- fail (printf "%s.tls.existingSecret is %s, but TLS is off: set kafka.tls.enabled=true" $at .existingSecret) -}}
{{- end -}}
{{- if and .caSecret (not (and .enabled .caKey)) -}}
{{- fail (printf "%s.tls.caSecret is %s: also set kafka.tls.enabled=true, and a caKey" $at .caSecret) -}}
{{- end -}}
{{- if ne (empty .certKey) (empty .keyKey) -}}
{{- fail (printf "%s.tls.certKey and %s.tls.keyKey belong together: set both (tls.crt and tls.key in a Secret of type kubernetes.io/tls), or neither" $at $at) -}}
{{- end -}}
{{- if and .certKey (not .existingSecret) -}}
{{- fail (printf "%s.tls.certKey is set, so %s.tls.existingSecret must name the Secret that contains it" $at $at) -}}
{{- end -}}
{{- end -}}
{{- with .kafka.sasl -}}
{{- if and .tokenURL (ne .mechanism "oauthbearer") -}}
{{- fail "kafka.sasl.tokenURL is set: set kafka.sasl.mechanism=oauthbearer" -}}
{{- end -}}
{{- if ne .mechanism "none" -}}
{{- if not .existingSecret -}}
{{- fail (printf "kafka.sasl.mechanism is %s, so %s.sasl.existingSecret must name a Secret with the key %s" .mechanism $at (ternary .tokenKey .passwordKey (eq (include "cqrsflow.tokenFile" .) "true"))) -}}
{{- end -}}
{{- if and (not (include "cqrsflow.tokenFile" .)) (not .username) -}}
{{- fail (printf "kafka.sasl.mechanism is %s: set %s.sasl.username" .mechanism $at) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Fails if clients outside the cluster could reach a role without TLS. Called with at and role. */}}
{{- define "cqrsflow.validate.tls" -}}
{{- $at := .at -}}
{{- $role := .role -}}
{{- $otherwise := printf "If TLS ends in front of it, set %s.allowPlainHTTP=true" $at -}}
{{- if $role.ingress.enabled -}}
{{- range $host := $role.ingress.hosts -}}
{{- $wildcard := regexReplaceAll "^[^.]+" $host "*" -}}
{{- $isCovered := false -}}
{{- range $role.ingress.tls -}}
{{- $hosts := get . "hosts" | default list -}}
{{- /* An entry without hosts applies to all hosts. */ -}}
{{- if or (has $host $hosts) (has $wildcard $hosts) (and (not $hosts) (get . "secretName")) -}}
{{- $isCovered = true -}}
{{- end -}}
{{- end -}}
{{- if not $isCovered -}}
{{- fail (printf "%s.ingress has no TLS for %s, so passwords and tokens would be sent as clear text: add {hosts: [%s], secretName: NAME} to %s.ingress.tls. %s" $at $host $host $at $otherwise) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if $role.httpRoute.enabled -}}
{{- range $role.httpRoute.parentRefs -}}
{{- if not (or (get . "sectionName") (get . "port")) -}}
{{- fail (printf "%s.httpRoute would attach to all listeners of the Gateway %s, also to those without TLS: name its HTTPS listener in parentRefs, such as sectionName: https. %s" $at (get . "name") $otherwise) -}}
{{- end -}}
{{- if or (eq (toString (get . "sectionName")) "http") (eq (toString (get . "port")) "80") -}}
{{- fail (printf "%s.httpRoute would attach to the listener of the Gateway %s for plain HTTP: name its HTTPS listener in parentRefs, such as sectionName: https. %s" $at (get . "name") $otherwise) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if and $role.http (ne $role.service.type "ClusterIP") -}}
{{- fail (printf "%s.service.type is %s, which exposes the role without TLS: use ClusterIP with an Ingress or an HTTPRoute. %s" $at $role.service.type $otherwise) -}}
{{- end -}}
{{- end -}}

{{/* Checks the rules that values.schema.json cannot express, or only with a regular expression. Called with root and
roles. The first mistake ends the rendering, with a message that explains how to correct it. */}}
{{- define "cqrsflow.validate" -}}
{{- $roles := .roles -}}
{{- $values := .root.Values -}}
{{- if not $roles -}}
{{- fail "no role is enabled: set roles.NAME.enabled=true for at least one" -}}
{{- end -}}
{{- if not $values.kafka.brokers -}}
{{- fail "kafka.brokers is empty: name at least one broker, such as --set 'kafka.brokers={kafka:9092}'" -}}
{{- end -}}
{{- range $values.kafka.brokers -}}
{{- if not (and (regexMatch `^[^:/@\s]+:[0-9]{1,5}$` .) (include "cqrsflow.port" .)) -}}
{{- fail (printf "kafka.brokers contains %s: write host:port with a port from 1 to 65535, such as kafka:9092" .) -}}
{{- end -}}
{{- end -}}
{{- range $values.elasticsearch.urls -}}
{{- if not (regexMatch `^https?://[^@\s]+$` .) -}}
{{- fail "elasticsearch.urls contains an invalid base URL: write http://host:port or https://host:port, and put the API key into elasticsearch.existingSecret" -}}
{{- end -}}
{{- if and (regexMatch ":[0-9]+$" (urlParse .).host) (not (include "cqrsflow.port" (urlParse .).host)) -}}
{{- fail (printf "elasticsearch.urls contains %s: its port must be from 1 to 65535" .) -}}
{{- end -}}
{{- end -}}
{{- if not (regexMatch "^[A-Za-z0-9][A-Za-z0-9._-]{0,59}$" $values.prefix) -}}
{{- fail (printf "prefix is %q: write 1 to 60 letters, digits, dots, dashes and underscores, beginning with a letter or digit" $values.prefix) -}}
{{- end -}}
{{- $retention := $values.topics.commandRetention -}}
{{- if not (regexMatch "^-?[0-9]{1,12}[smh]$" $retention) -}}
{{- fail (printf "topics.commandRetention is %q: write a number and a unit (s, m or h), such as 720h for 30 days" $retention) -}}
{{- end -}}
{{- $seconds := mul (regexFind "^-?[0-9]+" $retention) (get (dict "s" 1 "m" 60 "h" 3600) (regexFind "[smh]$" $retention)) -}}
{{- if and (ge (int64 $seconds) 0) (lt (int64 $seconds) 86400) -}}
{{- fail (printf "topics.commandRetention is %s: set at least 24h, or -1s to keep them forever" $retention) -}}
{{- end -}}
{{- if eq (int $values.defaults.replicas) 0 -}}
{{- fail "defaults.replicas is 0, so nothing would run: set at least 1. To stop roles, set roles.NAME.replicas=0 and roles.NAME.autoscaling.type=none for each of them" -}}
{{- end -}}
{{- if and $values.identity.mailTemplates.files $values.identity.mailTemplates.existingConfigMap -}}
{{- fail "identity.mailTemplates has both files and existingConfigMap: set only one of them" -}}
{{- end -}}
{{- with $values.identity.smtp.addr -}}
{{- if not (and (regexMatch `^[^:/@\s]+:[0-9]{1,5}$` .) (include "cqrsflow.port" .)) -}}
{{- fail (printf "identity.smtp.addr is %s: write host:port, such as mail:587" .) -}}
{{- end -}}
{{- end -}}
{{- include "cqrsflow.validate.kafka" (dict "at" "kafka" "kafka" $values.kafka) -}}
{{- with $values.policies -}}
{{- if and (eq .mode "off") (or .files .existingConfigMap) -}}
{{- fail "policies.files or policies.existingConfigMap is set, but policies.mode is off: set it to enforce" -}}
{{- end -}}
{{- if and .files .existingConfigMap -}}
{{- fail "policies.files and policies.existingConfigMap are both set: use one of them" -}}
{{- end -}}
{{- if and (eq .mode "enforce") (not $values.principals.existingSecret) -}}
{{- fail "policies are enforced, but nothing proves who sent a command: create a Secret with the keys (docs/guides/kubernetes.md) and set principals.existingSecret to its name, or set policies.mode=off" -}}
{{- end -}}
{{- end -}}
{{- if or (hasKey $roles "gateway") (hasKey $roles "api") -}}
{{- if not (or $values.identity.issuer $values.oidc.providers $values.ops.existingSecret) -}}
{{- fail "nobody could use the HTTP API: create a Secret with the operator's token (kubectl create secret generic cqrsflow-operator --from-file=token=FILE) and set ops.existingSecret to its name, or set identity.issuer or oidc.providers to accept users" -}}
{{- end -}}
{{- if and $values.identity.issuer (not $values.identity.jwksURL) (not (hasKey $roles "identity")) -}}
{{- fail "identity.issuer is set, but this release does not run the role identity: set identity.jwksURL to the URL of its public keys, such as https://shop.example/.well-known/jwks.json, or set roles.identity.enabled=true" -}}
{{- end -}}
{{- end -}}
{{- if and $values.console.existingSecret (not (and (hasKey $roles "gateway") (or (hasKey $roles "identity") $values.oidc.providers))) -}}
{{- fail "console.existingSecret is set, but the console runs in the pods of the role gateway, and its users log in with the role identity or one of oidc.providers: set roles.gateway.enabled=true and roles.identity.enabled=true" -}}
{{- end -}}
{{- if include "cqrsflow.hasBackup" .root -}}
{{- $keysClaim := $values.backup.keysExistingClaim -}}
{{- if and $values.personalData.existingSecret (not $keysClaim) -}}
{{- fail "a backup of personal data cannot be restored without its key file: set backup.keysExistingClaim to a second PersistentVolumeClaim (docs/guides/backup.md#personal-data)" -}}
{{- end -}}
{{- if and $keysClaim (not $values.personalData.existingSecret) -}}
{{- fail "backup.keysExistingClaim is set, but only a program with personal data has a key file: set personalData.existingSecret, or leave backup.keysExistingClaim empty" -}}
{{- end -}}
{{- if and $keysClaim (eq $keysClaim $values.backup.existingClaim) -}}
{{- fail "backup.keysExistingClaim is the same as backup.existingClaim, so copies of that volume would keep erased keys: use a second PersistentVolumeClaim" -}}
{{- end -}}
{{- end -}}
{{- if eq (int $values.topics.replication) 0 -}}
{{- fail "topics.replication is 0: it must be -1 (the brokers' default) or at least 1" -}}
{{- end -}}
{{- range $name, $role := $roles -}}
{{- $at := printf "roles.%s" $name -}}
{{- include "cqrsflow.validate.kafka" (dict "at" (printf "%s.kafka" $at) "kafka" $role.kafka) -}}
{{- with dig $name "kafka" "sasl" dict $values.roles -}}
{{- if eq $values.kafka.sasl.mechanism "none" -}}
{{- fail (printf "%s.kafka.sasl is set, but SASL is off: set kafka.sasl.mechanism, and the user for all other roles" $at) -}}
{{- end -}}
{{- if and (get . "username") (not (or (get . "existingSecret") (get . "passwordKey"))) -}}
{{- fail (printf "%s.kafka.sasl.username is %s, but the password is that of another user: set %s.kafka.sasl.existingSecret, or passwordKey" $at (get . "username") $at) -}}
{{- end -}}
{{- end -}}
{{- if and (or (has "postgres" $role.needs) (has "elasticsearch" $role.needs)) (not (has "kafka" $role.needs)) (ne $name "gateway") -}}
{{- fail (printf "%s.needs lacks kafka, which every role with a store reads: write needs: [kafka, …]" $at) -}}
{{- end -}}
{{- if and (has "postgres" $role.needs) (not $values.postgres.existingSecret) -}}
{{- fail (printf "%s needs PostgreSQL: create a Secret with the URL (kubectl create secret generic cqrsflow-postgres --from-file=%s=FILE) and set postgres.existingSecret to its name, or %s.enabled=false" $at $values.postgres.urlKey $at) -}}
{{- end -}}
{{- if and (has "elasticsearch" $role.needs) $values.elasticsearch.urls (ne $values.prefix (lower $values.prefix)) -}}
{{- fail (printf "prefix is %s, but Elasticsearch, which %s needs, allows only lower case: set prefix=%s before the first install" $values.prefix $at (lower $values.prefix)) -}}
{{- end -}}
{{- range $kind := list "requests" "limits" -}}
{{- range $what, $value := get $role.resources $kind -}}
{{- if not (kindIs "invalid" $value) -}}
{{- include "cqrsflow.quantity" (dict "at" (printf "%s.resources.%s.%s (or that of defaults)" $at $kind $what) "value" $value "memory" (ne $what "cpu")) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- include "cqrsflow.quantity" (dict "at" (printf "%s.scratchSize (or that of defaults)" $at) "value" $role.scratchSize "memory" true) -}}
{{- with $role.storage.size -}}
{{- include "cqrsflow.quantity" (dict "at" (printf "%s.storage.size" $at) "value" . "memory" true) -}}
{{- end -}}
{{- if has "identity" $role.needs -}}
{{- range $of, $example := dict "issuer" "https://shop.example" "publicURL" "https://shop.example" "mailFrom" "Shop <shop@example.com>" -}}
{{- if not (get $values.identity $of) -}}
{{- fail (printf "%s logs users in: set identity.%s, such as %s, or %s.enabled=false" $at $of $example $at) -}}
{{- end -}}
{{- end -}}
{{- if not $values.identity.existingSecret -}}
{{- fail (printf "%s encrypts the seeds of second factors: create a Secret with the key %s (docs/guides/kubernetes.md) and set identity.existingSecret to its name" $at $values.identity.keysKey) -}}
{{- end -}}
{{- if not $values.principals.existingSecret -}}
{{- fail (printf "%s logs users in, who could do everything, because nothing proves who sent a command: create a Secret with the keys (docs/guides/kubernetes.md) and set principals.existingSecret to its name" $at) -}}
{{- end -}}
{{- if not $values.identity.tokenKeysSecret -}}
{{- fail (printf "%s signs access tokens: create a Secret with the key (kubectl create secret generic cqrsflow-token-keys --from-file=2026-01.pem) and set identity.tokenKeysSecret to its name" $at) -}}
{{- end -}}
{{- if not (or $values.identity.smtp.addr (dig "identity" "outbox" "" $role.config)) -}}
{{- fail (printf "%s sends mails: set identity.smtp.addr, such as mail:587" $at) -}}
{{- end -}}
{{- if and $values.identity.smtp.username (not $values.identity.smtp.existingSecret) -}}
{{- fail "identity.smtp.username is set, so identity.smtp.existingSecret must name the Secret with the password" -}}
{{- end -}}
{{- if not (has "postgres" $role.needs) -}}
{{- fail (printf "%s.needs has identity but lacks postgres, which stores the users: write needs: [kafka, postgres, identity]" $at) -}}
{{- end -}}
{{- end -}}
{{- if and (eq $name "command") (ne $role.kind "StatefulSet") -}}
{{- fail "roles.command.kind must be StatefulSet: after a restart, its pods keep their names, and their volumes with the local store" -}}
{{- end -}}
{{- if eq $role.kind "StatefulSet" -}}
{{- if not $role.storage.size -}}
{{- fail (printf "%s is a StatefulSet: set %s.storage.size" $at $at) -}}
{{- end -}}
{{- end -}}
{{- $scaling := include "cqrsflow.autoscaling" $role -}}
{{- $most := int $role.replicas -}}
{{- if ne $scaling "none" -}}
{{- $most = int $role.autoscaling.maxReplicas -}}
{{- if eq $role.kind "StatefulSet" -}}
{{- fail (printf "%s.autoscaling.type is %s: a StatefulSet is not scaled automatically, because each step moves and restores partitions; set it to none and choose %s.replicas" $at $scaling $at) -}}
{{- end -}}
{{- if gt (int $role.autoscaling.minReplicas) $most -}}
{{- fail (printf "%s.autoscaling.minReplicas is %d, which is more than maxReplicas, %d: swap them" $at (int $role.autoscaling.minReplicas) $most) -}}
{{- end -}}
{{- end -}}
{{- if and (ne $scaling "none") (lt (int $role.autoscaling.minReplicas) 1) -}}
{{- fail (printf "%s.autoscaling.minReplicas is 0: set at least 1, because only running pods report their load" $at) -}}
{{- end -}}
{{- if and (eq $scaling "hpa") (not (dig "resources" "requests" "cpu" "" $role)) -}}
{{- fail (printf "%s.autoscaling.type is hpa, which needs a CPU request to compare with: set %s.resources.requests.cpu" $at $at) -}}
{{- end -}}
{{- if and (eq $scaling "keda") (not (has $name (list "project" "react"))) -}}
{{- fail (printf "%s.autoscaling.type is keda, but only project and react report the lag of consumers: use hpa" $at) -}}
{{- end -}}
{{- if and (eq $scaling "keda") (not $role.autoscaling.prometheusURL) -}}
{{- fail (printf "%s.autoscaling.type is keda: set %s.autoscaling.prometheusURL to the Prometheus that scrapes the pods" $at $at) -}}
{{- end -}}
{{- if and $role.ingress.enabled (not $role.http) -}}
{{- fail (printf "%s.ingress is enabled, but the role serves no HTTP: enable the Ingress of a role with http: true, such as api" $at) -}}
{{- end -}}
{{- if and $role.httpRoute.enabled (not (and $role.http $role.httpRoute.parentRefs)) -}}
{{- fail (printf "%s.httpRoute is enabled: name the Gateway in %s.httpRoute.parentRefs, for a role with http: true, such as api" $at $at) -}}
{{- end -}}
{{- if and $role.ingress.enabled (not $role.ingress.hosts) -}}
{{- fail (printf "%s.ingress is enabled: set %s.ingress.hosts" $at $at) -}}
{{- end -}}
{{- if not $role.allowPlainHTTP -}}
{{- include "cqrsflow.validate.tls" (dict "at" $at "role" $role) -}}
{{- end -}}
{{- range $own, $instead := dict "kafka" "kafka, or roles.NAME.kafka for a role's own user" "postgres" "postgres" "elasticsearch" "elasticsearch" "roles" "roles" "prefix" "prefix" "partitions" "topics.partitions" "log_partitions" "topics.logPartitions" "replication" "topics.replication" "command_retention" "topics.commandRetention" "data" "roles.command.storage" "ops" "ops" "token" "ops.existingSecret" "start_wait" "startWaitSeconds" "log" "logLevel" -}}
{{- range $where, $config := dict "config" $values.config (printf "%s.config" $at) $role.config -}}
{{- if hasKey $config $own -}}
{{- fail (printf "%s.%s: the chart has a value for that; use %s" $where $own $instead) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if and .root.Release.IsInstall (not $values.backup.schedule) -}}
{{- fail "backup.schedule is empty, but Kafka has the only copy of your events: set it to a schedule such as \"17 * * * *\" and backup.existingClaim to a PersistentVolumeClaim (docs/guides/backup.md), or set backup.schedule=never" -}}
{{- end -}}
{{- if and (include "cqrsflow.hasServiceMonitor" .root) $values.networkPolicy.enabled (not $values.networkPolicy.opsFrom) -}}
{{- fail "the chart creates a ServiceMonitor for the Prometheus operator, but the network policy blocks scraping: allow Prometheus in networkPolicy.opsFrom, such as [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}], and set the labels that it selects (docs/guides/monitoring.md), or set monitoring.serviceMonitor.enabled=false" -}}
{{- end -}}
{{- end -}}
