# The values for the program in internal/wallets. They are the chart's defaults, except for what the one broker and the
# small node require.
topics: {replication: 1}
elasticsearch: {urls: ["http://elasticsearch:9200"]}
postgres: {existingSecret: cqrsflow-postgres}
principals: {existingSecret: cqrsflow-principals}
ops: {existingSecret: cqrsflow-operator}
backup: {schedule: never}
defaults:
  resources: {requests: {cpu: 20m, memory: 64Mi}}
