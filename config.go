package cqrsflow

import (
	"log/slog"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// Config configures an App. A field that is zero is read from its environment variable, then from the YAML file that
// CQRSFLOW_CONFIG names, and otherwise has its default; docs/configuration.md lists them all. Features have a Config of
// their own.
//
// Kafka and PostgreSQL are required, unless the program has embedded.Servers.
type Config struct {
	// Kafka has the options for connecting to Kafka, such as kgo.SeedBrokers, kgo.DialTLSConfig, kgo.SASL and
	// kgo.WithHooks. All of cqrsflow's clients get them, after those from the variables CQRSFLOW_KAFKA_…. Options for
	// producing, consuming and groups are an error, and the client ID is cqrsflow's own.
	Kafka []kgo.Opt `key:"kafka.brokers" own:"true"`
	// Postgres is how to connect to PostgreSQL, such as pool.Config() of the program's own pool. cqrsflow opens
	// separate connections with it, up to MaxConns and a few more, so that a rebuild never keeps the program's handlers
	// waiting. The hooks BeforeConnect and AfterConnect and the tracer apply to all of them. It creates only schemas
	// that begin with Prefix.
	Postgres *pgxpool.Config `key:"postgres.url" own:"true"`

	// Authenticate returns who sends a request to the App's handler, or an error, which refuses the request with 401;
	// with 503 if it wraps event.ErrUnavailable. It is called concurrently, and again with the same request before each
	// message of a live query, which ends if the result differs. The principal's ID must be valid as a stream ID, so it
	// cannot be an e-mail address. With [Tenants], it needs a Tenant, too. Access tokens of the parts accounts and oidc
	// are accepted before it is asked. Being authenticated permits nothing yet: what no policy permits is denied (see
	// [Policies]).
	Authenticate func(*http.Request) (principal.Principal, error)
	// PrincipalKeys sign who has sent a command, as proof for the command processor: "<id>:<base64 of 32 bytes>",
	// several with commas, the current one first. All processes need the same. Required, unless Kafka is embedded or
	// PolicyMode is "off".
	PrincipalKeys string `key:"principal.keys"`
	// PolicyMode is "enforce", the default, or "off", which lets every authenticated caller do everything.
	PolicyMode string `key:"policy.mode"`
	// PolicyDir is a folder of Cedar policies that replace all others, and are reloaded when they change.
	PolicyDir string `key:"policy.dir"`
	// AnonymousRoles are the roles of callers for whom Authenticate returns the zero principal. Without Authenticate,
	// they are those of requests without a token. Unsigned commands in Kafka have them, too.
	AnonymousRoles []string `key:"policy.anonymous_roles"`

	// Logger defaults to slog.Default().
	Logger *slog.Logger
	// TracerProvider creates OpenTelemetry spans for requests, commands and projections. By default, there are none.
	TracerProvider trace.TracerProvider
	// Metrics also gets cqrsflow's Prometheus metrics while the App runs. They are always on the operations port.
	Metrics prometheus.Registerer

	// Prefix begins the names of all topics, consumer groups, PostgreSQL schemas and search indexes; "cqrsflow" by
	// default. Systems with different prefixes can share servers.
	Prefix string `key:"prefix"`
	// Roles are what this process does: "command", "project", "react", "api", and those of its features. By default,
	// all.
	Roles []string `key:"roles"`
	// Data is the directory for the command processor's local stores and for embedded servers; "./.cqrsflow" by
	// default.
	Data string `key:"data"`
	// Partitions is the number of partitions of each topic; 8 by default. It cannot change once the topics exist.
	Partitions int `key:"partitions"`
	// OpsAddr is the address of the operations port, with health, metrics and profiles; "127.0.0.1:9080" or the next
	// free port by default. Never make it public. Token is the bearer token that operators' commands send to it, of at
	// least 16 characters.
	OpsAddr string `key:"ops.addr"`
	Token   string `key:"token"`
	// Origins are the sites whose pages may use the HTTP API (CORS), such as "https://shop.example".
	Origins []string `key:"http.origins"`
	// TrustedProxies are the addresses or networks of proxies that report the client's address in X-Forwarded-For.
	TrustedProxies []string `key:"http.trusted_proxies"`
	// MaxBody is the size limit of a request's body, in bytes; 1 MiB by default.
	MaxBody int64 `key:"http.max_body"`
	// LiveQueries limits the live queries that are open in this process, LiveQueriesPerCaller those of one principal;
	// 5,000 and 32 by default.
	LiveQueries          int `key:"http.live_queries"`
	LiveQueriesPerCaller int `key:"http.live_queries_per_caller"`
	// StartWait is how long Run waits for servers that do not answer and topics that do not exist. By default, it fails
	// at once.
	StartWait time.Duration `key:"start_wait"`
	// ReactFrom is where reactors begin that have lost their position: reactor.Start or reactor.End. By default, they
	// refuse to start.
	ReactFrom reactor.From `key:"react.from"`
	// Processor tunes the role command.
	Processor ProcessorConfig
}

// ProcessorConfig tunes the command processor. Its fields are filled like those of [Config].
type ProcessorConfig struct {
	// Instance is the unique name of this process in its consumer groups. By default, each process on a host takes a
	// free number.
	Instance string `key:"processor.instance"`
	// SessionTimeout is how long a process can be silent before a failover; 10 s by default.
	SessionTimeout time.Duration `key:"processor.session_timeout"`
	// Workers is the number of concurrent transactions; 2 by default. BatchRecords limits the commands in each; 5,000
	// by default.
	Workers      int `key:"processor.workers"`
	BatchRecords int `key:"processor.batch_records"`
	// WindowCount and WindowAge limit the deduplication window of each partition, in which a repeated command is not
	// carried out again: 1,000,000 commands and 24 h by default.
	WindowCount int           `key:"processor.dedup_count"`
	WindowAge   time.Duration `key:"processor.dedup_age"`
	// EventBytes is the size limit of an event; 900 KiB by default. CacheBytes is the memory for caches; 128 MiB by
	// default.
	EventBytes int64 `key:"processor.event_bytes"`
	CacheBytes int64 `key:"processor.cache_bytes"`
}
