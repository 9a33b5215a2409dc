# The values for the program in internal/parts, which has neither accounts nor a search index.
topics: {partitions: 4, replication: 1, commandRetention: 24h}
postgres: {existingSecret: cqrsflow-postgres}
principals: {existingSecret: cqrsflow-principals}
ops: {existingSecret: cqrsflow-operator}
startWaitSeconds: 300
defaults:
  replicas: 1
  resources: {requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 1Gi}}
  extraEnv:
    - {name: SCHOOL_CARD_SECRET, value: card-secret}
    - {name: CQRSFLOW_PERSONAL_DATA_KEYS, value: "a:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="}
roles:
  command: {replicas: 1, storage: {size: 1Gi}}
  api: {replicas: 2}
