# The alerts by name. Each has a page in docs/runbook. Prometheus' templates are escaped, because Helm renders this file.
# If a counter's series begins with its first count, its increase is 0. "or (m unless m offset 15m)" catches that count.
CqrsflowNotReady:
  expr: min by (namespace, pod, part) (cqrsflow_ready) == 0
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
{{- if and .Values.monitoring.serviceMonitor.enabled $absent }}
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
# Every pod of a reactor reports all of its partitions, so each partition is counted once.
CqrsflowProjectionBehind:
  expr: sum by (namespace, projection, version) (max by (namespace, projection, version, aggregate, source, partition) (cqrsflow_projection_lag_records)) > {{ int .Values.monitoring.rules.lag }}
  for: 10m
  severity: warning
  summary: '{{ "{{ $labels.projection }} version {{ $labels.version }} is {{ $value }} records behind" }}'
  runbook: projection-behind
# Each partition must move, with two exceptions. A partition of an ordered projection waits while others have earlier
# events. A search index waits while its rows are rebuilt.
CqrsflowProjectionStuck:
  expr: >-
    max by (namespace, projection, version, aggregate, source, partition) (cqrsflow_projection_lag_records) > 0
    unless on (namespace, projection, version, aggregate, source, partition) changes(cqrsflow_projection_checkpoint_offset[10m]) > 0
    unless on (namespace, projection, version) (cqrsflow_projection_ordered == 1 and on (namespace, projection, version) changes(cqrsflow_projection_checkpoint_offset[10m]) > 0)
    unless on (namespace, projection) label_replace(count by (namespace, projection) (count by (namespace, projection, version) (cqrsflow_projection_lag_records)) > 1, "projection", "${1}_search", "projection", "(.+)")
  for: 10m
  severity: critical
  summary: '{{ "{{ $labels.projection }} version {{ $labels.version }} is behind and does not move in {{ $labels.aggregate }}.{{ $labels.source }}/{{ $labels.partition }}" }}'
  runbook: projection-behind
CqrsflowDeadLetters:
  expr: sum by (namespace, projection) (cqrsflow_projection_dead_letter_streams) > 0
  for: 5m
  severity: warning
  summary: '{{ "{{ $labels.projection }} has dead letters in {{ $value }} streams" }}'
  runbook: dead-letters
CqrsflowForeignRecords:
  expr: sum by (namespace, projection) (cqrsflow_projection_foreign_records) > 0
  for: 5m
  severity: warning
  summary: '{{ "{{ $labels.projection }} skips records that cqrsflow did not write" }}'
  runbook: foreign-records
CqrsflowDeciderPanics:
  expr: sum by (namespace, aggregate) (increase(cqrsflow_decider_panics_total[15m]) > 0 or (cqrsflow_decider_panics_total unless cqrsflow_decider_panics_total offset 15m)) > 0
  severity: critical
  summary: '{{ "functions of the aggregate {{ $labels.aggregate }} panic" }}'
  runbook: decider-panics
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
CqrsflowCausedCommandsRejected:
  expr: sum by (namespace, aggregate, code) (increase(cqrsflow_caused_commands_rejected_total[15m]) > 0 or (cqrsflow_caused_commands_rejected_total unless cqrsflow_caused_commands_rejected_total offset 15m)) > 0
  severity: warning
  summary: '{{ "commands that a reactor sent to {{ $labels.aggregate }} were not accepted: {{ $labels.code }}" }}'
  runbook: caused-commands-rejected
# Many fast restores would hide a slow one in the average. The quantile is the upper bound of the slowest one's bucket.
CqrsflowRestoresSlow:
  expr: sum by (namespace, aggregate) (increase(cqrsflow_restore_seconds_sum[30m])) / sum by (namespace, aggregate) (increase(cqrsflow_restore_seconds_count[30m])) > 60 or histogram_quantile(1, sum by (namespace, aggregate, le) (increase(cqrsflow_restore_seconds_bucket[30m]))) > 82
  severity: warning
  summary: '{{ "restoring a partition of {{ $labels.aggregate }} takes {{ $value | humanizeDuration }}" }}'
  runbook: restores-slow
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
CqrsflowScheduleFails:
  expr: max by (namespace, schedule) (cqrsflow_schedule_failing) > 0
  for: 15m
  severity: warning
  summary: '{{ "the schedule {{ $labels.schedule }} fails, and its later occurrences wait" }}'
  runbook: schedule-fails
CqrsflowScheduleBehind:
  expr: max by (namespace, schedule) (cqrsflow_schedule_lag_seconds) > 6 * 3600
  for: 15m
  severity: warning
  summary: '{{ "an occurrence of the schedule {{ $labels.schedule }} is {{ $value | humanizeDuration }} late" }}'
  runbook: schedule-fails
CqrsflowWorkerFails:
  expr: sum by (namespace, worker) (rate(cqrsflow_worker_failures_total[5m])) > 0
  for: 15m
  severity: warning
  summary: '{{ "the worker {{ $labels.worker }} keeps failing" }}'
  runbook: worker-fails
# The gauge is 0 for a moment while a stalled topic moves to another process.
CqrsflowInboundStalled:
  expr: max by (namespace, inbound) (max_over_time(cqrsflow_inbound_stalled[2m])) > 0
  for: 5m
  severity: critical
  summary: '{{ "the inbound topic {{ $labels.inbound }} cannot continue, and its unread records can expire" }}'
  runbook: inbound
CqrsflowInboundBehind:
  expr: sum by (namespace, inbound) (cqrsflow_inbound_lag_records) > 10000
  for: 15m
  severity: warning
  summary: '{{ "the inbound topic {{ $labels.inbound }} is {{ $value }} records behind" }}'
  runbook: inbound
CqrsflowInboundWaiting:
  expr: max by (namespace, inbound) (cqrsflow_inbound_waiting_records) > 10000
  for: 1h
  severity: warning
  summary: '{{ "{{ $value }} records of the inbound topic {{ $labels.inbound }} wait for a retry" }}'
  runbook: inbound
CqrsflowInboundDeadLetters:
  expr: max by (namespace, inbound) (cqrsflow_inbound_dead_letters) > 0
  for: 5m
  severity: warning
  summary: '{{ "the inbound topic {{ $labels.inbound }} has {{ $value }} dead letters" }}'
  runbook: inbound
CqrsflowPersonalDataKeys:
  expr: sum by (namespace, reason) (increase(cqrsflow_personal_data_key_errors_total[2m]) > 0 or (cqrsflow_personal_data_key_errors_total unless cqrsflow_personal_data_key_errors_total offset 2m)) > 0
  for: 3m
  severity: critical
  summary: '{{ "keys of personal data cannot be read or stored, for the reason {{ $labels.reason }}" }}'
  runbook: missing-keys
