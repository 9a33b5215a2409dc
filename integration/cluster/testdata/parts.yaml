# The values for the program in internal/parts, which has neither accounts nor a search index.
topics: {partitions: 4, replication: 1, commandRetention: 24h}
postgres: {existingSecret: cqrsflow-postgres}
principals: {existingSecret: cqrsflow-principals}
personalData: {existingSecret: cqrsflow-personal}
ops: {existingSecret: cqrsflow-operator}
backup: {schedule: never}
startWaitSeconds: 300
defaults:
  replicas: 1
  resources: {requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 1Gi}}
  extraEnv: [{name: SCHOOL_CARD_SECRET, value: card-secret}]
roles:
  command: {replicas: 1, storage: {size: 1Gi}}
  api: {replicas: 2}
