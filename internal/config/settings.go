package config

import (
	"reflect"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Settings are the settings of the core, by topic; Of returns those of a feature. Load fills them; the zero value is
// not usable.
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
type Settings struct {
	General    General    `title:"General" about:"Names, local data and logging."`
	Roles      Roles      `title:"Roles" about:"What a process of 'cqrsflow serve' does. 'cqrsflow dev' runs all roles."`
	Client     Client     `title:"Client commands" about:"Where commands such as 'publish' and 'stream' find a running cqrsflow. They find a running 'cqrsflow dev' through its data directory; explicit settings take precedence."`
	Kafka      Kafka      `title:"Kafka" about:"Kafka 3.9 or newer. TLS is on if any of its settings is given."`
	Postgres   Postgres   `title:"PostgreSQL" about:"PostgreSQL 15 or newer, for the read models and the history."`
	Topology   Topology   `title:"Topics" about:"Used when 'cqrsflow topology apply' creates the topics. The number of partitions is recorded then and cannot change."`
	Schemas    Schemas    `title:"Schema registry" about:"A registry with the API of Confluent's, for readers that find schemas there: docs/readers.md. Without a URL, there is none."`
	Principals Principals `title:"Principals" about:"Who sent a command, and the proof of it: docs/policies.md."`
	Policies   Policies   `title:"Policies" about:"Who may do what: docs/policies.md."`
	Processor  Processor  `title:"Command processor" about:"The role 'command', which decides commands and appends their events."`

	schema *Schema
	// values has the struct of each section of the schema.
	values []reflect.Value
	source map[string]Source
	// fields names the fields in which a program can set them, by key; nil on the command line.
	fields map[string]string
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
	Roles         []string      `key:"roles" help:"Roles of this process."`
	HTTP          string        `key:"http.addr" flag:"http" env:"HTTP" default:"127.0.0.1:8080" format:"listen" help:"Address of the public HTTP API (roles gateway, api and identity). An empty host listens on all interfaces. If another process has the default port, the next free one is used, and logged."`
	TLSCert       string        `key:"http.tls.cert_file" format:"path" help:"PEM file of the certificate, with its chain, for the public HTTP API. Without it there is no TLS. Reloaded when it changes."`
	TLSKey        string        `key:"http.tls.key_file" format:"path" help:"PEM file of the certificate's key."`
	From          string        `key:"react.from" flag:"from" oneof:"start,end" help:"Where reactors (role react) begin if they have lost their position, or have never run and do not define it themselves: start reacts to all past events, end only to new ones. Without it, they refuse to start. It applies at every start, so remove it afterwards."`
	MaxBody       Size          `key:"http.max_body" default:"1MiB" min:"1KiB" max:"64MiB" help:"Largest request body."`
	Live          int           `key:"http.live_queries" default:"5000" min:"1" max:"1000000" help:"Most live queries that are open in this process (roles gateway and api)."`
	LivePerCaller int           `key:"http.live_queries_per_caller" default:"32" min:"1" max:"1000000" help:"Most live queries of one user or service in this process; of one address if callers are anonymous."`
	Proxies       []string      `key:"http.trusted_proxies" format:"network" help:"Addresses or networks, such as 10.0.0.0/8, of proxies in front of this process that are trusted to report the client's address in X-Forwarded-For."`
	Origins       []string      `key:"http.origins" format:"http" help:"Origins, such as https://shop.example, whose pages may use the HTTP API (CORS). Set it where requests arrive first: in the role gateway or, without one, in the roles api and identity."`
	StartWait     time.Duration `key:"start_wait" default:"0s" min:"0s" max:"24h" help:"How long 'serve' waits at its start for servers that do not answer and topics that do not exist; /readyz shows what it is waiting for. With 0s it fails immediately."`
	Ops           string        `key:"ops.addr" flag:"ops" default:"127.0.0.1:9080" format:"listen" help:"Address of the operations port, with metrics, health and profiles. Never make it public. If another process has the default port, the next free one is used, and logged."`
}

// Client is where client commands find the servers.
type Client struct {
	Server string `key:"server" format:"http" help:"Base URL of the HTTP API, such as http://127.0.0.1:8080."`
	OpsURL string `key:"ops.url" format:"http" help:"Base URL of the operations port, such as http://127.0.0.1:9080."`
	Token  string `key:"token" flag:"token" secret:"true" help:"The operator's bearer token, of at least 16 characters, for the operations port and, as service:cli, for the HTTP API."`
}

// Kafka is how to reach the brokers.
type Kafka struct {
	// Own are the options of a program, which come after those of the settings.
	Own            []kgo.Opt
	Brokers        []string `key:"kafka.brokers" format:"hostport" help:"Addresses (host:port) of brokers to connect to first."`
	TLS            bool     `key:"kafka.tls.enabled" default:"false" help:"Use TLS, with the system's certificate authorities unless a CA file is given."`
	TLSCA          string   `key:"kafka.tls.ca_file" format:"path" help:"PEM file of the certificate authorities to trust."`
	TLSCert        string   `key:"kafka.tls.cert_file" format:"path" help:"PEM file of the client's certificate (mTLS)."`
	TLSKey         string   `key:"kafka.tls.key_file" format:"path" help:"PEM file of the client's key (mTLS)."`
	SASLMechanism  string   `key:"kafka.sasl.mechanism" default:"none" oneof:"none,plain,scram-sha-256,scram-sha-512,oauthbearer" help:"SASL mechanism to log in with."`
	SASLUsername   string   `key:"kafka.sasl.username" help:"User name for plain and scram; client ID for oauthbearer with a token URL."`
	SASLPassword   string   `key:"kafka.sasl.password" secret:"true" help:"Password for plain and scram; client secret for oauthbearer with a token URL."`
	SASLTokenFile  string   `key:"kafka.sasl.token_file" format:"path" help:"File with the token for oauthbearer. It is read at every login, so it can be rotated."`
	SASLTokenURL   string   `key:"kafka.sasl.token_url" format:"http" help:"Token endpoint for oauthbearer with client credentials (RFC 6749, section 4.4), in place of a file. Besides the system's certificate authorities, those for Kafka are trusted."`
	SASLScopes     []string `key:"kafka.sasl.scopes" help:"Scopes to ask the token endpoint for."`
	SASLExtensions []string `key:"kafka.sasl.extensions" help:"SASL extensions for oauthbearer (KIP-342), as name=value, such as logicalCluster=lkc-1."`
}

// Postgres is how to reach PostgreSQL.
type Postgres struct {
	// Own is the configuration of a program, which replaces the URL.
	Own       *pgxpool.Config
	URL       string `key:"postgres.url" flag:"postgres-url" secret:"true" format:"postgres" help:"Connection URL, such as postgres://user:password@host:5432/cqrsflow?sslmode=verify-full. Its parameter pool_max_conns, 16 by default, limits the connections of this process. It may lead to a pooler such as PgBouncer."`
	DirectURL string `key:"postgres.direct_url" secret:"true" format:"postgres" help:"URL of the same database without the pooler, for one connection of the role api on which it is notified of new rows. Without it, the role polls while callers wait."`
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
	Keys string `key:"principal.keys" secret:"true" help:"Keys that sign the sender of a command, as proof for the command processor: <id>:<base64 of at least 32 bytes>, …, the current one first. Required unless policy.mode is off; then, without keys, senders are recorded but not proven. With the embedded Kafka, one is generated."`
}

// Policies configures who may do what.
type Policies struct {
	Mode           string   `key:"policy.mode" default:"enforce" oneof:"enforce,off" help:"Whether policies are enforced for commands and queries. With off, anyone who has a token may do everything. Enforcing them needs principal.keys."`
	Dir            string   `key:"policy.dir" format:"path" help:"Folder of Cedar policies, *.cedar. They replace the built-in ones, and are reloaded when they change."`
	AnonymousRoles []string `key:"policy.anonymous_roles" help:"Roles of anonymous callers: of unsigned commands in Kafka, and of HTTP requests without a token. Without any, they may do only what a policy permits to Anonymous."`
}

// Processor configures the role command.
type Processor struct {
	Instance       string        `key:"processor.instance" format:"name" help:"Unique name of this process in its consumer groups. Without it, each process on a host takes a free number, and gets the same one back after a restart."`
	SessionTimeout time.Duration `key:"processor.session_timeout" default:"10s" min:"1s" max:"30m" help:"How long a process can be silent before others take over its partitions."`
	Workers        int           `key:"processor.workers" flag:"workers" default:"2" min:"1" max:"64" help:"Number of concurrent transactions, each with its own partitions."`
	BatchRecords   int           `key:"processor.batch_records" default:"5000" min:"1" max:"100000" help:"Maximum number of commands per transaction."`
	DedupCount     int           `key:"processor.dedup_count" default:"1000000" min:"1000" max:"100000000" help:"Number of accepted commands that each partition remembers, so that a repeated one is not carried out again; 4 bytes of memory for each."`
	DedupAge       time.Duration `key:"processor.dedup_age" default:"24h" min:"1m" max:"720h" help:"How long it remembers them at most."`
	SnapshotEvents int           `key:"processor.snapshot_events" default:"100000" min:"1" help:"Number of events of a partition after which the changed streams are written to the snapshots topic; after ten minutes they are in any case."`
	Reject         []string      `key:"processor.reject" help:"Commands to reject without deciding them, because the aggregate loops or crashes on them: positions as the log names them (order/3@17), streams (order/o-1) or types (order.v1.PayOrder)."`
	EventBytes     Size          `key:"processor.event_bytes" default:"900KiB" min:"1KiB" max:"100MiB" help:"Maximum size of an event; the brokers' message.max.bytes must be larger."`
	CacheBytes     Size          `key:"processor.cache_bytes" default:"128MiB" min:"2MiB" max:"1024GiB" help:"Memory for caches: half for decoded states, and half for what is read from the local stores of all partitions. What they have not written to disk yet takes 16 MiB more for each partition that has been busy, and up to 32 while the disk is behind."`
}

// The names of the core's roles, as in the setting "roles".
const (
	RoleCommand = "command"
	RoleProject = "project"
	RoleReact   = "react"
	RoleAPI     = "api"
)
