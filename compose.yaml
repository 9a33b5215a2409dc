# Kafka, PostgreSQL, Elasticsearch and every role on one machine, to try them: one broker, no real passwords, no TLS.
#
#   make image VERSION=dev
#   docker compose up --detach
#   docker compose run --rm smoke
#   docker compose run --rm smoke user create ada@example.org --name Ada --roles admin --by ada --ops-url http://identity:9080
#   docker compose cp identity:/data/outbox .        # the mails that users get
#
# The console is at http://localhost:8080/console, the API's documentation at http://localhost:8080/docs.
# GET /v1/order-lines/demand and GET /v1/baskets/loyalty query the shop's own indexes in Elasticsearch.

x-role: &role
  image: ${CQRSFLOW_IMAGE:-cqrsflow:dev}
  # 'make image' builds it; it is not published in a registry.
  pull_policy: never
  restart: on-failure
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: ["/tmp"]
  stop_grace_period: 45s
  healthcheck:
    test: ["CMD", "/cqrsflow", "ready"]
    interval: 5s
    timeout: 10s
    retries: 60
  depends_on:
    migrate:
      condition: service_completed_successfully

x-environment: &environment
  CQRSFLOW_KAFKA_BROKERS: kafka:9092
  CQRSFLOW_POSTGRES_URL: postgres://cqrsflow:cqrsflow@postgres:5432/cqrsflow?sslmode=disable
  CQRSFLOW_ELASTICSEARCH_URL: http://elasticsearch:9200
  CQRSFLOW_START_WAIT: 10m
  # The operator's token, for the API and the operations port.
  CQRSFLOW_TOKEN: ${CQRSFLOW_TOKEN:-a token for this machine only}
  # The token and the keys in this file are public. Without this list, any website could use them through the browser of
  # somebody on this machine (DNS rebinding). IP addresses and localhost are always accepted.
  CQRSFLOW_HTTP_HOSTS: ${CQRSFLOW_HTTP_HOSTS:-gateway,api,identity,command,project,react}
  # Signs the sender of a command, so that policies can be enforced: 32 bytes in base64.
  CQRSFLOW_PRINCIPAL_KEYS: ${CQRSFLOW_PRINCIPAL_KEYS:-local:Zm9yIHRoaXMgbWFjaGluZSBvbmx5LCBubyBzZWNyZXQ=}
  # Unsigned records of these topics belong to a service, as in 'order;service=billing;roles=clerk'. This Kafka has no
  # ACLs, so everyone who can reach it would have these rights.
  CQRSFLOW_PRINCIPAL_TRUSTED_TOPICS: ${CQRSFLOW_PRINCIPAL_TRUSTED_TOPICS:-none}
  # The operations port, for 'cqrsflow ready' in the container.
  CQRSFLOW_OPS_URL: http://127.0.0.1:9080

services:
  kafka:
    image: apache/kafka:4.4.0
    environment:
      KAFKA_NODE_ID: "1"
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_LISTENERS: CLIENT://:9092,CONTROLLER://:9093,BROKER://:9094
      KAFKA_ADVERTISED_LISTENERS: CLIENT://kafka:9092,BROKER://localhost:9094
      KAFKA_INTER_BROKER_LISTENER_NAME: BROKER
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT,BROKER:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "1"
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: "0"
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_HEAP_OPTS: -Xms512m -Xmx512m
    volumes: ["kafka:/var/lib/kafka/data"]
    healthcheck: &port
      test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/9092"]
      interval: 2s
      timeout: 5s
      retries: 60

  postgres:
    image: postgres:18
    environment: {POSTGRES_USER: cqrsflow, POSTGRES_PASSWORD: cqrsflow, POSTGRES_DB: cqrsflow}
    volumes: ["postgres:/var/lib/postgresql"]
    healthcheck:
      <<: *port
      test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/5432"]

  elasticsearch:
    image: docker.elastic.co/elasticsearch/elasticsearch:8.19.21
    environment:
      discovery.type: single-node
      xpack.security.enabled: "false"
      # Otherwise, no index gets a shard on a machine whose disk is 90 % full.
      cluster.routing.allocation.disk.threshold_enabled: "false"
      ES_JAVA_OPTS: -Xms512m -Xmx512m
    # No volume: the indexes are rebuilt. Without CQRSFLOW_ELASTICSEARCH_URL, full-text search uses PostgreSQL.
    healthcheck:
      <<: *port
      test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/9200"]

  # Creates the topics and, after a change of the image, builds the read models that it needs.
  migrate:
    <<: *role
    # It waits for the servers itself, so a retry would not help.
    restart: "no"
    command: [migrate]
    environment:
      <<: *environment
      CQRSFLOW_REPLICATION: "1"
    healthcheck: {disable: true}
    depends_on:
      kafka:
        condition: service_healthy

  command:
    <<: *role
    command: [serve, --roles, command]
    environment: *environment
    volumes: ["command:/data"]

  api:
    <<: *role
    command: [serve, --roles, api]
    environment: &verifies
      <<: *environment
      CQRSFLOW_IDENTITY_ISSUER: http://localhost:8080
      # The public keys, to verify access tokens.
      CQRSFLOW_IDENTITY_JWKS_URL: http://identity:8080/.well-known/jwks.json

  # The public entry point, with the console.
  gateway:
    <<: *role
    command: [serve, --roles, gateway]
    environment:
      <<: *verifies
      # Turns the console on, and seals its cookies: 32 bytes in base64.
      CQRSFLOW_CONSOLE_KEYS: ${CQRSFLOW_CONSOLE_KEYS:-local:Zm9yIHRoaXMgbWFjaGluZSBvbmx5LCBubyBzZWNyZXQ=}
      CQRSFLOW_GATEWAY_API: http://api:8080
      CQRSFLOW_GATEWAY_IDENTITY: http://identity:8080
    ports: ["127.0.0.1:8080:8080"]

  project:
    <<: *role
    command: [serve, --roles, project]
    environment: *environment

  react:
    <<: *role
    command: [serve, --roles, react]
    environment: *environment

  # Creates the keys of the role identity, if they do not exist. Without them, second factors do not work any more.
  keys:
    <<: *role
    command: [keys, /data/keys]
    volumes: ["identity:/data"]
    healthcheck: {disable: true}
    depends_on: {}

  # It writes mails as files to /data/outbox.
  identity:
    <<: *role
    command: [serve, --roles, identity]
    environment:
      <<: *environment
      CQRSFLOW_IDENTITY_ISSUER: http://localhost:8080
      CQRSFLOW_IDENTITY_PUBLIC_URL: http://localhost:8080
      CQRSFLOW_IDENTITY_TOKEN_KEYS: /data/keys/token-keys
      CQRSFLOW_IDENTITY_KEYS_FILE: /data/keys/identity-keys
      CQRSFLOW_IDENTITY_MAIL_FROM: cqrsflow <cqrsflow@example.com>
      CQRSFLOW_IDENTITY_OUTBOX: /data/outbox
      # Administrators need no second factor here.
      CQRSFLOW_IDENTITY_SECOND_FACTOR: "false"
    volumes: ["identity:/data"]
    depends_on:
      migrate: {condition: service_completed_successfully}
      keys: {condition: service_completed_successfully}

  # Not started by 'up'.
  smoke:
    <<: *role
    profiles: [smoke]
    command: [smoke, --server, "http://gateway:8080"]
    environment: *environment
    healthcheck: {disable: true}
    depends_on:
      gateway: {condition: service_healthy}
      api: {condition: service_healthy}
      command: {condition: service_healthy}
      project: {condition: service_healthy}

volumes:
  kafka: {}
  postgres: {}
  command: {}
  identity: {}
