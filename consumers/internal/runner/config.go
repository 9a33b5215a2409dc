package runner

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Config configures a consumer that the runner runs. Name, Client, Aggregates and Sink are required.
type Config struct {
	// Name and Version identify the projection. Its consumer group is <prefix>.<name>.v<version>. Each version reads
	// the log from the start, into its own tables or indexes. Version 0 means 1.
	Name    string
	Version int
	// Prefix starts the names of the topics and the group; empty means topology.DefaultPrefix.
	Prefix string
	// Client contains the options of the Kafka client: seed brokers, TLS, SASL, hooks. The runner's own options, such
	// as group, isolation level and offsets, override them.
	Client []kgo.Opt
	// SharedFeed fetches all partitions that keep up with the log, so that a process fetches each record once for all
	// its runners. If it is nil, the runner creates a feed that it does not share.
	SharedFeed *Feed
	// Aggregates contains the aggregate types and consistency boundaries to read, by name (see aggregates.Logs).
	Aggregates map[string]*aggregates.Type
	// Wants contains the event types to apply, by aggregate. If an aggregate has no entries, all its types are applied.
	// An event of a type that is not registered stops its partition in either case.
	Wants map[string][]string
	// Filter, if set, selects among the wanted events by their envelope. Events for which it returns false are not
	// decoded, and only move the checkpoint.
	Filter func(*event.Envelope) bool
	// AllOutcomes also applies the outcomes of commands that have appended events. By default they are skipped
	// unparsed, because they can be derived from the events.
	AllOutcomes bool
	// WantsOutcome, if set, selects among the outcomes to apply.
	WantsOutcome func(*wire.Outcome) bool
	// Sources are the topics to read. The default is Events.
	Sources []readmodel.Source
	// Raw leaves bodies undecoded (event.Recorded.Body is nil), for a store that keeps the bytes. Event types that are
	// not registered are then accepted, too.
	Raw bool
	// OwnsBodies wraps each decoded body in a *readmodel.OwnedBody, for a sink that would otherwise have to copy it.
	OwnsBodies bool
	// WithoutPersonalData leaves all personal fields of the decoded events empty, and removes event.Envelope.Data. The
	// sink then has nothing to erase, and the runner needs no keys.
	WithoutPersonalData bool
	// Cipher decrypts the personal fields of events, unless Raw or WithoutPersonalData is set. It is nil in a program
	// without personal data.
	Cipher personal.Cipher
	// Purpose is personal.ForEffects for a subscriber.
	Purpose personal.Purpose
	// Sink is the store to write to.
	Sink Sink
	// Ordered gives all partitions to one member of the group, which applies their events in the order of their
	// recorded times. The sink must be a JointSink. While one partition cannot be read or applied, all others wait.
	Ordered bool
	// Once is for sinks that must not get events again, even if their checkpoints are lost. A partition whose
	// checkpoint is missing or outdated then continues at the offset that the consumer group has committed (once.go).
	Once bool
	// FromEnd has an effect only together with Once. If it is set, a partition that has never been processed starts at
	// the log's end instead of its start. Such a partition has neither a checkpoint nor a committed offset.
	FromEnd bool
	// CheckPause has an effect only together with Once. It returns an error unless it has just confirmed that no
	// operator has paused the consumer. By default, there are no pauses.
	CheckPause func(context.Context) error
	// UnplacedAt has an effect only together with Once. It returns the last time at which the store was found to have
	// lost progress while the group had no offsets, or zero. Any earlier event may have been processed.
	UnplacedAt func(context.Context) (time.Time, error)
	// NewLogs are the logs to which FromEnd does not apply, because all their events are new. During a rolling update,
	// another process can append events to such a log before this runner has opened it.
	NewLogs []string

	// BatchRecords (default 5,000) is the maximum number of records in a partition's batch. A batch is also limited to
	// 8 MiB of memory, or to QueueBytes if that is more.
	BatchRecords int
	// Coalesces is for an unordered sink that gains from large batches, for example because it writes each stream once
	// for each batch. On a backlog, the runner then waits until a batch is full. The defaults become 12,000 records and
	// 16 MiB.
	Coalesces bool
	// QueueBytes (default 8 MiB) is how far a partition may read ahead of its sink before it is paused. The actual
	// limit may be lower: the runners of a process share 64 MiB equally, and one partition may use at most half of its
	// runner's share.
	QueueBytes int
	// RetryMin (default 100 ms) and RetryMax (default 10 s) limit the pause before a failed batch is retried.
	RetryMin, RetryMax time.Duration
	// UnreadyAfter (default 30 s) is how long a sink may fail before the runner reports that it is not ready.
	UnreadyAfter time.Duration
	// DeadLetterPollInterval (default 1 s) is how often a partition with dead letters checks whether an operator has
	// marked them to be retried or dropped.
	DeadLetterPollInterval time.Duration
	// CommitInterval (default 1 s) is how often applied offsets are committed to the group, for lag tools.
	CommitInterval time.Duration
	// EndsInterval (default 5 s) is how often the log's ends are fetched, so that the lag of a paused partition is
	// known, too.
	EndsInterval time.Duration
	// RevokeTimeout (default 20 s) is how long a batch may take after its partition was revoked, before it is
	// abandoned. RebalanceTimeout (default 60 s) must be longer.
	RevokeTimeout, RebalanceTimeout time.Duration
	// SessionTimeout (default 10 s) is how long the group waits for a member that does not respond.
	SessionTimeout time.Duration

	// OnBatch, if set, is called after every applied batch. It may be called concurrently.
	OnBatch func(Progress)
	// Tracer, if set, gets a span for every applied event and outcome whose trace is sampled.
	Tracer trace.Tracer
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// Progress describes an applied batch.
type Progress struct {
	Consumer  string
	Version   int
	Partition readmodel.Partition
	// Events and Outcomes count the applied events and outcomes. DeadLetters counts the stored dead letters.
	Events, Outcomes, DeadLetters int
	// Took is how long the sink took to store the batch.
	Took time.Duration
	// RecordedTime is the recorded time of the last event or outcome, or zero if there is none.
	RecordedTime time.Time
	// Checkpoint is the partition's checkpoint after the batch.
	Checkpoint readmodel.Checkpoint
}

// withDefaults returns a copy of the configuration in which unset fields have their default values.
func (c Config) withDefaults() Config {
	if c.Coalesces {
		c.BatchRecords = cmp.Or(c.BatchRecords, 12_000)
		c.QueueBytes = cmp.Or(c.QueueBytes, 16<<20)
	}

	c.Version = cmp.Or(c.Version, 1)
	c.Prefix = cmp.Or(c.Prefix, topology.DefaultPrefix)
	c.BatchRecords = cmp.Or(c.BatchRecords, 5000)
	c.QueueBytes = cmp.Or(c.QueueBytes, 8<<20)
	c.RetryMin = cmp.Or(c.RetryMin, 100*time.Millisecond)
	c.RetryMax = cmp.Or(c.RetryMax, 10*time.Second)
	c.UnreadyAfter = cmp.Or(c.UnreadyAfter, 30*time.Second)
	c.DeadLetterPollInterval = cmp.Or(c.DeadLetterPollInterval, time.Second)
	c.CommitInterval = cmp.Or(c.CommitInterval, time.Second)
	c.EndsInterval = cmp.Or(c.EndsInterval, 5*time.Second)
	c.RevokeTimeout = cmp.Or(c.RevokeTimeout, 20*time.Second)
	c.RebalanceTimeout = cmp.Or(c.RebalanceTimeout, 60*time.Second)
	c.SessionTimeout = cmp.Or(c.SessionTimeout, 10*time.Second)
	if len(c.Sources) == 0 {
		c.Sources = []readmodel.Source{readmodel.Events}
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.UnplacedAt == nil {
		c.UnplacedAt = func(context.Context) (time.Time, error) { return time.Time{}, nil }
	}
	if c.CheckPause == nil {
		c.CheckPause = func(context.Context) error { return nil }
	}
	if c.SharedFeed == nil {
		c.SharedFeed = NewFeed(c.Client, c.Logger)
	}

	return c
}

// validate returns an error that wraps event.ErrConfig for the first invalid field.
func (c Config) validate() error {
	invalid := func(field string, value any, requirement string) error {
		return fmt.Errorf("%w: projection %q: %s is %v; it must be %s",
			event.ErrConfig, c.Name, field, value, requirement)
	}

	_, isJoint := c.Sink.(JointSink)
	switch {
	case consumerinfo.CheckName(c.Name) != nil:
		return invalid("Name", strconv.Quote(c.Name), "lower case letters, digits and underscores")
	case c.Version < 1:
		return invalid("Version", c.Version, "1 or more")
	case len(c.Aggregates) == 0:
		return invalid("Aggregates", "empty", "the aggregate types to read")
	case c.Sink == nil:
		return invalid("Sink", "nil", "set")
	case c.Ordered && !isJoint:
		return invalid("Ordered", true, "false, because the sink is not a JointSink")
	case c.BatchRecords < 1:
		return invalid("BatchRecords", c.BatchRecords, "1 or more")
	case c.QueueBytes < 1:
		return invalid("QueueBytes", c.QueueBytes, "1 or more")
	case c.RetryMin < 0 || c.RetryMax < c.RetryMin:
		return invalid("RetryMax", c.RetryMax, "at least RetryMin, "+c.RetryMin.String())
	case c.RebalanceTimeout <= c.RevokeTimeout:
		return invalid("RebalanceTimeout", c.RebalanceTimeout, "longer than RevokeTimeout, "+c.RevokeTimeout.String())
	}

	for _, source := range c.Sources {
		if source != readmodel.Events && source != readmodel.Outcomes {
			return invalid("Sources", source, "events or outcomes")
		}
	}

	for name, aggregate := range c.Aggregates {
		if aggregate == nil || aggregate.Name != name {
			return invalid("Aggregates", name, "the registration of that name")
		}
	}

	for name, types := range c.Wants {
		aggregate, ok := c.Aggregates[name]
		if !ok {
			return invalid("Wants", name, "one of its Aggregates")
		}

		for _, typ := range types {
			if !slices.Contains(aggregate.Events, typ) {
				return invalid("Wants", typ, "an event type that "+name+" registers")
			}
		}
	}

	return nil
}

// group returns the name of the consumer group.
func (c Config) group() string { return consumerinfo.GroupID(c.Prefix, c.Name, c.Version) }
