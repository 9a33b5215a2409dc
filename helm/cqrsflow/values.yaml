# The table in README.md is generated from this file: in a clone of cqrsflow, run go -C helm/tests test -update.

image:
  # Repository of the image.
  repository: ghcr.io/cqrsflow/cqrsflow
  # Tag of the image; the chart's appVersion if empty.
  tag: ""
  # Digest of the image, such as sha256:…; overrides the tag.
  digest: ""
  # When to pull the image.
  pullPolicy: IfNotPresent
  # Names of Secrets for the registry.
  pullSecrets: []

# Replaces the chart's name in the names of objects.
nameOverride: ""
# Replaces the whole name. A name of more than 36 characters is shortened, and ends in a hash.
fullnameOverride: ""

# Prefix of the names of all topics, consumer groups, transactional IDs and search indexes.
prefix: cqrsflow

kafka:
  # Addresses (host:port) of brokers. Required.
  brokers: []
  tls:
    # Use TLS.
    enabled: false
    # Secret with the certificate authorities to trust and, for mTLS, a client certificate. If empty, the image's
    # authorities are trusted.
    existingSecret: ""
    # Another Secret for the authorities, such as Strimzi's CLUSTER-cluster-ca-cert.
    caSecret: ""
    # Key of the authorities in caSecret, or else in existingSecret; empty if there are none.
    caKey: ca.crt
    # Key of the client's certificate in existingSecret, such as tls.crt; empty without mTLS.
    certKey: ""
    # Key of the client's private key in that Secret, such as tls.key.
    keyKey: ""
  sasl:
    # One of none, plain, scram-sha-256, scram-sha-512, oauthbearer.
    mechanism: none
    # User name for plain and scram; client ID for oauthbearer with tokenURL.
    username: ""
    # Secret with the password or client secret, or the token for oauthbearer without tokenURL.
    existingSecret: ""
    # Key of the password in that Secret.
    passwordKey: password
    # Key of the token in that Secret.
    tokenKey: token
    # Token endpoint for oauthbearer with client credentials. The network policy opens its port.
    tokenURL: ""
    # Scopes to request from the token endpoint.
    scopes: []
    # SASL extensions for oauthbearer, as name=value.
    extensions: []

postgres:
  # Secret with the connection URL. Required by roles that need postgres. pool_max_conns in the URL limits the
  # connections of each pod; 16 by default.
  existingSecret: ""
  # Key of the URL in that Secret.
  urlKey: url
  # Key of a second URL in that Secret, which bypasses a pooler such as PgBouncer; none if empty.
  directURLKey: ""
  # The port in that URL, which the network policy then opens.
  directPort: 5432
  # Secret with the certificate authorities to trust, for a URL with sslmode=verify-full. If empty, the image's
  # authorities are trusted.
  caSecret: ""
  # Key of the authorities in that Secret.
  caKey: ca.crt
  # The server's port, which the network policy opens.
  port: 5432

elasticsearch:
  # Elasticsearch node URLs. If empty, full-text search uses PostgreSQL, and custom indexes are off.
  urls: []
  # Secret with an API key. If empty, none is sent.
  existingSecret: ""
  # Key of the API key in that Secret.
  apiKeyKey: api-key
  # Secret with the certificate authorities to trust. If empty, the image's authorities are trusted.
  caSecret: ""
  # Key of the authorities in that Secret.
  caKey: ca.crt

principals:
  # Secret with the keys that sign the sender of a command (docs/guides/policies.md). Required unless policies.mode is off.
  existingSecret: ""
  # Key under which that Secret contains the keys.
  keysKey: keys
  # Key under which that Secret contains the keys of other services
  # (docs/guides/service-authentication.md#sign-commands-with-a-service-key). Only pods that run the role command get them. If empty, there
  # are no such keys.
  serviceKeysKey: ""
  # Commands topics whose unsigned records belong to a service, such as "order;service=billing;roles=clerk". Kafka's
  # ACLs must decide who may write to them (docs/guides/service-authentication.md#trust-a-topic).
  trustedTopics: []

# Authorization: docs/guides/policies.md.
policies:
  # Whether policies are enforced for commands and queries: enforce or off. With off, anyone who has a token may do
  # everything.
  mode: enforce
  # Cedar policies by file name, such as --set-file 'policies.files.shop\.cedar=shop.cedar'. They replace the built-in
  # ones. Changes take effect without a restart.
  files: {}
  # ConfigMap of such files, to use instead.
  existingConfigMap: ""
  # Roles of anonymous callers: requests without a token that reach the role api, and unsigned commands on topics that
  # are not trusted.
  anonymousRoles: []

# Settings of the role identity: docs/guides/accounts.md.
identity:
  # Issuer of access tokens, a URL such as https://shop.example. It never changes. Required by the role identity.
  issuer: ""
  # URL (https) from which the roles gateway and api fetch the public keys for access tokens. If empty, they use the
  # role identity of this release.
  jwksURL: ""
  # Base URL of the links in mails, such as https://shop.example. Required by the role identity.
  publicURL: ""
  # Name of the service in mails and authenticator apps.
  product: cqrsflow
  # Secret with the keys that encrypt the seeds of second factors, and sign links and refresh tokens. Required by the role
  # identity.
  existingSecret: ""
  # Key under which that Secret contains the keys.
  keysKey: identity-keys
  # Secret with the keys that sign access tokens, one *.pem file per key. Reloaded when it changes. Required by the role
  # identity.
  tokenKeysSecret: ""
  # Sender of mails, such as Shop <shop@example.com>. Required by the role identity.
  mailFrom: ""
  # Language of mails to users whose language is unknown or has no text, such as de or pt-BR.
  mailLanguage: en
  mailTemplates:
    # Your own mail texts, by file name such as register.de.txt: docs/guides/accounts.md#customize-the-e-mails. A change restarts the
    # role identity.
    files: {}
    # A ConfigMap with such files, instead of files. After a change, restart the role identity yourself.
    existingConfigMap: ""
  smtp:
    # SMTP server, host:port. Required by the role identity.
    addr: ""
    # One of starttls, tls, none. If empty, it is tls for port 465, and starttls for other ports.
    encryption: ""
    # Host name with which the client greets the server (EHLO). If empty, it is the domain of mailFrom.
    helo: ""
    # Secret with the CA certificates to trust. If empty, the image's certificates are trusted.
    caSecret: ""
    # Key of the certificates in that Secret.
    caKey: ca.crt
    # User name for the SMTP server; empty for no login.
    username: ""
    # Secret with the password.
    existingSecret: ""
    # Key of the password in that Secret.
    passwordKey: password

oidc:
  # Other providers of users, by name, as in the file that docs/guides/oidc.md describes.
  providers: {}

console:
  # Secret with the keys that encrypt the console's cookies (docs/guides/monitoring.md#the-console). It turns the console on, at /console,
  # in the pods of the role gateway.
  existingSecret: ""
  # Key under which that Secret contains the keys.
  keysKey: keys

personalData:
  # Secret with the wrapping keys of personal data (docs/guides/personal-data.md#set-up-the-keys). Set it if, and only if, the program has
  # personaldata.Part. The roles command, react, project and api then get the keys and access to PostgreSQL.
  existingSecret: ""
  # Key under which that Secret contains the keys.
  keysKey: personal-data-keys

ops:
  # Secret with the operator's bearer token, of at least 16 characters, for the operations port and the API. If empty,
  # the operations port is read-only, the API accepts only users (which needs identity.issuer), and there is no helm
  # test.
  existingSecret: ""
  # Key of the token in that Secret.
  tokenKey: token

backup:
  # When a CronJob runs `cqrsflow backup`, such as "17 * * * *", or never. Required for an install.
  schedule: ""
  # PersistentVolumeClaim for the files, which are in its folder events. Required with a schedule.
  existingClaim: ""
  # A second PersistentVolumeClaim, for the key file personal-data.keys. Required with a schedule and
  # personalData.existingSecret. Old snapshots of this volume keep erased keys.
  keysExistingClaim: ""

topics:
  # Check the settings of all roles and run `cqrsflow topology apply` before each install and upgrade. It creates
  # missing topics, and never shrinks or deletes any.
  apply: true
  # Number of partitions of each aggregate type or boundary. After the first install, only a backup and a restore change it.
  partitions: 2
  # Numbers of partitions of single aggregate types or boundaries, such as {order: 12}.
  logPartitions: {}
  # Number of replicas of each partition; -1 for the brokers' default.
  replication: 3
  # How long commands and outcomes are kept, at least 24h; forever if negative.
  commandRetention: 720h
  # How many times the Job is retried after a temporary error.
  backoffLimit: 10
  # Seconds after which the Job fails, and the install with it.
  deadlineSeconds: 600

migrate:
  # Run `cqrsflow migrate` before each upgrade, and before a rollback to this revision. The Job builds the read models
  # that the image needs while the running pods continue. It has the settings, Secrets and resources of the role project.
  # Without it, consumers and queries can wait for a whole rebuild (docs/guides/kubernetes.md).
  enabled: true
  # Time for comparing the image's results with the stored data, such as 4h. If empty: the binary's default, 1h. If data
  # is left then, the Job fails (docs/guides/upgrades.md).
  compareTimeout: ""
  # Deploy even if some data could not be compared.
  acceptPartial: false
  # Differences that do not refuse the image, as the Job's log names them, such as [revenue@5d41402a].
  accept: []

# Seconds that a pod waits at its start for missing servers and topics; /readyz names them.
startWaitSeconds: 3600

# One of debug, info, warn, error.
logLevel: info

# Additional settings for all roles: keys of docs/reference/configuration.md as nested YAML, such as {processor: {workers: 4}}.
config: {}

serviceAccount:
  # Create a ServiceAccount, without a token. The Jobs before a rollout run earlier, so they get a copy whose name ends
  # in -hooks. Otherwise all pods use an existing one.
  create: true
  # Its name. If empty: the release's name, or default for an existing one.
  name: ""
  # Its annotations.
  annotations: {}

# Defaults for all roles; roles.NAME overrides them.
defaults:
  # Number of pods, unless the role has an autoscaler.
  replicas: 2
  # CPU and memory of each pod.
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 1Gi
  # Seconds until a stopping pod is killed, at least 45: 5 until Services no longer send it requests, and 10 for each of
  # the four stages in which it finishes requests and batches, writes checkpoints and leaves its groups.
  terminationGracePeriodSeconds: 60
  # Number of pods that a voluntary disruption may take down at a time.
  maxUnavailable: 1
  # Number or percentage of additional pods during an upgrade of a Deployment.
  maxSurge: 1
  # Seconds after which an upgrade of a Deployment counts as failed if no further pod has become ready.
  progressDeadlineSeconds: 600
  # Topology keys over which the pods are spread, as far as possible.
  spreadOver:
    - topology.kubernetes.io/zone
    - kubernetes.io/hostname
  # Labels of the nodes to run on.
  nodeSelector: {}
  # Taints to tolerate.
  tolerations: []
  # Affinity, as in a pod.
  affinity: {}
  # Priority class of the pods.
  priorityClassName: ""
  # Additional annotations of the pods.
  podAnnotations: {}
  # Additional labels of the pods.
  podLabels: {}
  # Additional environment variables, as in a container; no secrets in plain text.
  extraEnv: []
  # Secrets and ConfigMaps whose keys become environment variables, as in a container. Jobs get the defaults, too.
  envFrom: []
  # Additional volumes, as in a pod, for settings that name files, such as gateway.routes and http.tls.cert_file.
  extraVolumes: []
  # Mounts of these volumes, as in a container.
  extraVolumeMounts: []
  # Size limit of /tmp, and of /data if it is not a persistent volume.
  scratchSize: 256Mi

# The roles. Each key is a role of `cqrsflow serve`; add a key to add a role.
roles:
  gateway:
    # Run this role, which is the only public entry point, in front of api and identity.
    enabled: true
    # Stateless.
    kind: Deployment
    # As for command. It uses PostgreSQL to check sessions, and to count shared rate limits.
    needs: [postgres, principals]
    # Whether it serves HTTP: it then has a Service and, if enabled, an Ingress.
    http: true
    # Permit an Ingress without TLS, an HTTPRoute without a listener, and another type of Service than ClusterIP. Set it
    # only if TLS ends in front of them, for example at a load balancer.
    allowPlainHTTP: false
    service:
      # Type of the Service.
      type: ClusterIP
      # Its port.
      port: 80
      # Its annotations.
      annotations: {}
    ingress:
      # Create an Ingress.
      enabled: false
      # Its class.
      className: ""
      # Its annotations.
      annotations: {}
      # Its hosts.
      hosts: []
      # The paths below which requests reach this role, such as /v1 if other services serve the remaining paths.
      paths: [/]
      # Its certificates, as in an Ingress. They must cover all hosts.
      tls: []
    httpRoute:
      # Create an HTTPRoute, for clusters with the Gateway API.
      enabled: false
      # Its annotations.
      annotations: {}
      # Its Gateways and their HTTPS listeners, such as [{name: public, namespace: infra, sectionName: https}].
      parentRefs: []
      # Its hosts; those of the Gateway if empty.
      hosts: []
      # As for ingress.
      paths: [/]
    autoscaling:
      # none or hpa.
      type: none
      # Minimum number of pods.
      minReplicas: 2
      # Maximum number of pods.
      maxReplicas: 8
      # Target CPU utilization, in percent of the requested CPU.
      targetCPU: 70
    # Settings of this role, as config above: those under gateway in docs/reference/configuration.md.
    config: {}
  command:
    # Run this role.
    enabled: true
    # A StatefulSet has a volume per pod; a Deployment has none.
    kind: StatefulSet
    # Servers that the role connects to (kafka, postgres, elasticsearch), and secrets that it has (principals, with the
    # policies; identity; personalData, which personalData.existingSecret adds).
    needs: [kafka, principals]
    # A separate Kafka user for this role. Any role can have one. Set the values that differ from kafka.tls and
    # kafka.sasl above, such as {sasl: {username: command, existingSecret: cqrsflow-kafka-command}}.
    kafka: {}
    storage:
      # Size of the volume for the local stores, a cache of the log. Each pod has the stores of all partitions.
      size: 10Gi
      # Storage class; the cluster's default if empty.
      className: ""
    # Settings of this role, as config above. With {processor: {follow: false}}, a pod keeps only the stores of its own
    # partitions up to date, and commands wait for a restore whenever a partition moves.
    config: {}
  api:
    # Run this role, which runs queries and accepts commands.
    enabled: true
    # Stateless.
    kind: Deployment
    # As for command.
    needs: [kafka, postgres, elasticsearch, principals]
    # As for gateway. It is behind the gateway, but also public if it has a separate Ingress or another type of Service
    # than ClusterIP.
    http: true
    # All new pods start at once, because an old pod responds with 503 if a row has a field that it does not know.
    maxSurge: 100%
    autoscaling:
      # none or hpa.
      type: none
      # Minimum number of pods.
      minReplicas: 2
      # Maximum number of pods.
      maxReplicas: 8
      # Target CPU utilization, in percent of the requested CPU.
      targetCPU: 70
  project:
    # Run this role, which runs all projections.
    enabled: true
    # Stateless.
    kind: Deployment
    # As for command. Subscribers run in this role, and need principals to send commands and to read under the policies.
    needs: [kafka, postgres, elasticsearch, principals]
    # All new pods start at once, because an old pod that stops at a new event keeps its partitions until it is replaced.
    maxSurge: 100%
    autoscaling:
      # none or keda.
      type: none
      # Minimum number of pods.
      minReplicas: 1
      # Maximum number of pods. More pods than a log has partitions do not help its consumers.
      maxReplicas: 8
      # Target lag per pod, in records.
      lagThreshold: 5000
      # URL of the Prometheus that scrapes the pods, with the labels namespace and pod. Required for keda.
      prometheusURL: ""
      # KEDA's TriggerAuthentication for Prometheus, if it needs one.
      authenticationRef: ""
      # Further parameters of KEDA's Prometheus trigger, such as {authModes: bearer}.
      triggerMetadata: {}
  react:
    # Run this role.
    enabled: true
    # Stateless.
    kind: Deployment
    # As for command.
    needs: [kafka, principals]
    # As for project.
    maxSurge: 100%
    # Settings of this role.
    config: {}
  identity:
    # Run this role, with which users register and log in. It needs the values under identity above.
    enabled: false
    # Stateless.
    kind: Deployment
    # As for command.
    needs: [kafka, postgres, principals, identity]
    # As for api.
    http: true
    # Settings of this role, as config above: those under identity in docs/reference/configuration.md.
    config: {}

networkPolicy:
  # Deny all traffic, except the traffic that the release needs or that is allowed here.
  enabled: true
  # Clients that may use public HTTP, as peers of a NetworkPolicy; all clients if empty. The public roles are gateway,
  # roles that have an Ingress or another type of Service than ClusterIP and, without a gateway, all roles that serve
  # HTTP.
  httpFrom: []
  # Clients that may scrape the operations port, as peers. The kubelet and the pods of the release always reach it.
  opsFrom: []
  # Location of the brokers, as peers. If empty, their ports are allowed anywhere.
  kafkaTo: []
  # Location of PostgreSQL, as peers.
  postgresTo: []
  # Location of Elasticsearch, as peers.
  elasticsearchTo: []
  # Location of the SMTP server, as peers.
  smtpTo: []
  # Location of the DNS resolvers, as peers. If empty, port 53 is allowed anywhere. A resolver on the nodes, such as
  # NodeLocal DNSCache, is not a pod and needs an ipBlock.
  dnsTo: []
  # Additional egress rules, as in a NetworkPolicy. Every call of the application to another system needs one.
  extraEgress: []

monitoring:
  serviceMonitor:
    # Create a ServiceMonitor: true, false, or auto for a cluster that has the Prometheus operator.
    enabled: auto
    # How often to scrape.
    interval: 30s
    # Labels that Prometheus selects by.
    labels: {}
  rules:
    # Create a PrometheusRule with alerts, each with a runbook: true, false or auto, as above.
    enabled: auto
    # Labels that Prometheus selects by.
    labels: {}
    # Base URL of the runbooks.
    runbooks: https://github.com/cqrsflow/cqrsflow/blob/main/docs/runbook
    # Consumer lag, in records, that raises an alert after ten minutes.
    lag: 10000
  dashboard:
    # Create a ConfigMap with the Grafana dashboard.
    enabled: false
    # Labels that Grafana's sidecar selects by.
    labels:
      grafana_dashboard: "1"
