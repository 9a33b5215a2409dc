# Every role, with few resources, because the node has only two cores and also runs the servers and Kubernetes.
topics: {partitions: 4, replication: 1, commandRetention: 24h}
elasticsearch: {urls: ["http://elasticsearch:9200"]}
postgres: {existingSecret: cqrsflow-postgres}
principals: {existingSecret: cqrsflow-principals}
ops: {existingSecret: cqrsflow-operator}
identity:
  issuer: https://shop.example
  publicURL: https://shop.example
  existingSecret: cqrsflow-users
  tokenKeysSecret: cqrsflow-token-keys
  mailFrom: Shop <shop@example.com>
backup: {schedule: never}
startWaitSeconds: 300
defaults:
  replicas: 1
  resources: {requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 1Gi}}
roles:
  command: {replicas: 2, storage: {size: 1Gi}}
  gateway: {replicas: 2}
  api: {replicas: 2}
  identity: {enabled: true, config: {identity: {outbox: /data/outbox}}}
