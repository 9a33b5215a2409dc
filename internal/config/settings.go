package config

import "time"

// Settings are all settings, by topic. Load fills them; the zero value is not usable.
//
// The tags of a setting are:
//
//   - key: its key in the YAML file. The environment variable is CQRSFLOW_ and the key in capitals, with underscores
//     for dots. The flag is the key with dashes for dots and underscores.
//   - env, flag: another name for the variable, without CQRSFLOW_, or for the flag; flag:"-" means no flag.
//   - default, dev: the default, and the default in `cqrsflow dev`.
//   - min, max, oneof: the bounds of the value.
//   - format: a check in formats.go.
//   - secret: "true" if the value must never be printed. It can also be read from a file (key_file), and has only the
//     flag for that unless the tag flag is given.
//   - roles: the roles that require the setting.
type Settings struct {
	General       General       `title:"General" about:"Names, local data and logging."`
	Roles         Roles         `title:"Roles" about:"What a process of 'cqrsflow serve' does. 'cqrsflow dev' runs all roles."`
	Client        Client        `title:"Client commands" about:"Where commands such as 'publish' and 'stream' find a running cqrsflow. They find a running 'cqrsflow dev' through its data directory; explicit settings take precedence."`
	Dev           Dev           `title:"cqrsflow dev" about:"The embedded servers."`
	Kafka         Kafka         `title:"Kafka" about:"Kafka 4.0 or newer. TLS is on if any of its settings is given."`
	Postgres      Postgres      `title:"PostgreSQL" about:"PostgreSQL 15 or newer, for users' accounts, the SQL read models and the history."`
	Elasticsearch Elasticsearch `title:"Elasticsearch" about:"Elasticsearch 8, for search."`
	Identity      Identity      `title:"Users" about:"The role 'identity', where users log in: docs/identity.md. 'cqrsflow dev' creates the keys in its data directory and writes mails to its outbox."`
	OIDC          OIDC          `title:"Other logins" about:"Keycloak, Entra ID and other providers of OpenID Connect, beside or instead of the users above: docs/oidc.md."`
	Gateway       Gateway       `title:"Gateway" about:"The role 'gateway', the only public entry point: docs/gateway.md. 'cqrsflow dev' runs it in front of the roles in its own process."`
	Console       Console       `title:"Console" about:"Pages that show everything in a browser, at /console in the role 'gateway': docs/console.md."`
	Topology      Topology      `title:"Topics" about:"Used when 'cqrsflow topology apply' creates the topics. The number of partitions is recorded then and cannot change."`
	Schemas       Schemas       `title:"Schema registry" about:"A registry with the API of Confluent's, for readers that find schemas there: docs/readers.md. Without a URL, there is none."`
	Principals    Principals    `title:"Principals" about:"Who sent a command, and the proof of it: docs/policies.md."`
	Policies      Policies      `title:"Policies" about:"Who may do what: docs/policies.md."`
	Processor     Processor     `title:"Command processor" about:"The role 'command', which decides commands and appends their events."`

	source map[string]Source
}

// General applies to every command.
type General struct {
	Prefix    string `key:"prefix" default:"cqrsflow" format:"prefix" help:"Prefix of the names of all topics, consumer groups, transactional IDs, PostgreSQL schemas and search indexes."`
	Source    string `key:"source" format:"http" help:"URL that begins ce_source in events, such as https://shop.example. Set it if several Kafka clusters have a system with the same prefix. The default is the prefix."`
	System    string `key:"system" format:"name" help:"Name of the system that this process belongs to, such as shop.prod. A role refuses to start if another named system already decides the commands of its prefix."`
	Data      string `key:"data" default:"./.cqrsflow" format:"path" help:"Directory for local data: the command processor's stores and, in dev, the embedded servers. Several processes can share it."`
	LogLevel  string `key:"log.level" default:"info" dev:"warn" oneof:"debug,info,warn,error" help:"Lowest level of messages to log."`
	LogFormat string `key:"log.format" default:"auto" oneof:"auto,text,json" help:"Format of log messages; auto is text on a terminal and JSON elsewhere."`
}

// Roles configures what a process serves, and where.
type Roles struct {
	Roles     []string      `key:"roles" oneof:"command,project,react,api,identity,gateway" help:"Roles of this process."`
	HTTP      string        `key:"http.addr" flag:"http" env:"HTTP" default:"127.0.0.1:8080" format:"listen" help:"Address of the public HTTP API (roles gateway, api and identity). An empty host listens on all interfaces. If another process has the default port, the next free one is used, and logged."`
	TLSCert   string        `key:"http.tls.cert_file" format:"path" help:"PEM file of the certificate, with its chain, for the public HTTP API. Without it there is no TLS. Reloaded when it changes."`
	TLSKey    string        `key:"http.tls.key_file" format:"path" help:"PEM file of the certificate's key."`
	From      string        `key:"react.from" flag:"from" oneof:"start,end" help:"Where reactors (role react) begin if they have lost their position, or have never run and do not define it themselves: start reacts to all past events, end only to new ones. Without it, they refuse to start. It applies at every start, so remove it afterwards."`
	MaxBody   Size          `key:"http.max_body" default:"1MiB" min:"1KiB" max:"64MiB" help:"Largest request body."`
	Proxies   []string      `key:"http.trusted_proxies" format:"network" help:"Addresses or networks, such as 10.0.0.0/8, of proxies in front of this process that are trusted to report the client's address in X-Forwarded-For."`
	Origins   []string      `key:"http.origins" format:"http" help:"Origins, such as https://shop.example, whose pages may use the HTTP API (CORS). Set it where requests arrive first: in the role gateway or, without one, in the roles api and identity."`
	StartWait time.Duration `key:"start_wait" default:"0s" min:"0s" max:"24h" help:"How long 'serve' waits at its start for servers that do not answer and topics that do not exist; /readyz shows what it is waiting for. With 0s it fails immediately."`
	Ops       string        `key:"ops.addr" flag:"ops" default:"127.0.0.1:9080" format:"listen" help:"Address of the operations port, with metrics, health and profiles. Never make it public. If another process has the default port, the next free one is used, and logged."`
}

// Client is where client commands find the servers.
type Client struct {
	Server string `key:"server" format:"http" help:"Base URL of the HTTP API, such as http://127.0.0.1:8080."`
	OpsURL string `key:"ops.url" format:"http" help:"Base URL of the operations port, such as http://127.0.0.1:9080."`
	Token  string `key:"token" flag:"token" secret:"true" help:"The operator's bearer token, of at least 16 characters, for the operations port and, as service:cli, for the HTTP API."`
}

// Dev configures `cqrsflow dev`.
type Dev struct {
	Kafka              string `key:"dev.kafka" flag:"kafka" default:"127.0.0.1:9092" format:"listen" help:"Address of the embedded Kafka. If another process has the default port, the next free one is used."`
	Password           string `key:"dev.password" secret:"true" help:"Password for the sample users admin@example.com, clerk@…, auditor@… and customer@… when they are created. Without it, a password is generated and printed once."`
	PostgresRepository string `key:"postgres.repository" format:"http" help:"Maven repository from which PostgreSQL is downloaded if it is not installed."`
}

// Kafka is how to reach the brokers.
type Kafka struct {
	Brokers       []string `key:"kafka.brokers" format:"hostport" roles:"command,project,react,api,identity" help:"Addresses (host:port) of brokers to connect to first."`
	TLS           bool     `key:"kafka.tls.enabled" default:"false" help:"Use TLS, with the system's certificate authorities unless a CA file is given."`
	TLSCA         string   `key:"kafka.tls.ca_file" format:"path" help:"PEM file of the certificate authorities to trust."`
	TLSCert       string   `key:"kafka.tls.cert_file" format:"path" help:"PEM file of the client's certificate (mTLS)."`
	TLSKey        string   `key:"kafka.tls.key_file" format:"path" help:"PEM file of the client's key (mTLS)."`
	SASLMechanism string   `key:"kafka.sasl.mechanism" default:"none" oneof:"none,plain,scram-sha-256,scram-sha-512,oauthbearer" help:"SASL mechanism to log in with."`
	SASLUsername  string   `key:"kafka.sasl.username" help:"User name for plain and scram."`
	SASLPassword  string   `key:"kafka.sasl.password" secret:"true" help:"Password for plain and scram."`
	SASLTokenFile string   `key:"kafka.sasl.token_file" format:"path" help:"File with the token for oauthbearer. It is read at every login, so it can be rotated."`
}

// Postgres is how to reach PostgreSQL.
type Postgres struct {
	URL string `key:"postgres.url" flag:"postgres-url" secret:"true" format:"postgres" roles:"project,api,identity,gateway" help:"Connection URL, such as postgres://user:password@host:5432/cqrsflow?sslmode=verify-full. Its parameter pool_max_conns, 16 by default, limits the connections of this process."`
}

// Elasticsearch is how to reach Elasticsearch.
type Elasticsearch struct {
	URL    []string `key:"elasticsearch.url" format:"http" help:"Base URLs of the nodes that find words. All processes with the role project or api need the same. Without any, PostgreSQL does it."`
	APIKey string   `key:"elasticsearch.api_key" secret:"true" help:"API key, in the encoded form that Elasticsearch returns."`
	CA     string   `key:"elasticsearch.ca_file" format:"path" help:"PEM file of the certificate authorities to trust."`
}

// Identity is how users log in.
type Identity struct {
	Issuer         string        `key:"identity.issuer" dev:"https://dev.cqrsflow.invalid" format:"http" roles:"identity" help:"Issuer (iss) of access tokens, a URL such as https://shop.example. It never changes."`
	PublicURL      string        `key:"identity.public_url" format:"http" roles:"identity" help:"Base URL of the links in mails, such as https://shop.example. In dev it is the HTTP address."`
	Product        string        `key:"identity.product" default:"cqrsflow" help:"Name of the service in mails and authenticator apps."`
	TokenKeys      string        `key:"identity.token_keys" format:"path" roles:"identity" help:"Folder of the Ed25519 keys for access tokens, as PEM files. The key with the greatest name signs; <name>.next.pem only verifies. Read again every 10s."`
	JWKS           string        `key:"identity.jwks_url" format:"http" help:"URL from which the roles gateway and api fetch the public keys for access tokens, such as https://shop.example/.well-known/jwks.json. Not needed in a process with the role identity."`
	JWKSPlainHTTP  bool          `key:"identity.jwks_plain_http" default:"false" help:"Allow plain HTTP for identity.jwks_url to another host, such as http://identity:8080/.well-known/jwks.json in a cluster. Use it only in a network that you trust: anyone who can answer in its place can log in as any user."`
	Keys           string        `key:"identity.keys" secret:"true" format:"keys" roles:"identity" help:"Keys that encrypt the seeds of second factors and sign links and refresh tokens, as <id>:<base64 of 32 bytes>, … The first one is used for new ones."`
	Hashing        int           `key:"identity.hashing" default:"2" min:"1" max:"64" help:"Number of passwords hashed at the same time. Each takes one core and 19 MiB. Sixteen times as many can wait; more are refused."`
	Lifetime       time.Duration `key:"identity.session_lifetime" default:"24h" min:"1m" max:"24h" help:"Maximum duration of a session."`
	Idle           time.Duration `key:"identity.session_idle" default:"1h" min:"1m" max:"1h" help:"Maximum time between two refreshes of a session."`
	SecondFactor   bool          `key:"identity.second_factor" default:"true" dev:"false" help:"Whether roles that require a second factor are granted only in sessions that have used one."`
	Roles          []string      `key:"identity.roles" format:"role" help:"Your own roles for users, such as warehouse, in addition to admin, auditor, clerk and customer. Policies decide what they may do."`
	MailFrom       string        `key:"identity.mail_from" dev:"cqrsflow dev <dev@example.com>" roles:"identity" help:"Sender of mails, such as Shop <shop@example.com>."`
	Outbox         string        `key:"identity.outbox" format:"path" help:"Folder to which mails are written instead of being sent, one file per mail."`
	SMTPAddr       string        `key:"identity.smtp.addr" format:"hostport" help:"SMTP server, host:port."`
	SMTPUsername   string        `key:"identity.smtp.username" help:"User name for the SMTP server; empty for no login."`
	SMTPPassword   string        `key:"identity.smtp.password" secret:"true" help:"Password for the SMTP server."`
	SMTPEncryption string        `key:"identity.smtp.encryption" default:"starttls" oneof:"starttls,tls,none" help:"Encryption of the connection; none only for a server on this host."`
}

// OIDC configures providers of OpenID Connect.
type OIDC struct {
	Providers string `key:"oidc.providers" format:"path" help:"YAML file of the providers whose access tokens are accepted. The roles gateway, api and identity need it."`
}

// Gateway configures the role gateway, the only public entry point.
type Gateway struct {
	Routes   string `key:"gateway.routes" format:"path" help:"YAML file of routes, which override the built-in ones."`
	API      string `key:"gateway.api" format:"http" help:"Base URL of the role api, such as http://api:8080, if this process does not have it."`
	Identity string `key:"gateway.identity" format:"http" help:"Base URL of the role identity, if this process does not have it."`
}

// Console configures the console, which is part of the role gateway.
type Console struct {
	Keys string `key:"console.keys" secret:"true" format:"keys" help:"Keys that encrypt the console's cookies, the same in all processes of the gateway: <id>:<base64 of 32 bytes>, … The first one encrypts; the others only decrypt. Without them, there is no console. 'cqrsflow dev' creates one."`
}

// Topology configures the topics that `topology apply` creates.
type Topology struct {
	Partitions       int           `key:"partitions" default:"8" min:"1" max:"10000" help:"Number of partitions of each topic."`
	Replication      int           `key:"replication" default:"3" dev:"1" min:"-1" max:"10" help:"Number of replicas of each partition; -1 for the brokers' default."`
	CommandRetention time.Duration `key:"command_retention" default:"720h" dev:"-1s" help:"How long commands and outcomes are kept, at least 24h; negative for no limit. Events are always kept."`
}

// Schemas configures a schema registry.
type Schemas struct {
	URL      string `key:"schema_registry.url" format:"http" help:"Base URL of the registry's API, such as http://registry:8081. 'topology apply' registers the schemas there, and the role command needs it at its start."`
	Username string `key:"schema_registry.username" help:"User name for the registry."`
	Password string `key:"schema_registry.password" secret:"true" help:"Password for the registry."`
	ID       string `key:"schema_registry.id" default:"header" oneof:"header,body" help:"Where events and outcomes have the ID of their schema: in the header __value_schema_id, or in the first bytes of the body, where older deserializers look for it."`
}

// Principals configures how the senders of commands are authenticated.
type Principals struct {
	Keys string `key:"principal.keys" secret:"true" help:"Keys that sign the sender of a command, as proof for the command processor: <id>:<base64 of at least 32 bytes>, …, the current one first. Required unless policy.mode is off; then, without keys, senders are recorded but not proven. dev and an App with embedded servers make their own."`
}

// Policies configures who may do what.
type Policies struct {
	Mode           string   `key:"policy.mode" default:"enforce" oneof:"enforce,off" help:"Whether policies are enforced for commands and queries. With off, anyone who has a token may do everything. Enforcing them needs principal.keys."`
	Dir            string   `key:"policy.dir" format:"path" help:"Folder of Cedar policies, *.cedar. They replace the built-in ones, and are reloaded when they change."`
	AnonymousRoles []string `key:"policy.anonymous_roles" help:"Roles of anonymous callers. Without any, they may do only what a policy permits to Anonymous."`
}

// Processor configures the role command.
type Processor struct {
	Instance       string        `key:"processor.instance" format:"name" help:"Unique name of this process in its consumer groups. Without it, each process on a host takes a free number, and gets the same one back after a restart."`
	SessionTimeout time.Duration `key:"processor.session_timeout" default:"10s" min:"1s" max:"30m" help:"How long a process can be silent before others take over its partitions."`
	Workers        int           `key:"processor.workers" flag:"workers" default:"2" min:"1" max:"64" help:"Number of concurrent transactions, each with its own partitions."`
	BatchRecords   int           `key:"processor.batch_records" default:"5000" min:"1" max:"100000" help:"Maximum number of commands per transaction."`
	WindowCount    int           `key:"processor.window_count" default:"1000000" min:"1000" max:"100000000" help:"Number of accepted commands that each partition remembers, so that a repeated one is not carried out again; 4 bytes of memory for each."`
	WindowAge      time.Duration `key:"processor.window_age" default:"24h" min:"1m" max:"720h" help:"How long it remembers them at most."`
	RoundEvents    int           `key:"processor.round_events" default:"100000" min:"1" help:"Number of events of a partition after which the changed streams are written to the snapshots topic; after ten minutes they are in any case."`
	Reject         []string      `key:"processor.reject" help:"Commands to reject without deciding them, because the aggregate loops or crashes on them: positions as the log names them (order/3@17), streams (order/o-1) or types (order.v1.PayOrder)."`
	EventBytes     Size          `key:"processor.event_bytes" default:"900KiB" min:"1KiB" max:"100MiB" help:"Maximum size of an event; the brokers' message.max.bytes must be larger."`
	CacheBytes     Size          `key:"processor.cache_bytes" default:"128MiB" min:"2MiB" max:"1024GiB" help:"Memory for caches: half for decoded states, and half for what is read from the local stores of all partitions. What they have not written to disk yet takes 16 MiB more for each partition that has been busy, and up to 32 while the disk is behind."`
}

// The names of the roles, as in the setting "roles".
const (
	RoleCommand  = "command"
	RoleProject  = "project"
	RoleReact    = "react"
	RoleAPI      = "api"
	RoleIdentity = "identity"
	RoleGateway  = "gateway"
)
