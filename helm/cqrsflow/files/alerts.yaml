# The alerts by name. Each has a page in docs/runbook. Prometheus' templates are escaped, because Helm renders this file.
# If a counter's series begins with its first count, its increase is 0. "or (m unless m offset 15m)" catches that count.
CqrsflowNotReady:
  expr: min by (namespace, pod, part) (cqrsflow_ready) == 0 unless on (namespace, pod, part) cqrsflow_warming_up == 1
  for: 10m
  severity: critical
  summary: '{{ "{{ $labels.part }} of {{ $labels.pod }} has not been ready for ten minutes; its /readyz has the reason" }}'
  runbook: not-ready
{{- /* A role without pods has no series, hence absent. The labels are those that the ServiceMonitor adds; without it, the
alert would always fire. */}}
{{- $absent := list }}
{{- range $name, $role := include "cqrsflow.roles" . | fromYaml }}
{{- if gt (int (ternary $role.replicas $role.autoscaling.minReplicas (eq $role.autoscaling.type "none"))) 0 }}
{{- $absent = append $absent (printf "absent(cqrsflow_ready{namespace=%q,app_kubernetes_io_instance=%q,app_kubernetes_io_component=%q})" $.Release.Namespace $.Release.Name $name) }}
{{- end }}
{{- end }}
{{- if and (include "cqrsflow.hasServiceMonitor" .) $absent }}
CqrsflowNoPods:
  expr: {{ join " or " $absent }}
  for: 5m
  severity: critical
  summary: '{{ "Prometheus sees no pods of the role {{ $labels.app_kubernetes_io_component }}" }}'
  runbook: no-pods
{{- end }}
CqrsflowCommandsTimedOut:
  expr: sum by (namespace, aggregate) (increase(cqrsflow_commands_timed_out_total[5m]) > 0 or (cqrsflow_commands_timed_out_total unless cqrsflow_commands_timed_out_total offset 5m)) > 0
  for: 2m
  severity: critical
  summary: '{{ "commands to {{ $labels.aggregate }} get no response" }}'
  runbook: commands-timed-out
# Unlike CqrsflowCommandsTimedOut, this needs no caller who waits, so it also covers programs that publish to Kafka.
CqrsflowCommandsWaiting:
  expr: max by (namespace, aggregate) (cqrsflow_command_backlog_age_seconds) > 60
  for: 2m
  severity: critical
  summary: '{{ "a command to {{ $labels.aggregate }} has been waiting for {{ $value | humanizeDuration }}" }}'
  runbook: commands-timed-out
# Refusals keep the backlog short, so an overload raises neither of the two alerts above.
CqrsflowOverloaded:
  expr: sum by (namespace, aggregate) (rate(cqrsflow_commands_shed_total[2m])) > 0
  for: 5m
  severity: critical
  summary: '{{ "commands to {{ $labels.aggregate }} are refused, because too many are waiting" }}'
  runbook: commands-timed-out
# A consumer that an operator has paused raises no other alert. One that a loss has paused also counts as failing.
CqrsflowConsumerPaused:
  expr: max by (namespace, consumer, kind) (cqrsflow_consumer_paused) > 0
  for: 1h
  severity: info
  summary: '{{ "{{ $labels.consumer }} has been paused for more than an hour" }}'
  runbook: projection-behind
# The gauge is 0 for a moment while a failing consumer moves to another process. Only an inbound topic can lose data
# while it fails, because its unread records can expire.
CqrsflowConsumerFailing:
  expr: max by (namespace, consumer, kind) (max_over_time(cqrsflow_consumer_failing[2m])) > 0
  for: 10m
  severity: '{{ `{{ if eq $labels.kind "inbound" }}critical{{ else }}warning{{ end }}` }}'
  summary: '{{ "{{ $labels.consumer }} cannot continue; `cqrsflow consumer list` shows the reason" }}'
  runbook: projection-behind
# Every pod of a reactor reports all of its partitions, so each partition is counted once.
CqrsflowConsumerBehind:
  expr: >-
    sum by (namespace, consumer, kind, version)
    (max by (namespace, consumer, kind, version, aggregate, source, partition) (cqrsflow_consumer_lag_records))
    > {{ int .Values.monitoring.rules.lag }}
  for: 10m
  severity: warning
  summary: '{{ "{{ $labels.consumer }}{{ with $labels.version }} v{{ . }}{{ end }} is {{ $value }} records behind" }}'
  runbook: projection-behind
# Each partition must move, with two exceptions. A partition of an ordered projection waits while others have earlier
# events. A search index waits while its lists are rebuilt; the metrics do not say which projections these are.
CqrsflowConsumerStuck:
  expr: >-
    max by (namespace, consumer, kind, version, aggregate, source, partition) (cqrsflow_consumer_lag_records) > 0
    unless on (namespace, consumer, version, aggregate, source, partition)
    changes(cqrsflow_consumer_checkpoint_offset[10m]) > 0
    unless on (namespace, consumer, version)
    (changes(cqrsflow_consumer_checkpoint_offset[10m]) > 0 and on (namespace, consumer) cqrsflow_consumer_ordered == 1)
    unless on (namespace, consumer) (cqrsflow_consumer_lag_records{kind="index"} and on (namespace)
    count by (namespace, consumer)
    (count by (namespace, consumer, version) (cqrsflow_consumer_lag_records{kind!="index"})) > 1)
  for: 10m
  severity: critical
  summary: >-
    {{ "{{ $labels.consumer }}{{ with $labels.version }} v{{ . }}{{ end }} is behind and does not move in" }}
    {{ "{{ with $labels.aggregate }}{{ . }}.{{ end }}{{ $labels.source }}/{{ $labels.partition }}" }}
  runbook: projection-behind
# All pods of a deadline report the same due streams. For the other kinds, each pod reports its own share.
CqrsflowConsumerWaiting:
  expr: >-
    (max by (namespace, consumer, kind) (cqrsflow_consumer_waiting{kind="deadline"})
    or sum by (namespace, consumer, kind) (cqrsflow_consumer_waiting)) > 10000
  for: 1h
  severity: warning
  summary: '{{ "{{ $value }} events, records or streams of {{ $labels.consumer }} wait for a call or a retry" }}'
  runbook: failed-work
# A key can fail in several partitions, each with another stream. The alert names that of the oldest failure.
CqrsflowKeyFailing:
  expr: >-
    topk by (namespace, consumer, key) (1,
    time() - min by (namespace, consumer, kind, key, stream) (cqrsflow_consumer_key_failing_since_seconds)) > 600
  for: 1m
  severity: warning
  summary: >-
    {{ "The key {{ $labels.key }} of {{ $labels.consumer }} is failing; the call for {{ $labels.stream }} has failed" }}
  runbook: failed-work
CqrsflowDeadLetters:
  expr: sum by (namespace, consumer, kind) (cqrsflow_consumer_dead_letters) > 0
  for: 5m
  severity: warning
  summary: '{{ "{{ $labels.consumer }} has dead letters" }}'
  runbook: failed-work
CqrsflowForeignRecords:
  expr: sum by (namespace, consumer, kind) (cqrsflow_consumer_foreign_records) > 0
  for: 5m
  severity: warning
  summary: '{{ "{{ $labels.consumer }} skips records that cqrsflow did not write" }}'
  runbook: foreign-records
CqrsflowDeciderPanics:
  expr: sum by (namespace, aggregate) (increase(cqrsflow_decider_panics_total[15m]) > 0 or (cqrsflow_decider_panics_total unless cqrsflow_decider_panics_total offset 15m)) > 0
  severity: critical
  summary: '{{ "functions of the aggregate {{ $labels.aggregate }} panic" }}'
  runbook: decider-panics
CqrsflowTornTransaction:
  expr: sum by (namespace, writer) (increase(cqrsflow_torn_transactions_total[15m]) > 0 or (cqrsflow_torn_transactions_total unless cqrsflow_torn_transactions_total offset 15m)) > 0
  severity: warning
  summary: '{{ "a torn transaction of {{ $labels.writer }} was repaired; the log names its commands; run cqrsflow verify" }}'
  runbook: torn-transaction
CqrsflowCommandsExpired:
  expr: sum by (namespace, aggregate) (increase(cqrsflow_commands_expired_total[15m]) > 0 or (cqrsflow_commands_expired_total unless cqrsflow_commands_expired_total offset 15m)) > 0
  severity: critical
  summary: '{{ "Kafka has deleted commands of {{ $labels.aggregate }} before they were decided; the log names their offsets" }}'
  runbook: commands-timed-out
CqrsflowTopicExpires:
  expr: max by (namespace, topic, setting) (cqrsflow_topic_expiring) > 0
  severity: critical
  summary: '{{ "Kafka would delete records of {{ $labels.topic }} that must be kept, because of its {{ $labels.setting }}" }}'
  runbook: topic-expires
CqrsflowTransactionsAbort:
  expr: sum by (namespace, pod) (rate(cqrsflow_transaction_seconds_count{committed="false"}[10m])) / sum by (namespace, pod) (rate(cqrsflow_transaction_seconds_count[10m])) > 0.1
  for: 10m
  severity: warning
  summary: '{{ "{{ $value | humanizePercentage }} of the transactions of {{ $labels.pod }} are aborted" }}'
  runbook: transactions-abort
CqrsflowCausedCommandsRefused:
  expr: sum by (namespace, aggregate, code) (increase(cqrsflow_caused_commands_refused_total[15m]) > 0 or (cqrsflow_caused_commands_refused_total unless cqrsflow_caused_commands_refused_total offset 15m)) > 0
  severity: warning
  summary: '{{ "commands that a reactor or another service sent to {{ $labels.aggregate }} were refused: {{ $labels.code }}" }}'
  runbook: caused-commands-refused
# Many fast restores would hide a slow one in the average. The quantile is the upper bound of the slowest one's bucket.
CqrsflowRestoresSlow:
  expr: sum by (namespace, aggregate) (increase(cqrsflow_restore_seconds_sum[30m])) / sum by (namespace, aggregate) (increase(cqrsflow_restore_seconds_count[30m])) > 60 or histogram_quantile(1, sum by (namespace, aggregate, le) (increase(cqrsflow_restore_seconds_bucket[30m]))) > 82
  severity: warning
  summary: '{{ "restoring a partition of {{ $labels.aggregate }} takes {{ $value | humanizeDuration }}" }}'
  runbook: restores-slow
CqrsflowStoreCold:
  expr: min by (namespace, pod) (cqrsflow_store_warm) == 0 or max by (namespace, pod) (cqrsflow_warming_up) == 1
  for: 30m
  severity: warning
  summary: '{{ "the local stores of {{ $labels.pod }} have been behind for 30 minutes, so a takeover would be slow" }}'
  runbook: store-cold
# The deduplication window grows for a day after the load has risen, which can fill a volume within hours. The forecast
# counts only for a volume that is half full, because the restore of a new pod looks like fast growth.
CqrsflowDiskFills:
  expr: min by (namespace, pod) (cqrsflow_store_disk_free_bytes / cqrsflow_store_disk_size_bytes < 0.2 or (cqrsflow_store_disk_free_bytes / cqrsflow_store_disk_size_bytes < 0.5 and predict_linear(cqrsflow_store_disk_free_bytes[1h], 6 * 3600) < 0))
  for: 10m
  severity: critical
  summary: '{{ "the volume of {{ $labels.pod }} will soon be full: {{ $value | humanizePercentage }} of it is free" }}'
  runbook: disk-full
CqrsflowGatewayErrors:
  expr: sum by (namespace, route) (rate(cqrsflow_gateway_request_seconds_count{status=~"5.."}[5m])) / sum by (namespace, route) (rate(cqrsflow_gateway_request_seconds_count[5m])) > 0.05
  for: 10m
  severity: critical
  summary: '{{ "{{ $value | humanizePercentage }} of the requests to the gateway route {{ $labels.route }} fail" }}'
  runbook: gateway
CqrsflowGatewaySlow:
  expr: histogram_quantile(0.95, sum by (namespace, route, le) (rate(cqrsflow_gateway_request_seconds_bucket[5m]))) > 2
  for: 10m
  severity: warning
  summary: '{{ "5% of the requests to the gateway route {{ $labels.route }} take more than {{ $value | humanizeDuration }}" }}'
  runbook: gateway
CqrsflowLimitsFallBack:
  expr: sum by (namespace) (rate(cqrsflow_gateway_limit_fallbacks_total[5m])) > 0
  for: 10m
  severity: warning
  summary: 'the gateways cannot count shared rate limits in PostgreSQL, so each applies them separately'
  runbook: limits-fall-back
CqrsflowWorkerFails:
  expr: sum by (namespace, worker) (rate(cqrsflow_worker_failures_total[5m])) > 0
  for: 15m
  severity: warning
  summary: '{{ "the worker {{ $labels.worker }} keeps failing" }}'
  runbook: worker-fails
{{- /* Single rejected recipients are typos. If all are rejected, the server probably does not relay for this client. */}}
CqrsflowMailsFail:
  expr: sum by (namespace) (increase(cqrsflow_mails_total{result="failed"}[30m])) > 0 or (sum by (namespace) (increase(cqrsflow_mails_total{result="rejected"}[6h])) >= 5 unless sum by (namespace) (increase(cqrsflow_mails_total{result="sent"}[6h])) > 0)
  for: 1m
  severity: warning
  summary: '{{ "mails are not sent, so users cannot register or reset their passwords" }}'
  runbook: mails-fail
CqrsflowPersonalDataKeys:
  expr: sum by (namespace, reason) (increase(cqrsflow_personal_data_key_errors_total[2m]) > 0 or (cqrsflow_personal_data_key_errors_total unless cqrsflow_personal_data_key_errors_total offset 2m)) > 0
  for: 3m
  severity: critical
  summary: '{{ "keys of personal data cannot be read or stored, for the reason {{ $labels.reason }}" }}'
  runbook: missing-keys
