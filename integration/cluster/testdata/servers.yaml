# Kafka, PostgreSQL and Elasticsearch for a test, with one pod each and no persistent data. KAFKA_ADDRESS is replaced by
# the address of the Service kafka, which both pods and this machine can reach.
apiVersion: apps/v1
kind: Deployment
metadata: {name: kafka}
spec:
  selector: {matchLabels: {app: kafka}}
  strategy: {type: Recreate}
  template:
    metadata: {labels: {app: kafka}}
    spec:
      # Otherwise, Kafka takes the variables KAFKA_… of the Service kafka for settings.
      enableServiceLinks: false
      containers:
        - name: kafka
          image: apache/kafka:4.4.0
          env:
            - {name: KAFKA_NODE_ID, value: "1"}
            - {name: KAFKA_PROCESS_ROLES, value: "broker,controller"}
            - {name: KAFKA_CONTROLLER_LISTENER_NAMES, value: CONTROLLER}
            - {name: KAFKA_CONTROLLER_QUORUM_VOTERS, value: "1@localhost:9093"}
            - {name: KAFKA_LISTENERS, value: "CLIENT://:9092,CONTROLLER://:9093,BROKER://:9094"}
            - {name: KAFKA_ADVERTISED_LISTENERS, value: "CLIENT://KAFKA_ADDRESS:9092,BROKER://localhost:9094"}
            - {name: KAFKA_INTER_BROKER_LISTENER_NAME, value: BROKER}
            - {name: KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, value: "CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT,BROKER:PLAINTEXT"}
            - {name: KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR, value: "1"}
            - {name: KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS, value: "4"}
            - {name: KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR, value: "1"}
            - {name: KAFKA_TRANSACTION_STATE_LOG_MIN_ISR, value: "1"}
            - {name: KAFKA_TRANSACTION_STATE_LOG_NUM_PARTITIONS, value: "4"}
            - {name: KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS, value: "0"}
            - {name: KAFKA_AUTO_CREATE_TOPICS_ENABLE, value: "false"}
            - {name: KAFKA_HEAP_OPTS, value: "-Xms512m -Xmx512m"}
          readinessProbe: {tcpSocket: {port: 9092}, periodSeconds: 2}
          resources: {requests: {cpu: 50m, memory: 700Mi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: postgres}
spec:
  selector: {matchLabels: {app: postgres}}
  strategy: {type: Recreate}
  template:
    metadata: {labels: {app: postgres}}
    spec:
      enableServiceLinks: false
      containers:
        - name: postgres
          image: postgres:18
          env:
            - {name: POSTGRES_USER, value: cqrsflow}
            - {name: POSTGRES_PASSWORD, value: cqrsflow}
            - {name: POSTGRES_DB, value: cqrsflow}
          readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 2}
          resources: {requests: {cpu: 50m, memory: 256Mi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: elasticsearch}
spec:
  selector: {matchLabels: {app: elasticsearch}}
  strategy: {type: Recreate}
  template:
    metadata: {labels: {app: elasticsearch}}
    spec:
      enableServiceLinks: false
      containers:
        - name: elasticsearch
          image: docker.elastic.co/elasticsearch/elasticsearch:8.19.21
          env:
            - {name: discovery.type, value: single-node}
            - {name: xpack.security.enabled, value: "false"}
            - {name: cluster.routing.allocation.disk.threshold_enabled, value: "false"}
            - {name: ES_JAVA_OPTS, value: "-Xms512m -Xmx512m"}
          readinessProbe: {httpGet: {path: "/_cluster/health?wait_for_status=yellow&timeout=1s", port: 9200}, periodSeconds: 2, timeoutSeconds: 3}
          resources: {requests: {cpu: 50m, memory: 900Mi}}
