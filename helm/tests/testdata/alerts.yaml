# The tests that `promtool test rules` runs: each alert in its main case. TestAlertsFire writes rules.yaml beside this file.
# CqrsflowNoPods is excluded from all cases but its own, because the others have no pods.
rule_files: [rules.yaml]
evaluation_interval: 30s
tests:
  - name: counters whose series begin with their first count, minutes after the pod started
    interval: 30s
    input_series:
      - {series: 'cqrsflow_decider_panics_total{namespace="n",pod="c-0",aggregate="order"}', values: '_x20 1x100'}
      - {series: 'cqrsflow_caused_commands_refused_total{namespace="n",pod="c-0",aggregate="customer",code="closed"}', values: '_x20 1x100'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})', eval_time: 11m, exp_samples: [{labels: '{alertname="CqrsflowDeciderPanics"}', value: 1}, {labels: '{alertname="CqrsflowCausedCommandsRefused"}', value: 1}]}
      - {expr: 'ALERTS{alertname!="CqrsflowNoPods"}', eval_time: 40m}
  - name: a torn transaction is repaired before the first scrape of its pod
    interval: 30s
    input_series:
      - {series: 'cqrsflow_torn_transactions_total{namespace="n",pod="c-0",writer="order"}', values: '_x20 1x100'}
      - {series: 'cqrsflow_torn_transactions_total{namespace="n",pod="c-0",writer="customer"}', values: '_x20 0x100'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})', eval_time: 11m, exp_samples: [{labels: '{alertname="CqrsflowTornTransaction"}', value: 1}]}
      - {expr: 'ALERTS{alertname!="CqrsflowNoPods"}', eval_time: 40m}
  - name: expired commands are found before the first scrape of their pod
    interval: 30s
    input_series:
      - {series: 'cqrsflow_commands_expired_total{namespace="n",pod="c-0",aggregate="order"}', values: '_x20 3x100'}
      - {series: 'cqrsflow_commands_expired_total{namespace="n",pod="c-0",aggregate="customer"}', values: '_x20 0x100'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})', eval_time: 11m, exp_samples: [{labels: '{alertname="CqrsflowCommandsExpired"}', value: 1}]}
      - {expr: 'ALERTS{alertname!="CqrsflowNoPods"}', eval_time: 40m}
  - name: an events topic gets a retention, which is then removed
    interval: 30s
    input_series:
      - {series: 'cqrsflow_topic_expiring{namespace="n",pod="c-0",topic="cqrsflow.order.events",setting="retention.ms"}', values: '_x10 1x10 stale'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{alertname="CqrsflowTopicExpires"}', value: 1}]}
      - {expr: 'ALERTS{alertname!="CqrsflowNoPods"}', eval_time: 20m}
  - name: a key of personal data is missing for ten minutes, and PostgreSQL fails once
    interval: 30s
    input_series:
      - {series: 'cqrsflow_personal_data_key_errors_total{namespace="n",pod="p-0",reason="missing"}', values: '0x10 1+3x20 61x40'}
      - {series: 'cqrsflow_personal_data_key_errors_total{namespace="n",pod="p-0",reason="postgres"}', values: '0x18 1x52'}
    promql_expr_test:
      - {expr: 'count by (alertname, reason) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})', eval_time: 13m, exp_samples: [{labels: '{alertname="CqrsflowPersonalDataKeys",reason="missing"}', value: 1}]}
      - {expr: 'ALERTS{alertname!="CqrsflowNoPods"}', eval_time: 25m}
  - name: counters that continue
    interval: 30s
    input_series:
      - {series: 'cqrsflow_decider_panics_total{namespace="n",pod="c-0",aggregate="order"}', values: '1x60 2x60'}
      - {series: 'cqrsflow_caused_commands_refused_total{namespace="n",pod="c-0",aggregate="customer",code="closed"}', values: '1x60 2x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname!="CqrsflowNoPods"}', eval_time: 29m}
      - {expr: 'count by (alertname) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})', eval_time: 35m, exp_samples: [{labels: '{alertname="CqrsflowDeciderPanics"}', value: 1}, {labels: '{alertname="CqrsflowCausedCommandsRefused"}', value: 1}]}
  - name: one partition does not move while the others do, and one has never moved; one is idle
    interval: 30s
    input_series:
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",consumer="mails",version="1",partition="0"}', values: '2x200'}
      - {series: 'cqrsflow_consumer_checkpoint_offset{namespace="n",consumer="mails",version="1",partition="0"}', values: '0+9x10 90x190'}
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",consumer="mails",version="1",partition="1"}', values: '5000x200'}
      - {series: 'cqrsflow_consumer_checkpoint_offset{namespace="n",consumer="mails",version="1",partition="1"}', values: '0+9x200'}
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",consumer="mails",version="1",partition="2"}', values: '0x200'}
      - {series: 'cqrsflow_consumer_checkpoint_offset{namespace="n",consumer="mails",version="1",partition="2"}', values: '7x200'}
      - {series: 'cqrsflow_consumer_batch_seconds_count{namespace="n",consumer="mails"}', values: '0+9x200'}
      - {series: 'cqrsflow_consumer_ordered{namespace="n",consumer="mails"}', values: '0x200'}
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",consumer="never",version="1",partition="0"}', values: '5000x200'}
      - {series: 'cqrsflow_consumer_checkpoint_offset{namespace="n",consumer="never",version="1",partition="0"}', values: '0x200'}
      - {series: 'cqrsflow_consumer_ordered{namespace="n",consumer="never"}', values: '1x200'}
    promql_expr_test:
      - {expr: 'count by (consumer, partition) (ALERTS{alertname="CqrsflowConsumerStuck",alertstate="firing"})', eval_time: 60m, exp_samples: [{labels: '{consumer="mails",partition="0"}', value: 1}, {labels: '{consumer="never",partition="0"}', value: 1}]}
  - name: a reactor does not move, and two pods report it
    interval: 30s
    input_series:
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",pod="r-0",consumer="purchases",partition="0"}', values: '6000x200'}
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",pod="r-1",consumer="purchases",partition="0"}', values: '6000x200'}
      - {series: 'cqrsflow_consumer_checkpoint_offset{namespace="n",pod="r-0",consumer="purchases",partition="0"}', values: '7x200'}
      - {series: 'cqrsflow_consumer_checkpoint_offset{namespace="n",pod="r-1",consumer="purchases",partition="0"}', values: '7x200'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{consumer="purchases",alertstate="firing"})', eval_time: 60m, exp_samples: [{labels: '{alertname="CqrsflowConsumerStuck"}', value: 1}]}
  - name: a rebuild moves while the active version does not; a search index waits for it; an ordered partition waits for its turn
    interval: 30s
    input_series:
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",consumer="orders",version="1",partition="0"}', values: '5000x200'}
      - {series: 'cqrsflow_consumer_checkpoint_offset{namespace="n",consumer="orders",version="1",partition="0"}', values: '7x200'}
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",consumer="orders",version="2",partition="0"}', values: '5000x200'}
      - {series: 'cqrsflow_consumer_checkpoint_offset{namespace="n",consumer="orders",version="2",partition="0"}', values: '0+9x200'}
      - {series: 'cqrsflow_consumer_batch_seconds_count{namespace="n",consumer="orders"}', values: '0+9x200'}
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",consumer="orders_search",kind="index",version="2",partition="0"}', values: '5000x200'}
      - {series: 'cqrsflow_consumer_checkpoint_offset{namespace="n",consumer="orders_search",version="2",partition="0"}', values: '0x200'}
      - {series: 'cqrsflow_consumer_ordered{namespace="n",consumer="report"}', values: '1x200'}
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",consumer="report",version="1",partition="0"}', values: '5000x200'}
      - {series: 'cqrsflow_consumer_checkpoint_offset{namespace="n",consumer="report",version="1",partition="0"}', values: '0x200'}
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",consumer="report",version="1",partition="1"}', values: '5000x200'}
      - {series: 'cqrsflow_consumer_checkpoint_offset{namespace="n",consumer="report",version="1",partition="1"}', values: '0+9x200'}
    promql_expr_test:
      - {expr: 'count by (consumer, version) (ALERTS{alertname="CqrsflowConsumerStuck",alertstate="firing"})', eval_time: 60m, exp_samples: [{labels: '{consumer="orders",version="1"}', value: 1}]}
  - name: one pod aborts all its transactions, one small route fails and is slow, and one of many restores is slow
    interval: 30s
    input_series:
      - {series: 'cqrsflow_transaction_seconds_count{namespace="n",pod="c-0",committed="true"}', values: '0+1000x100'}
      - {series: 'cqrsflow_transaction_seconds_count{namespace="n",pod="c-1",committed="false"}', values: '0+10x100'}
      - {series: 'cqrsflow_gateway_request_seconds_count{namespace="n",route="a",status="200"}', values: '0+1000x100'}
      - {series: 'cqrsflow_gateway_request_seconds_bucket{namespace="n",route="a",le="1"}', values: '0+1000x100'}
      - {series: 'cqrsflow_gateway_request_seconds_bucket{namespace="n",route="a",le="4"}', values: '0+1000x100'}
      - {series: 'cqrsflow_gateway_request_seconds_bucket{namespace="n",route="a",le="+Inf"}', values: '0+1000x100'}
      - {series: 'cqrsflow_gateway_request_seconds_count{namespace="n",route="b",status="504"}', values: '0+10x100'}
      - {series: 'cqrsflow_gateway_request_seconds_bucket{namespace="n",route="b",le="1"}', values: '0x100'}
      - {series: 'cqrsflow_gateway_request_seconds_bucket{namespace="n",route="b",le="4"}', values: '0+10x100'}
      - {series: 'cqrsflow_gateway_request_seconds_bucket{namespace="n",route="b",le="+Inf"}', values: '0+10x100'}
      - {series: 'cqrsflow_restore_seconds_sum{namespace="n",pod="c-0",aggregate="order"}', values: '0x4 315x60'}
      - {series: 'cqrsflow_restore_seconds_count{namespace="n",pod="c-0",aggregate="order"}', values: '0x4 16x60'}
      - {series: 'cqrsflow_restore_seconds_bucket{namespace="n",pod="c-0",aggregate="order",le="81.92"}', values: '0x4 15x60'}
      - {series: 'cqrsflow_restore_seconds_bucket{namespace="n",pod="c-0",aggregate="order",le="327.68"}', values: '0x4 16x60'}
      - {series: 'cqrsflow_restore_seconds_bucket{namespace="n",pod="c-0",aggregate="order",le="+Inf"}', values: '0x4 16x60'}
    promql_expr_test:
      - expr: 'count by (alertname, pod, route) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="CqrsflowTransactionsAbort",pod="c-1"}', value: 1}
          - {labels: '{alertname="CqrsflowGatewayErrors",route="b"}', value: 1}
          - {labels: '{alertname="CqrsflowGatewaySlow",route="b"}', value: 1}
          - {labels: '{alertname="CqrsflowRestoresSlow"}', value: 1}
  - name: the commands of one log wait, and those of another wait only for each checkpoint of their sender
    interval: 30s
    input_series:
      - {series: 'cqrsflow_command_backlog_age_seconds{namespace="n",pod="c-0",aggregate="order"}', values: '0+30x12'}
      - {series: 'cqrsflow_command_backlog_age_seconds{namespace="n",pod="c-1",aggregate="order"}', values: '0x12'}
      - {series: 'cqrsflow_command_backlog_age_seconds{namespace="n",pod="c-0",aggregate="customer"}', values: '0 30 60 90 0 30 60 90 0 30 60 90 0'}
    promql_expr_test:
      - {expr: 'count by (alertname, aggregate) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})', eval_time: 5m30s, exp_samples: [{labels: '{alertname="CqrsflowCommandsWaiting",aggregate="order"}', value: 1}]}
  - name: one log stays overloaded, and another has a short peak
    interval: 30s
    input_series:
      - {series: 'cqrsflow_commands_shed_total{namespace="n",pod="a-0",aggregate="order"}', values: '0+100x14'}
      - {series: 'cqrsflow_commands_shed_total{namespace="n",pod="a-0",aggregate="customer"}', values: '0 100 200x12'}
    promql_expr_test:
      - {expr: 'count by (alertname, aggregate) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})', eval_time: 6m30s, exp_samples: [{labels: '{alertname="CqrsflowOverloaded",aggregate="order"}', value: 1}]}
  - name: a long warm-up is only a warning
    interval: 30s
    input_series:
      - {series: 'cqrsflow_ready{namespace="n",pod="c-0",part="command"}', values: '0x100'}
      - {series: 'cqrsflow_warming_up{namespace="n",pod="c-0",part="command"}', values: '0x100'}
      - {series: 'cqrsflow_store_warm{namespace="n",pod="c-0",aggregate="order",partition="0"}', values: '1x100'}
      - {series: 'cqrsflow_ready{namespace="n",pod="c-1",part="command"}', values: '0x100'}
      - {series: 'cqrsflow_warming_up{namespace="n",pod="c-1",part="command"}', values: '1x100'}
      - {series: 'cqrsflow_store_warm{namespace="n",pod="c-2",aggregate="order",partition="0"}', values: '0x100'}
    promql_expr_test:
      - expr: 'count by (alertname, pod) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})'
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="CqrsflowNotReady",pod="c-0"}', value: 1}
          - {labels: '{alertname="CqrsflowStoreCold",pod="c-1"}', value: 1}
          - {labels: '{alertname="CqrsflowStoreCold",pod="c-2"}', value: 1}
  - name: of three volumes, one is nearly full, one would be full after four hours, and one grows slowly
    interval: 1m
    input_series:
      - {series: 'cqrsflow_store_disk_size_bytes{namespace="n",pod="c-0"}', values: '10000x240'}
      - {series: 'cqrsflow_store_disk_free_bytes{namespace="n",pod="c-0"}', values: '1900x240'}
      - {series: 'cqrsflow_store_disk_size_bytes{namespace="n",pod="c-1"}', values: '10000x240'}
      - {series: 'cqrsflow_store_disk_free_bytes{namespace="n",pod="c-1"}', values: '9600-40x240'}
      - {series: 'cqrsflow_store_disk_size_bytes{namespace="n",pod="c-2"}', values: '10000x240'}
      - {series: 'cqrsflow_store_disk_free_bytes{namespace="n",pod="c-2"}', values: '4500-4x240'}
    promql_expr_test:
      - expr: 'count by (alertname, pod) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})'
        eval_time: 100m
        exp_samples:
          - {labels: '{alertname="CqrsflowDiskFills",pod="c-0"}', value: 1}
      - expr: 'count by (alertname, pod) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})'
        eval_time: 130m
        exp_samples:
          - {labels: '{alertname="CqrsflowDiskFills",pod="c-0"}', value: 1}
          - {labels: '{alertname="CqrsflowDiskFills",pod="c-1"}', value: 1}
  - name: all restores are fast
    interval: 30s
    input_series:
      - {series: 'cqrsflow_restore_seconds_bucket{namespace="n",pod="c-0",aggregate="order",le="81.92"}', values: '0x4 16x60'}
      - {series: 'cqrsflow_restore_seconds_bucket{namespace="n",pod="c-0",aggregate="order",le="327.68"}', values: '0x4 16x60'}
      - {series: 'cqrsflow_restore_seconds_bucket{namespace="n",pod="c-0",aggregate="order",le="+Inf"}', values: '0x4 16x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname!="CqrsflowNoPods"}', eval_time: 20m}
  - name: the first restore of a pod is slow; before it, the metrics are 0
    interval: 30s
    input_series:
      - {series: 'cqrsflow_restore_seconds_sum{namespace="n",pod="c-0",aggregate="order"}', values: '0x4 400x60'}
      - {series: 'cqrsflow_restore_seconds_count{namespace="n",pod="c-0",aggregate="order"}', values: '0x4 4x60'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})', eval_time: 10m, exp_samples: [{labels: '{alertname="CqrsflowRestoresSlow"}', value: 1}]}
  - name: a tenth of the requests fails, and a tenth takes 4 seconds
    interval: 30s
    input_series:
      - {series: 'cqrsflow_gateway_request_seconds_count{namespace="n",route="a",status="200"}', values: '0+90x100'}
      - {series: 'cqrsflow_gateway_request_seconds_count{namespace="n",route="a",status="503"}', values: '0+10x100'}
      - {series: 'cqrsflow_gateway_request_seconds_bucket{namespace="n",route="a",le="1"}', values: '0+90x100'}
      - {series: 'cqrsflow_gateway_request_seconds_bucket{namespace="n",route="a",le="4"}', values: '0+100x100'}
      - {series: 'cqrsflow_gateway_request_seconds_bucket{namespace="n",route="a",le="+Inf"}', values: '0+100x100'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="CqrsflowGatewayErrors"}', value: 1}, {labels: '{alertname="CqrsflowGatewaySlow"}', value: 1}]}
  - name: shared limits fall back for long in one namespace, and once in another
    interval: 30s
    input_series:
      - {series: 'cqrsflow_gateway_limit_fallbacks_total{namespace="long",pod="g-0"}', values: '0+5x100'}
      - {series: 'cqrsflow_gateway_limit_fallbacks_total{namespace="once",pod="g-0"}', values: '0x35 50x65'}
    promql_expr_test:
      - {expr: 'count by (alertname, namespace) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="CqrsflowLimitsFallBack",namespace="long"}', value: 1}]}
  - name: a hundredth fails, and all are fast
    interval: 30s
    input_series:
      - {series: 'cqrsflow_gateway_request_seconds_count{namespace="n",route="a",status="200"}', values: '0+99x100'}
      - {series: 'cqrsflow_gateway_request_seconds_count{namespace="n",route="a",status="503"}', values: '0+1x100'}
      - {series: 'cqrsflow_gateway_request_seconds_bucket{namespace="n",route="a",le="1"}', values: '0+100x100'}
      - {series: 'cqrsflow_gateway_request_seconds_bucket{namespace="n",route="a",le="+Inf"}', values: '0+100x100'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname!="CqrsflowNoPods"}', eval_time: 40m}
  - name: a role whose last pod is gone, one that has never had any, and the others
    interval: 30s
    input_series:
      - {series: 'cqrsflow_ready{namespace="prod",app_kubernetes_io_instance="shop",app_kubernetes_io_component="command",pod="c-0",part="command"}', values: '1x20 stale'}
      - {series: 'cqrsflow_ready{namespace="other",app_kubernetes_io_instance="shop",app_kubernetes_io_component="api",pod="a-0",part="publisher"}', values: '1x100'}
      - {series: 'cqrsflow_ready{namespace="prod",app_kubernetes_io_instance="shop",app_kubernetes_io_component="gateway",pod="g-0",part="gateway"}', values: '1x100'}
      - {series: 'cqrsflow_ready{namespace="prod",app_kubernetes_io_instance="shop",app_kubernetes_io_component="project",pod="p-0",part="project/orders"}', values: '1x100'}
      - {series: 'cqrsflow_ready{namespace="prod",app_kubernetes_io_instance="shop",app_kubernetes_io_component="react",pod="r-0",part="react"}', values: '1x100'}
    promql_expr_test:
      - {expr: 'count by (alertname, app_kubernetes_io_component) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: [{labels: '{alertname="CqrsflowNoPods",app_kubernetes_io_component="api"}', value: 1}]}
      - {expr: 'count by (app_kubernetes_io_component) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{app_kubernetes_io_component="command"}', value: 1}, {labels: '{app_kubernetes_io_component="api"}', value: 1}]}
  - name: a deadline and a worker keep failing, and others fail once
    interval: 30s
    input_series:
      - {series: 'cqrsflow_consumer_failing{namespace="n",kind="deadline",consumer="a"}', values: '1x100'}
      - {series: 'cqrsflow_consumer_failing{namespace="n",kind="deadline",consumer="b"}', values: '0x30 1x10 0x60'}
      - {series: 'cqrsflow_worker_failures_total{namespace="n",worker="a"}', values: '0+1x100'}
      - {series: 'cqrsflow_worker_failures_total{namespace="n",worker="b"}', values: '0x35 1x65'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="CqrsflowConsumerFailing"}', value: 1}, {labels: '{alertname="CqrsflowWorkerFails"}', value: 1}]}
  - name: one inbound topic has every problem, and another has each for a moment
    interval: 1m
    input_series:
      - {series: 'cqrsflow_consumer_failing{namespace="n",kind="inbound",consumer="a"}', values: '1x100'}
      - {series: 'cqrsflow_consumer_failing{namespace="n",kind="inbound",consumer="b"}', values: '0x67 1x30'}
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",kind="inbound",consumer="a",partition="0"}', values: '6000x100'}
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",kind="inbound",consumer="a",partition="1"}', values: '6000x100'}
      - {series: 'cqrsflow_consumer_lag_records{namespace="n",kind="inbound",consumer="b",partition="0"}', values: '0x67 50000x30'}
      - {series: 'cqrsflow_consumer_waiting{namespace="n",kind="inbound",consumer="a"}', values: '20000x100'}
      - {series: 'cqrsflow_consumer_waiting{namespace="n",kind="inbound",consumer="b"}', values: '5x67 20000x30'}
      - {series: 'cqrsflow_consumer_dead_letters{namespace="n",kind="inbound",consumer="a"}', values: '1x100'}
      - {series: 'cqrsflow_consumer_dead_letters{namespace="n",kind="inbound",consumer="b"}', values: '0x67 1x30'}
    promql_expr_test:
      - expr: 'count by (alertname, consumer, severity) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})'
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="CqrsflowConsumerFailing",consumer="a",severity="critical"}', value: 1}
          - {labels: '{alertname="CqrsflowConsumerStuck",consumer="a",severity="critical"}', value: 2}
          - {labels: '{alertname="CqrsflowConsumerBehind",consumer="a",severity="warning"}', value: 1}
          - {labels: '{alertname="CqrsflowConsumerWaiting",consumer="a",severity="warning"}', value: 1}
          - {labels: '{alertname="CqrsflowDeadLetters",consumer="a",severity="warning"}', value: 1}
  - name: a subscriber fails and is behind, and is then paused
    interval: 1m
    input_series:
      - {series: 'cqrsflow_consumer_paused{namespace="n",kind="subscriber",consumer="a"}', values: '0x15 1x100'}
      - {series: 'cqrsflow_consumer_failing{namespace="n",kind="subscriber",consumer="a"}', values: '1x15 stale'}
      - series: 'cqrsflow_consumer_lag_records{namespace="n",kind="subscriber",consumer="a"}'
        values: '20000x15 stale'
    promql_expr_test:
      - expr: 'count by (severity) (ALERTS{alertname="CqrsflowConsumerFailing",alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{severity="warning"}', value: 1}]
      - {expr: 'ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"}', eval_time: 20m}
      - expr: 'count by (alertname, severity) (ALERTS{alertname!="CqrsflowNoPods",alertstate="firing"})'
        eval_time: 80m
        exp_samples: [{labels: '{alertname="CqrsflowConsumerPaused",severity="info"}', value: 1}]
  - name: the waiting events of a subscriber's pods add up, but the due streams of a deadline's pods do not
    interval: 1m
    input_series:
      - {series: 'cqrsflow_consumer_waiting{namespace="n",pod="0",kind="subscriber",consumer="a"}', values: '6000x70'}
      - {series: 'cqrsflow_consumer_waiting{namespace="n",pod="1",kind="subscriber",consumer="a"}', values: '6000x70'}
      - {series: 'cqrsflow_consumer_waiting{namespace="n",pod="0",kind="deadline",consumer="b"}', values: '6000x70'}
      - {series: 'cqrsflow_consumer_waiting{namespace="n",pod="1",kind="deadline",consumer="b"}', values: '6000x70'}
    promql_expr_test:
      - expr: 'count by (consumer) (ALERTS{alertname="CqrsflowConsumerWaiting",alertstate="firing"})'
        eval_time: 65m
        exp_samples: [{labels: '{consumer="a"}', value: 1}]
  - name: a key that has been failing for ten minutes has one alert, which names a stream
    interval: 1m
    input_series:
      - series: 'cqrsflow_consumer_key_failing_since_seconds{namespace="n",consumer="a",key="old",stream="order/1"}'
        values: '0x20'
      - series: 'cqrsflow_consumer_key_failing_since_seconds{namespace="n",consumer="a",key="old",stream="order/2"}'
        values: '_ 60x19'
      - series: 'cqrsflow_consumer_key_failing_since_seconds{namespace="n",consumer="a",key="new",stream="order/3"}'
        values: '_x10 600x10'
    promql_expr_test:
      - expr: 'count by (key, stream) (ALERTS{alertname="CqrsflowKeyFailing",alertstate="firing"})'
        eval_time: 15m
        exp_samples: [{labels: '{key="old",stream="order/1"}', value: 1}]
  - name: a failed mail has an alert, and rejected recipients only if no mail is sent
    interval: 1m
    input_series:
      - {series: 'cqrsflow_mails_total{namespace="failed",result="failed"}', values: '0x5 1x10'}
      - {series: 'cqrsflow_mails_total{namespace="relay",result="rejected"}', values: '0+1x15'}
      - {series: 'cqrsflow_mails_total{namespace="relay",result="sent"}', values: '0x15'}
      - {series: 'cqrsflow_mails_total{namespace="typos",result="rejected"}', values: '0+1x15'}
      - {series: 'cqrsflow_mails_total{namespace="typos",result="sent"}', values: '0+1x15'}
    promql_expr_test:
      - expr: 'count by (namespace) (ALERTS{alertname="CqrsflowMailsFail",alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{namespace="failed"}', value: 1}, {labels: '{namespace="relay"}', value: 1}]
