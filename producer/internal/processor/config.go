package processor

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Config configures a Processor. Zero fields have the defaults given below.
type Config struct {
	// Kafka are the options for connecting to the brokers: seeds, TLS, SASL. Required.
	Kafka []kgo.Opt
	// Prefix is the prefix of the names of topics and of the group. Default "cqrsflow".
	Prefix string
	// Types are the aggregate types and boundaries to decide (see aggregates.Logs). Required.
	Types []*aggregates.Type
	// Dir is the directory of the local stores. It has a subdirectory for each partition. Processors of the same group
	// on one host should share it, so that a partition keeps its store when it moves between them. Required.
	Dir string
	// Instance distinguishes this process from the other processes of the group. Two processes with the same Instance
	// fence each other: Kafka aborts the transactions of the older process. Transactional IDs are
	// "<prefix>.processor-<instance>-<worker>.0" and ".1". Required.
	Instance string
	// Follow keeps stores of the partitions that other processes own, and delays joining the group until these stores
	// have caught up with the log (see standby.go).
	Follow bool
	// FollowInterval is how often these stores are updated. Default 1 s.
	FollowInterval time.Duration
	// Workers is the number of workers, 1 to 64. They decide concurrently, each with its own transactions. Default 1.
	Workers int
	// BatchRecords is the maximum number of commands per transaction, 1 to 100,000. Default 5,000.
	BatchRecords int
	// BatchBytes limits the size of the commands that are fetched for a transaction, as the broker stores them, 64 KiB
	// to 512 MiB. A transaction may write four times as much. A command that exceeds the limit is fetched alone.
	// Default 16 MiB.
	BatchBytes int
	// CacheBytes limits the decoded states in memory, at least 1 MiB. All partitions share it equally. Only states that
	// are larger than InlineBytes are cached. Default 64 MiB.
	CacheBytes int
	// StoreCacheBytes is the size of the read cache that the local stores of all partitions share, at least 1 MiB. In
	// addition, each store that has been busy uses 16 MiB for data that is not on disk yet, and up to 32 MiB while its
	// background writes are behind. Default 64 MiB.
	StoreCacheBytes int64
	// SnapshotEvents is the number of events of one stream after which it gets a snapshot in the local store, at least
	// 1. Default 100. The setting processor.snapshot_events concerns the snapshots topic, and sets RoundEvents instead.
	SnapshotEvents int
	// InlineBytes is the size of the largest encoded state that the local store keeps inline, in the same entry as the
	// stream's metadata. Such a state is rewritten with every change. For a larger state, the store keeps events and
	// occasional snapshots instead. Default 1 KiB. With a negative value, no state is inline.
	InlineBytes int
	// EventBytes is the maximum size of an event's body, 1 KiB to 100 MiB. The broker's message.max.bytes must allow
	// for it. Default 900 KiB.
	EventBytes int
	// WindowAge is how long each partition at least remembers the ID of an accepted command. Default 24 h.
	WindowAge time.Duration
	// RoundEvents and RoundAge determine when a partition begins a snapshot round: after this number of events, or
	// after this time if there was any event or the log has personal data. Defaults 100,000 and 10 minutes. With a
	// large deduplication window, it takes a multiple of RoundEvents (see roundSpacingEntries).
	RoundEvents int
	RoundAge    time.Duration
	// RoundStep is how many snapshots of a round each transaction writes, 1 to 10,000. Default 500.
	RoundStep int
	// TopicIDs are the recorded topic IDs by name (see topology.Topology.RecordedTopicIDs). If a topic now has a
	// different ID, it was deleted and created again, so its records are lost. For a topic without an entry, the first
	// ID that the Processor reads counts as the recorded ID.
	TopicIDs map[string][16]byte
	// Truncations is topology.Topology.Truncations. A partition is stopped while it has such a loss. Optional.
	Truncations func(context.Context) ([]topology.Loss, error)
	// CheckInterval is how often the topics are checked for being recreated or truncated, 10 ms to 1 min. Default 5 s.
	CheckInterval time.Duration
	// SessionTimeout is how long the group waits for a member that has disappeared, 1 s to 30 min. Default 10 s.
	SessionTimeout time.Duration
	// TransactionTimeout is how long the broker lets a transaction stay open, 1 s to 15 min. Default 10 s.
	TransactionTimeout time.Duration
	// Authorize checks the permission for each command, just before the command is decided and on the same state. If
	// nil, every command is allowed.
	Authorize Authorizer
	// PoliciesChecksum returns the checksum of the policies of Authorize, which is compared with wire.Command.Policies.
	// The workers call it concurrently. Optional.
	PoliciesChecksum func() string
	// Principals verify the signatures of commands. If nil, every command is anonymous.
	Principals *signature.Keyring
	// SignatureValid is how long the signatures of Principals are valid. Default signature.DefaultValid.
	SignatureValid time.Duration
	// Services verify the commands that other services have signed with service keys. Optional.
	Services signature.Services
	// Trusted names the services to which the unsigned records of commands topics belong. Optional.
	Trusted signature.TrustedTopics
	// Reject lists commands that are rejected without calling the aggregate. Use it for commands that make the
	// aggregate loop or crash. An entry selects commands by position ("order/3@17", with the offset in the commands
	// topic), by stream ("order/o-1", with a tenant "acme/order/o-1") or by type ("order.v1.PayOrder").
	Reject []string
	// Cipher encrypts the personal fields of events. It is required if one of the Types has such fields.
	Cipher personal.Cipher
	// LostErasures are repeated for commands that derive the erased data again. It may be nil.
	LostErasures personal.Erasures
	// FindErasures returns the erasures that concern the subjects of new keys. It is called for the commands of
	// replays, so that they bring no erased data back. It is nil in a program without personal data.
	FindErasures func(context.Context, []personal.Key) (personal.Erasures, error)
	// HasLiveKeys reports whether the events before that of a new key have unerased data of the key's subject in the
	// key's stream. It is required if LostErasures or FindErasures is set.
	HasLiveKeys func(context.Context, *personal.Key) (bool, error)
	// Experiments determines which streams keep their variants. If nil, only a command's header selects a variant.
	Experiments Experiments
	// Executable identifies the program. In UncomparedLogs, it does not use the states that another executable has
	// computed since the last snapshot round, but computes them again.
	Executable     string
	UncomparedLogs []string
	// Format configures additions to the default record format of events and outcomes. Optional.
	Format *record.Format
	// Isolated, if set, suspends the workers while this process is cut off from a server. They leave the group then.
	Isolated *lifecycle.Switch
	// ExplainsFailures adds the cause to the outcome of a command for which the application's code has failed. It is
	// for development, because the cause reveals internal details to the sender.
	ExplainsFailures bool
	// Tracer creates a span for every command whose trace is sampled. Optional.
	Tracer trace.Tracer
	// Logger defaults to slog.Default().
	Logger *slog.Logger
	// Clock has the time to record for events. The default is the real time, by which signatures always expire.
	Clock clock.Clock
	// Hooks are callbacks for metrics and auditing. Optional.
	Hooks Hooks

	group string // the consumer group, <prefix>.processor
}

// Hooks are callbacks that the workers call concurrently. They must return quickly. Nil hooks are skipped.
type Hooks struct {
	// Outcome is called for every committed outcome.
	Outcome func(aggregate string, kind event.Kind, replayed bool)
	// Transaction is called after each transaction, with the number of commands, the duration, and whether it was
	// committed.
	Transaction func(commands int, took time.Duration, committed bool)
	// Loaded is called after each transaction, for each of its partitions, with the number of streams that were in the
	// cache and the number that had to be read from the local store. New streams and inline states are not counted,
	// because they are never cached.
	Loaded func(aggregate string, cached, read int)
	// Restored is called when a partition begins to serve, with the number of its events and how long restoring took.
	Restored func(aggregate string, partition int32, events int64, took time.Duration)
	// CausedRefused is called when a command with a causation ID, or from another program, was refused. Usually
	// no caller waits for the outcome of such a command. The command is also logged.
	CausedRefused func(aggregate, code string)
	// Denied is called for every denied command, after its outcome has been committed. It is also logged.
	Denied func(Denial)
	// Variant is called when a command with an assignment, from its header or its stream, is decided. The result is
	// "used" if the assigned variant decided. If the default variant decided instead, the result is the reason:
	// "unsigned", "unknown" or "failed".
	Variant func(aggregate, result string)
	// Repaired is called when the missing records of a torn transaction have been appended to a partition again.
	Repaired func(aggregate string)
	// Panicked is called when an aggregate's Decide or Evolve has panicked.
	Panicked func(aggregate string)
	// Expired is called when Kafka has deleted a number of offsets of a commands topic before they were read.
	Expired func(aggregate string, offsets int64)
}

// instanceName matches the valid values of Config.Instance.
var instanceName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,200}$`)

// withDefaults fills in zero values and checks the bounds. Errors wrap event.ErrConfig.
func (c Config) withDefaults() (Config, error) {
	c.Prefix = cmp.Or(c.Prefix, topology.DefaultPrefix)
	c.group = cmp.Or(c.group, topology.ProcessorGroup(c.Prefix))
	c.Isolated = cmp.Or(c.Isolated, new(lifecycle.Switch))
	c.FollowInterval = cmp.Or(c.FollowInterval, time.Second)
	c.Workers = cmp.Or(c.Workers, 1)
	c.BatchRecords = cmp.Or(c.BatchRecords, 5_000)
	c.BatchBytes = cmp.Or(c.BatchBytes, 16<<20)
	c.CacheBytes = cmp.Or(c.CacheBytes, 64<<20)
	c.StoreCacheBytes = cmp.Or(c.StoreCacheBytes, 64<<20)
	c.SnapshotEvents = cmp.Or(c.SnapshotEvents, 100)
	c.InlineBytes = cmp.Or(c.InlineBytes, 1<<10)
	c.EventBytes = cmp.Or(c.EventBytes, 900<<10)
	c.WindowAge = cmp.Or(c.WindowAge, 24*time.Hour)
	c.RoundEvents = cmp.Or(c.RoundEvents, 100_000)
	c.RoundAge = cmp.Or(c.RoundAge, 10*time.Minute)
	c.RoundStep = cmp.Or(c.RoundStep, 500)
	c.CheckInterval = cmp.Or(c.CheckInterval, 5*time.Second)
	c.SessionTimeout = cmp.Or(c.SessionTimeout, 10*time.Second)
	c.TransactionTimeout = cmp.Or(c.TransactionTimeout, 10*time.Second)
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	invalid := func(field string, value any, bound string) (Config, error) {
		return c, fmt.Errorf("%w: processor: %s is %v; it must be %s", event.ErrConfig, field, value, bound)
	}
	switch {
	case len(c.Kafka) == 0:
		return invalid("Kafka", "empty", "options that name the brokers")
	case len(c.Types) == 0:
		return invalid("Types", "empty", "at least one aggregate type")
	case c.Cipher == nil && slices.ContainsFunc(c.Types, func(t *aggregates.Type) bool { return t.Personal }):
		return invalid("Cipher", "nil", "set for types with personal fields")
	case c.Dir == "":
		return invalid("Dir", `""`, "a folder")
	case !instanceName.MatchString(c.Instance):
		return invalid("Instance", c.Instance, "1 to 200 characters of A-Z a-z 0-9 . _ -")
	case c.Workers < 1 || c.Workers > 64:
		return invalid("Workers", c.Workers, "1 to 64")
	case c.BatchRecords < 1 || c.BatchRecords > 100_000:
		return invalid("BatchRecords", c.BatchRecords, "1 to 100000")
	case c.BatchBytes < 64<<10 || c.BatchBytes > 512<<20:
		return invalid("BatchBytes", c.BatchBytes, "64 KiB to 512 MiB")
	case c.CacheBytes < 1<<20:
		return invalid("CacheBytes", c.CacheBytes, "at least 1 MiB")
	case c.StoreCacheBytes < 1<<20:
		return invalid("StoreCacheBytes", c.StoreCacheBytes, "at least 1 MiB")
	case c.SnapshotEvents < 1:
		return invalid("SnapshotEvents", c.SnapshotEvents, "at least 1")
	case c.EventBytes < 1<<10 || c.EventBytes > 100<<20:
		return invalid("EventBytes", c.EventBytes, "1 KiB to 100 MiB")
	case c.WindowAge < time.Minute:
		return invalid("WindowAge", c.WindowAge, "at least 1m")
	case c.RoundEvents < 1:
		return invalid("RoundEvents", c.RoundEvents, "at least 1")
	case c.RoundAge < time.Second:
		return invalid("RoundAge", c.RoundAge, "at least 1s")
	case c.RoundStep < 1 || c.RoundStep > 10_000:
		return invalid("RoundStep", c.RoundStep, "1 to 10000")
	case c.CheckInterval < 10*time.Millisecond || c.CheckInterval > time.Minute:
		return invalid("CheckInterval", c.CheckInterval, "10ms to 1m")
	case c.SessionTimeout < time.Second || c.SessionTimeout > 30*time.Minute:
		return invalid("SessionTimeout", c.SessionTimeout, "1s to 30m")
	case c.TransactionTimeout < time.Second || c.TransactionTimeout > 15*time.Minute:
		return invalid("TransactionTimeout", c.TransactionTimeout, "1s to 15m")
	}

	for _, name := range c.Reject {
		if !isValidRejectEntry(c.Types, name) {
			return invalid("Reject (processor.reject)", strconv.Quote(name),
				"a position (order/3@17), a stream (order/o-1) or the type of a command (order.v1.PayOrder) of this "+
					"application's aggregates")
		}
	}

	return c, nil
}

// limits returns the settings that each partition needs.
func (c *Config) limits() limits {
	// Remember a command at least as long as its signature is valid, so that a copy is not executed again.
	var signatureAge time.Duration
	if c.Principals != nil {
		signatureAge = cmp.Or(c.SignatureValid, signature.DefaultValid)
	}

	return limits{
		snapshotEvents: event.Version(c.SnapshotEvents),
		inlineBytes:    c.InlineBytes,
		eventBytes:     c.EventBytes,
		window:         max(c.WindowAge, signatureAge, c.Services.MaxValid()),
		roundEvents:    int64(c.RoundEvents),
		roundAge:       c.RoundAge,
		roundStep:      c.RoundStep,
	}
}
