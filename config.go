package cqrsflow

import (
	"log/slog"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// Config configures an [App]. If a field is not set, its value comes from the first of these sources that has one: the
// field's environment variable, the YAML file that CQRSFLOW_CONFIG names, and the field's default.
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/configuration.md lists all settings. Each feature has a
// separate Config in its package.
//
// Kafka and PostgreSQL are required, unless the application has the part embedded.Part.
type Config struct {
	// Kafka contains the options for connecting to Kafka, such as kgo.SeedBrokers, kgo.DialTLSConfig, kgo.SASL and
	// kgo.WithHooks. All of cqrsflow's Kafka clients apply the options from the environment variables CQRSFLOW_KAFKA_…
	// first, and then these options. Do not pass options for producing, consuming or consumer groups: they cause an
	// error. cqrsflow sets the client ID.
	Kafka []kgo.Opt `key:"kafka.brokers" own:"true"`
	// Postgres configures the connections to PostgreSQL. It can be pool.Config() of the application's pool. cqrsflow
	// opens separate connections, up to MaxConns and a few more, so that a rebuild never blocks the application's
	// handlers. The hooks BeforeConnect and AfterConnect and the tracer apply to all these connections. cqrsflow
	// creates only schemas whose names begin with Prefix.
	Postgres *pgxpool.Config `key:"postgres.url" own:"true"`
	// PostgresDirectURL is the URL of the same database without a pooler such as PgBouncer. The "api" role opens one
	// connection to it, to be notified of new rows. If Postgres uses a pooler and this URL is empty, the role polls for
	// new rows instead.
	PostgresDirectURL string `key:"postgres.direct_url"`

	// Authenticate returns the sender of a request to the App's handler. An error rejects the request with 401, or with
	// 503 if it wraps event.ErrUnavailable. Access tokens of the accounts and oidc features are accepted without
	// calling Authenticate. For an anonymous caller, return the zero principal.
	//
	// Authenticate is called concurrently. It is called again with the same request before each message of a live
	// query, and the live query ends if the result differs.
	//
	// The principal's ID must be valid as a stream ID, so it cannot be an e-mail address. It can have at most 16 roles.
	// With [Tenants], the principal also needs a Tenant. Authentication grants no permissions: an action is denied
	// unless a policy permits it (see [Policies]).
	Authenticate func(*http.Request) (principal.Principal, error)
	// PrincipalKeys are the keys that sign each command, so that the command processor can verify who sent it. The
	// format is "<id>:<base64 of 32 bytes>". Separate several keys with commas, and put the current key first. All
	// processes need the same keys. They are required, unless Kafka is embedded or PolicyMode is "off".
	PrincipalKeys string `key:"principal.keys"`
	// ServiceKeys are the keys with which other services sign the commands that they publish to Kafka. See
	// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/service-authentication.md for the format. Only
	// processes with the role "command" need them. Optional.
	ServiceKeys string `key:"principal.service_keys"`
	// TrustedTopics names the services to which the unsigned records of commands topics belong, such as
	// "order;service=billing;roles=clerk". Kafka's ACLs must then decide who may write to these topics. See
	// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/service-authentication.md#trust-a-topic. The role
	// "command" needs it, and the role "project" reads it to warn of services without a reply topic. By default, no
	// topic is trusted.
	TrustedTopics string `key:"principal.trusted_topics"`
	// PolicyMode is "enforce" (the default) or "off", which permits every authenticated caller to do everything.
	PolicyMode string `key:"policy.mode"`
	// PolicyDir is a folder of Cedar policies that replace all other policies. They are reloaded when they change.
	PolicyDir string `key:"policy.dir"`
	// AnonymousRoles are the roles of anonymous callers. A caller is anonymous if Authenticate returns the zero
	// principal, or if Authenticate is nil and the request has no token. Unsigned commands in Kafka also have these
	// roles, unless their topic is in TrustedTopics.
	AnonymousRoles []string `key:"policy.anonymous_roles"`

	// Logger receives the log messages. The default is slog.Default().
	Logger *slog.Logger
	// TracerProvider creates OpenTelemetry spans for requests, commands and projections. By default, there are no
	// spans.
	TracerProvider trace.TracerProvider
	// Metrics is an optional registry in which the App registers its Prometheus metrics while it runs. The operations
	// port serves the metrics in any case.
	Metrics prometheus.Registerer

	// Prefix is the prefix of the names of all topics, consumer groups, PostgreSQL schemas and search indexes. The
	// default is "cqrsflow". Systems with different prefixes can share servers.
	Prefix string `key:"prefix"`
	// System is the name of the system that this process belongs to, such as "shop.prod". The App fails to start if a
	// system with another name already decides the commands of the same Prefix.
	System string `key:"system"`
	// Source is the URL at the start of the header ce_source of events, such as "https://shop.example". Set it if
	// several Kafka clusters have a system with the same Prefix. The default is the Prefix.
	Source string `key:"source"`
	// ProcessRoles are the roles of this process: "command", "project", "react", "api", and the roles of its features.
	// The default is all roles.
	ProcessRoles []string `key:"roles"`
	// DataDir is the directory for the command processor's local stores and for embedded servers. The default is
	// "./.cqrsflow".
	DataDir string `key:"data"`
	// IgnoreFields lists the fields and enum values of a later release that this release may ignore, such as
	// "order.v1.Refunded:3" for field 3 of that message. By default, consumers wait at an event with such a field, and
	// its stream accepts no commands. The list applies to all Apps of the process.
	IgnoreFields []string `key:"ignore_fields"`

	// Partitions is the number of partitions of each log. A log consists of the five topics of an aggregate type or
	// boundary. The default is 2. Built-in aggregate types and boundaries without tenants get one partition. The number
	// cannot change once the topics exist.
	Partitions int `key:"partitions"`
	// LogPartitions overrides Partitions for single logs, by the name of the aggregate type or boundary. No topic is
	// created while it contains an unknown name.
	LogPartitions map[string]int `key:"log_partitions"`
	// Replication is the number of replicas of each partition of a new topic, or -1 for the brokers' default. The
	// default is 3, or 1 with the embedded Kafka.
	Replication int `key:"replication"`
	// CommandRetention is how long new topics keep commands and outcomes: at least 24 h and Processor.DedupAge, or
	// negative for no limit. The default is 30 days, or no limit with the embedded Kafka. Aggregates with personal
	// fields have at most 7 days. Events are always kept.
	CommandRetention time.Duration `key:"command_retention"`
	// RejectionRetention is how long the history keeps the outcomes of commands that appended no events, such as
	// rejections and denials: at least 24 h and Processor.DedupAge, or negative for no limit. The default is 90 days,
	// or no limit with embedded servers.
	RejectionRetention time.Duration `key:"history.rejection_retention"`
	// SchemaRegistry configures an optional schema registry.
	SchemaRegistry SchemaRegistryConfig

	// OpsAddr is the address of the operations port, which serves health checks, metrics and profiles. Never make it
	// public. The default is "127.0.0.1:9080", or the next free port.
	OpsAddr string `key:"ops.addr"`
	// OpsToken is the bearer token that the command line sends to the operations port. It needs at least 16 characters.
	OpsToken string `key:"token"`

	// Origins are the sites whose pages may use the HTTP API (CORS), such as "https://shop.example".
	Origins []string `key:"http.origins"`
	// Hosts are the names under which the ports of the process may be requested, such as "shop.example". IP addresses
	// and "localhost" are always accepted. By default, all other names are accepted, too, except with embedded servers.
	Hosts []string `key:"http.hosts"`
	// TrustedProxies are the addresses or networks of proxies that report the client's address in X-Forwarded-For. The
	// gateway also accepts their X-Forwarded-Proto, X-Forwarded-Host, X-Forwarded-Port and X-Forwarded-Prefix.
	TrustedProxies []string `key:"http.trusted_proxies"`
	// MaxBody is the maximum size of a request body, in bytes. The default is 1 MiB.
	MaxBody int64 `key:"http.max_body"`
	// LiveQueries is the maximum number of open live queries in this process. The default is 5,000.
	LiveQueries int `key:"http.live_queries"`
	// LiveQueriesPerCaller is the maximum number of open live queries of one principal in this process. The default is
	// 32.
	LiveQueriesPerCaller int `key:"http.live_queries_per_caller"`

	// StartWait is how long [App.Run] waits for servers that are unavailable and for topics that do not exist. By
	// default, Run fails immediately.
	StartWait time.Duration `key:"start_wait"`
	// Processor tunes the "command" role.
	Processor ProcessorConfig
}

// SchemaRegistryConfig configures a schema registry with Confluent's API, for consumers that look up schemas there (see
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/kafka-clients.md#use-a-schema-registry). Fields that are
// not set get their values in the same way as in [Config].
type SchemaRegistryConfig struct {
	// URL is the base URL of the registry's API, such as "http://registry:8081". Without a URL, no registry is used.
	URL string `key:"schema_registry.url"`
	// Username is the user name for the registry.
	Username string `key:"schema_registry.username"`
	// Password is the password for the registry.
	Password string `key:"schema_registry.password"`
	// IDLocation is where events and outcomes carry the ID of their schema: "header" (the default) for the header
	// __value_schema_id, or "body" for the first bytes of the body, where older deserializers expect it.
	IDLocation string `key:"schema_registry.id"`
}

// ProcessorConfig tunes the command processor. Fields that are not set get their values in the same way as in [Config].
type ProcessorConfig struct {
	// Instance is the unique name of this process in its consumer groups. The default consists of the host name, a hash
	// of the data directory, and a number that no other process uses with that directory.
	Instance string `key:"processor.instance"`
	// SessionTimeout is how long a process can be unresponsive before other processes take over its partitions. The
	// default is 10 s.
	SessionTimeout time.Duration `key:"processor.session_timeout"`
	// Follow keeps up-to-date local stores of the partitions that other processes own. The process then takes
	// partitions, and becomes ready, only when all its stores have caught up. Set it if processes do not share their
	// data directory. The default is false.
	Follow bool `key:"processor.follow"`
	// Workers is the number of concurrent Kafka transactions. The default is 1.
	Workers int `key:"processor.workers"`
	// BatchRecords is the maximum number of commands in one Kafka transaction. The default is 5,000.
	BatchRecords int `key:"processor.batch_records"`
	// DedupAge is the length of the deduplication window: an accepted command that is repeated within this time is not
	// executed again, whatever the load. The default is 24 h.
	DedupAge time.Duration `key:"processor.dedup_age"`
	// SnapshotEvents is the number of events in a partition, over all its streams, after which the changed states are
	// written to the snapshots topic. That also happens after ten minutes. It does not affect the snapshots in the
	// processor's local store, whose intervals have no setting. The default is 100,000.
	//
	// With a lower number, a new process has fewer events to read after the snapshots, but more snapshots are written
	// to Kafka. Keep the default unless restoring a partition takes too long.
	SnapshotEvents int `key:"processor.snapshot_events"`
	// Reject lists commands to reject without deciding them, because the aggregate loops or crashes on them. Each entry
	// is a position ("order/3@17"), a stream ("order/o-1") or a command type ("order.v1.PayOrder").
	Reject []string `key:"processor.reject"`
	// EventBytes is the maximum size of an event, in bytes. The default is 900 KiB.
	EventBytes int64 `key:"processor.event_bytes"`
	// CacheBytes is the memory for caches, in bytes. The default is 128 MiB.
	CacheBytes int64 `key:"processor.cache_bytes"`
}
