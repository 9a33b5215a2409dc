package config

import (
	"reflect"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Settings contains the settings of the core, grouped in sections. Of returns the section of a feature. Load creates
// Settings. The zero value is not usable.
//
// The tags of a setting are:
//
//   - key: its key in the YAML file. The environment variable is CQRSFLOW_ followed by the key in capitals, with
//     underscores for dots. The flag is the key with dashes for dots and underscores.
//   - env, flag: another name for the variable, without CQRSFLOW_, or for the flag; flag:"-" means no flag.
//   - default, dev: the default, and the default in `cqrsflow dev`.
//   - min, max, oneof: the bounds of the value.
//   - format: the name of a check in formats.go.
//   - secret: "true" if the value must never be printed. A secret can also be read from a file (key_file). Only that
//     file has a flag, unless the "flag" tag is present.
type Settings struct {
	General    General    `title:"General" about:"Names, local data and logging."`
	Roles      Roles      `title:"Roles" about:"The roles and listeners of a 'cqrsflow serve' process. 'cqrsflow dev' runs all roles."`
	Client     Client     `title:"Client commands" about:"The addresses that commands such as 'publish' and 'stream' connect to. These commands find a running 'cqrsflow dev' through its data directory. Explicit settings take precedence."`
	Operator   Operator   `title:"Operator" about:"The author of the changes that 'cqrsflow operations' lists."`
	Kafka      Kafka      `title:"Kafka" about:"Kafka 3.9 or newer. TLS is on if any of its settings is given."`
	Postgres   Postgres   `title:"PostgreSQL" about:"PostgreSQL 15 or newer, for the read models and the history."`
	Topology   Topology   `title:"Topics" about:"Used when 'cqrsflow topology apply' creates the topics. The number of partitions is recorded then and cannot change."`
	Schemas    Schemas    `title:"Schema registry" about:"A Confluent-compatible schema registry, for external readers of the topics. See docs/guides/kafka-clients.md#use-a-schema-registry. If the URL is unset, no registry is used."`
	Principals Principals `title:"Principals" about:"Signatures that prove the sender of a command. See docs/guides/policies.md."`
	Policies   Policies   `title:"Policies" about:"Authorization of commands and queries. See docs/guides/policies.md."`
	Processor  Processor  `title:"Command processor" about:"The role 'command', which decides commands and appends their events."`
	History    History    `title:"History" about:"The built-in read model with all events and outcomes, which the role 'project' writes."`
	Migrate    Migrate    `title:"Deployments" about:"How 'cqrsflow migrate' compares a release with the stored data. See docs/guides/upgrades.md#a-forgotten-version-number."`

	schema *Schema
	// values contains the struct of each section of the schema.
	values []reflect.Value
	// source records where the value of each setting came from, by key.
	source map[string]Source
	// fields maps each key to the name of the Go field that sets it in an application. It is nil on the command line.
	fields map[string]string
}

// General contains the settings that apply to every subcommand.
type General struct {
	Prefix    string `key:"prefix" default:"cqrsflow" format:"prefix" help:"Prefix of the names of all topics, consumer groups, transactional IDs, PostgreSQL schemas and search indexes."`
	Source    string `key:"source" format:"http" help:"Base URL of the ce_source header of events, such as https://shop.example. Set it if systems on several Kafka clusters use the same prefix. Defaults to the prefix."`
	System    string `key:"system" format:"name" help:"Name of the system that this process belongs to, such as shop.prod. A role fails to start if a system with another name has used the same prefix."`
	Data      string `key:"data" default:"./.cqrsflow" format:"output" help:"Directory for local data: the command processor's stores and, in dev, the embedded servers. Several processes can share it."`
	LogLevel  string `key:"log.level" default:"info" dev:"warn" oneof:"debug,info,warn,error" help:"Lowest level of messages to log."`
	LogFormat string `key:"log.format" default:"auto" oneof:"auto,text,json" help:"Format of log messages; auto is text on a terminal and JSON elsewhere."`

	IgnoreFields []string `key:"ignore_fields" help:"Fields and enum values of a later release that this release may ignore, such as order.v1.Refunded:3 for field 3 of that message. Without an entry, consumers wait at an event with such a field, and its stream accepts no commands. Set it for all roles."`
}

// Roles configures the roles of a process and their listeners.
type Roles struct {
	Roles                   []string      `key:"roles" help:"Roles that this process runs."`
	HTTP                    string        `key:"http.addr" flag:"http" env:"HTTP" default:"127.0.0.1:8080" format:"listen" help:"Address of the public HTTP API (roles gateway, api and identity). An empty host listens on all interfaces. If the default port is in use, the next free port is used and logged."`
	TLSCert                 string        `key:"http.tls.cert_file" format:"path" help:"PEM file of the certificate, with its chain, for the public HTTP API. If unset, TLS is off. The file is reloaded when it changes."`
	TLSKey                  string        `key:"http.tls.key_file" format:"path" help:"PEM file of the certificate's key."`
	MaxBody                 Size          `key:"http.max_body" default:"1MiB" min:"1KiB" max:"64MiB" help:"Maximum size of a request body."`
	MaxLiveQueries          int           `key:"http.live_queries" default:"5000" min:"1" max:"1000000" help:"Maximum number of open live queries in this process (roles gateway and api)."`
	MaxLiveQueriesPerCaller int           `key:"http.live_queries_per_caller" default:"32" min:"1" max:"1000000" help:"Maximum number of open live queries per user or service in this process. Anonymous callers are counted per address."`
	Proxies                 []string      `key:"http.trusted_proxies" format:"network" help:"Addresses or networks, such as 10.0.0.0/8, of proxies in front of this process that are trusted to report the client's address and URL in X-Forwarded-* headers."`
	Origins                 []string      `key:"http.origins" format:"http" help:"Origins, such as https://shop.example, whose pages may use the HTTP API (CORS). Set it where requests arrive first: in the role gateway or, without one, in the roles api and identity."`
	Hosts                   []string      `key:"http.hosts" dev:"localhost" help:"Host names, such as shop.example, under which the HTTP API and the operations port may be requested. Requests for other names get 421, which protects against DNS rebinding. IP addresses and localhost are always accepted. If unset, all names are accepted."`
	StartWait               time.Duration `key:"start_wait" default:"0s" min:"0s" max:"24h" help:"How long 'serve' waits at startup for unavailable servers and missing topics. /readyz shows the reason for the wait. With 0s, startup fails immediately."`
	Ops                     string        `key:"ops.addr" flag:"ops" default:"127.0.0.1:9080" format:"listen" help:"Address of the operations port, with metrics, health and profiles. Never make it public. If the default port is in use, the next free port is used and logged."`
}

// Operator identifies the person who runs a subcommand.
type Operator struct {
	By string `key:"by" help:"Your name. A change needs it, unless you are logged in or use a local dev."`

	UserToken string `key:"user_token" secret:"true" help:"A user's token for jobs, operations, consumer and projection."`
}

// Client contains the addresses and the token that client commands use.
type Client struct {
	Server string `key:"server" format:"http" help:"Base URL of the HTTP API, such as http://127.0.0.1:8080."`
	OpsURL string `key:"ops.url" format:"http" help:"Base URL of the operations port, such as http://127.0.0.1:9080."`
	Token  string `key:"token" flag:"token" secret:"true" help:"The operator's bearer token, at least 16 characters long. It grants access to the operations port, and to the HTTP API as service:cli."`
}

// Kafka configures the connection to the brokers.
type Kafka struct {
	// CustomOptions are the application's client options. They are applied after the settings.
	CustomOptions  []kgo.Opt
	Brokers        []string `key:"kafka.brokers" format:"hostport" help:"Addresses (host:port) of brokers to connect to first."`
	TLS            bool     `key:"kafka.tls.enabled" default:"false" help:"Use TLS, with the system's certificate authorities unless a CA file is given."`
	TLSCA          string   `key:"kafka.tls.ca_file" format:"path" help:"PEM file of the certificate authorities to trust."`
	TLSCert        string   `key:"kafka.tls.cert_file" format:"path" help:"PEM file of the client's certificate (mTLS)."`
	TLSKey         string   `key:"kafka.tls.key_file" format:"path" help:"PEM file of the client's key (mTLS)."`
	SASLMechanism  string   `key:"kafka.sasl.mechanism" default:"none" oneof:"none,plain,scram-sha-256,scram-sha-512,oauthbearer" help:"SASL mechanism to log in with."`
	SASLUsername   string   `key:"kafka.sasl.username" help:"User name for plain and scram; client ID for oauthbearer with a token URL."`
	SASLPassword   string   `key:"kafka.sasl.password" secret:"true" help:"Password for plain and scram; client secret for oauthbearer with a token URL."`
	SASLTokenFile  string   `key:"kafka.sasl.token_file" format:"path" help:"File with the token for oauthbearer. It is read at every login, so it can be rotated."`
	SASLTokenURL   string   `key:"kafka.sasl.token_url" format:"http" help:"Token endpoint for oauthbearer with client credentials (RFC 6749, section 4.4), as an alternative to a token file. The certificate authorities of both the system and kafka.tls.ca_file are trusted."`
	SASLScopes     []string `key:"kafka.sasl.scopes" help:"Scopes to request from the token endpoint."`
	SASLExtensions []string `key:"kafka.sasl.extensions" help:"SASL extensions for oauthbearer (KIP-342), as name=value, such as logicalCluster=lkc-1."`
}

// Postgres configures the connection to PostgreSQL.
type Postgres struct {
	// CustomPool is the application's pool configuration. If set, it replaces URL.
	CustomPool *pgxpool.Config
	// Connections tracks the connections of a running process. It is nil for subcommands and embedded servers.
	Connections *pg.Connections
	URL         string `key:"postgres.url" flag:"postgres-url" secret:"true" format:"postgres" help:"Connection URL, such as postgres://user:password@host:5432/cqrsflow?sslmode=verify-full. Its parameter pool_max_conns, 16 by default, limits the connections of this process. The URL may point to a pooler such as PgBouncer."`
	DirectURL   string `key:"postgres.direct_url" secret:"true" format:"postgres" help:"URL of the same database that bypasses the pooler. The api role uses it for one connection that listens for notifications of new rows. If unset, the role polls while callers wait."`
}

// Topology configures the topics that `topology apply` creates.
type Topology struct {
	Partitions       int            `key:"partitions" default:"2" min:"1" max:"10000" help:"Number of partitions of a new log, which is the five topics of an aggregate type or boundary. Built-in aggregate types and boundaries with neither tenants nor a partition key get one partition."`
	LogPartitions    map[string]int `key:"log_partitions" min:"1" max:"10000" help:"Numbers of partitions of single logs, such as order=12,customer=4. They override the setting partitions."`
	Replication      int            `key:"replication" default:"3" dev:"1" min:"-1" max:"10" help:"Number of replicas of each partition; -1 for the brokers' default."`
	CommandRetention time.Duration  `key:"command_retention" default:"720h" dev:"-1s" help:"How long commands and outcomes are kept, at least 24h and processor.dedup_age; negative for no limit. Events are always kept."`
}

// Schemas configures a schema registry.
type Schemas struct {
	URL      string `key:"schema_registry.url" format:"http" help:"Base URL of the registry's API, such as http://registry:8081. 'topology apply' registers the schemas there, and the command role needs the registry at startup."`
	Username string `key:"schema_registry.username" help:"User name for the registry."`
	Password string `key:"schema_registry.password" secret:"true" help:"Password for the registry."`
	ID       string `key:"schema_registry.id" default:"header" oneof:"header,body" help:"Location of the schema ID in events and outcomes: the header __value_schema_id, or the first bytes of the body, where older deserializers expect it."`
}

// Principals configures how the senders of commands are authenticated.
type Principals struct {
	Keys          string `key:"principal.keys" secret:"true" help:"Keys that sign the principal of a command, so that the command processor can verify the sender. Format: <id>:<base64 of at least 32 bytes>, …, with the current key first. Required unless policy.mode is off, in which case senders are recorded unverified if no keys are set. With the embedded Kafka, a key is generated."`
	ServiceKeys   string `key:"principal.service_keys" secret:"true" help:"Keys with which other services sign the commands that they publish to Kafka, separated by white space. Format: <id>:<base64 of at least 32 bytes>;service=NAME;roles=A,B;tenant=NAME. Roles and tenant are optional, and tenant=* means all tenants. Only the role 'command' needs them. See docs/guides/service-authentication.md#sign-commands-with-a-service-key."`
	TrustedTopics string `key:"principal.trusted_topics" help:"Commands topics whose unsigned records belong to a service, because Kafka's ACLs decide who may write to them. Entries are separated by white space. Format: AGGREGATE;service=NAME;roles=A,B;tenant=NAME, with the name of an aggregate type or boundary, or * for all others. Roles and tenant are optional, and tenant=* means all tenants. The role 'command' needs it, and the role 'project' reads it to warn of services without a reply topic. If unset, no topic is trusted, but 'dev' uses *;service=dev;roles=admin;tenant=* while its Kafka listens on a loopback address; the value none prevents that. See docs/guides/service-authentication.md#trust-a-topic."`
}

// Policies configures authorization.
type Policies struct {
	Mode           string   `key:"policy.mode" default:"enforce" oneof:"enforce,off" help:"Whether policies are enforced for commands and queries. With off, anyone who has a token may do everything. Enforcement requires principal.keys."`
	Dir            string   `key:"policy.dir" format:"path" help:"Directory of Cedar policies (*.cedar). They replace the built-in policies and are reloaded when they change."`
	AnonymousRoles []string `key:"policy.anonymous_roles" help:"Roles of anonymous callers, which are HTTP requests without a token, and unsigned records on topics that are not in principal.trusted_topics. If unset, only the policies that permit Anonymous apply to these callers."`
}

// Processor configures the command role.
type Processor struct {
	Instance       string        `key:"processor.instance" format:"name" help:"Unique name of this process in its consumer groups. If unset, each process on a host takes a free number and gets the same number after a restart."`
	SessionTimeout time.Duration `key:"processor.session_timeout" default:"10s" min:"1s" max:"30m" help:"Time without a heartbeat after which other processes take over the partitions of this process."`
	Follow         bool          `key:"processor.follow" default:"false" help:"Keep up-to-date local stores of the partitions of other processes, and take partitions only when all stores have caught up. Failovers and updates then need no restore, but each process needs the disk space for all partitions. The Helm chart enables it."`
	Workers        int           `key:"processor.workers" flag:"workers" default:"1" min:"1" max:"64" help:"Number of concurrent transactions, each with its own partitions."`
	BatchRecords   int           `key:"processor.batch_records" default:"5000" min:"1" max:"100000" help:"Maximum number of commands per transaction."`
	DedupAge       time.Duration `key:"processor.dedup_age" default:"24h" min:"1m" max:"720h" help:"How long an accepted command is at least remembered, so that a repetition is not applied again. Each remembered command takes disk space and memory."`
	SnapshotEvents int           `key:"processor.snapshot_events" default:"100000" min:"1" help:"Number of events per partition after which the changed streams are written to the snapshots topic. Under a high load, it takes a multiple of that number. They are written after ten minutes at the latest."`
	Reject         []string      `key:"processor.reject" help:"Commands to reject without running the aggregate, because it hangs or crashes on them. An entry is a position as shown in log messages (order/3@17), a stream (order/o-1) or a command type (order.v1.PayOrder)."`
	EventBytes     Size          `key:"processor.event_bytes" default:"900KiB" min:"1KiB" max:"100MiB" help:"Maximum size of an event; the brokers' message.max.bytes must be larger."`
	CacheBytes     Size          `key:"processor.cache_bytes" default:"128MiB" min:"2MiB" max:"1024GiB" help:"Memory for caches: half for decoded states above 1 KiB, and half for reads from the local stores of all partitions. Write buffers use another 16 MiB for each partition that has been busy, and up to 32 MiB if the disk falls behind."`
}

// History configures the read model "history".
type History struct {
	RejectionRetention time.Duration `key:"history.rejection_retention" default:"2160h" dev:"-1s" help:"How long the history keeps the outcomes of commands that appended no events, such as rejections and denials: at least 24h and processor.dedup_age, or negative for no limit. Events and their outcomes are always kept."`
}

// Migrate configures the comparison of a release with the stored data.
type Migrate struct {
	CompareTimeout time.Duration `key:"migrate.compare_timeout" flag:"compare-timeout" default:"1h" min:"0s" max:"720h" help:"Time after which the comparison ends. If data is left then, migrate fails, unless a partial check is accepted."`
	AcceptPartial  bool          `key:"migrate.accept_partial" flag:"accept-partial" default:"false" help:"Pass the release even if some data could not be compared. Differences in the other data still refuse it."`
	Accept         []string      `key:"migrate.accept" flag:"accept" help:"Differences that do not refuse the release, as the refusal names them, such as revenue@5d41402a. A value applies only to the executable with that checksum."`
}

// The names of the core's roles, as in the setting "roles".
const (
	RoleCommand = "command"
	RoleProject = "project"
	RoleReact   = "react"
	RoleAPI     = "api"
)
