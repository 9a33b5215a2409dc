package reactors

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// ServiceName is the name of the service that signs the commands of reactors. Their principal is "service:react".
const ServiceName = wire.ReactorService

// Command is a command that an event causes.
type Command struct {
	// To is the stream that receives the command. Keyed is true if that stream is in a keyed boundary.
	To    event.Address
	Keyed bool
	// Type is the wire name, such as "customer.v1.RecordPurchase". Data is the body, encoded as ContentType.
	Type        string
	ContentType string
	Data        []byte
}

func (c Command) target() causation.Target {
	return causation.Target{To: c.To, Keyed: c.Keyed, Type: c.Type}
}

// Reaction returns the commands that an event causes, if any. It must be a pure function of the event, because the
// commands' IDs depend on their order. If it returns an error, panics or hangs, the event and the later events of its
// stream are dead-lettered.
type Reaction func(*event.Recorded) ([]Command, error)

// Config configures a reactor. Name, Client, Admin, Aggregates and Wants are required, and so are either Targets and
// React, or Outbound.
type Config struct {
	// Name identifies the reactor, such as "purchases". Its consumer group is <prefix>.<name>.v1. The name must never
	// change, because every command's ID is derived from it.
	Name string
	// Prefix starts the names of the topics and the group; empty means topology.DefaultPrefix.
	Prefix string
	// Client contains the options of the Kafka client: seed brokers, TLS, SASL, hooks.
	Client []kgo.Opt
	// Admin is a client without a group and a transactional ID, which the reactors of a process share. The caller
	// closes it after the last use of the reactor.
	Admin *kgo.Client
	// Instance distinguishes this member from others of the same reactor. The transactional IDs begin with
	// <group>-<instance>; members that share them fence each other. Required by Run.
	Instance string
	// Aggregates are the registrations of the aggregate types to read, by name. Wants are the event types to react
	// to, by aggregate.
	Aggregates map[string]*aggregates.Type
	Wants      map[string][]string
	// Filter, if set, selects among the wanted events. Events for which it returns false are skipped.
	Filter func(*event.Envelope) bool
	// Targets are the aggregate types and boundaries to which commands are sent.
	Targets []string
	// React returns the commands that an event causes.
	React Reaction
	// Outbound makes the reactor publish records to a foreign topic instead of sending commands.
	Outbound *Outbound
	// SchemaRegistry is passed to Outbound.LookUpSchemas.
	SchemaRegistry *serde.Client
	// BeginAt is where to begin in a topic that the reactor has never read. It is ignored if the log was ever recovered
	// after a loss. If it is empty or does not apply, a reactor without offsets waits for Reactor.Seek.
	BeginAt consumers.InitialPosition
	// CheckPause returns an error unless it has just confirmed that no operator has paused the reactor. By default,
	// there are no pauses.
	CheckPause func(context.Context) error
	// NewLogs are the logs in which BeginAt counts as Start instead of End, because all their events are new. During a
	// rolling update, another process can append events to such a log before this reactor has started.
	NewLogs []string
	// MaxReactions (default 1,000) limits a chain of reactions, in which an event causes a command whose event causes
	// the next command. An event at the end of such a long chain is dead-lettered instead of causing more commands.
	// This ends loops of reactors that trigger each other.
	MaxReactions int
	// BatchRecords (default 1,000) is the maximum number of events in a transaction.
	BatchRecords int
	// EventBytes is the setting processor.event_bytes, which can raise the size of the largest command.
	EventBytes int
	// SessionTimeout (default 10 s) is how long the group waits for a member that does not respond.
	SessionTimeout time.Duration
	// RetryMin (default 100 ms) and RetryMax (default 10 s) limit the pause before a new session after a failure.
	RetryMin, RetryMax time.Duration
	// UnreadyAfter (default 30 s) is how long the reactor may fail before it reports that it is not ready.
	UnreadyAfter time.Duration
	// DeadLetterPollInterval (default 1 s) is how often the reactor checks for operators' requests to retry or drop,
	// while it has dead letters.
	DeadLetterPollInterval time.Duration
	// TopicCheckInterval (default 5 s) is how often the reactor checks whether its outbound topic has changed.
	TopicCheckInterval time.Duration
	// LagInterval (default 15 s) is how often the lag of the consumer group is measured.
	LagInterval time.Duration

	// ResendAfter (default 5 s) is how long a dead-lettered command waits for its first retry, and how often the
	// reactor checks for such commands. The pause doubles with each retry. After ten retries, only an operator can
	// retry it.
	ResendAfter time.Duration
	// Cipher decrypts the personal fields of events. It is nil in a program without personal data.
	Cipher personal.Cipher
	// AcceptErased is reactor.Spec.AcceptErased.
	AcceptErased bool
	// Sign, if set, signs each command by setting its Auth, as signature.Signer does for ServiceName. If it fails,
	// the event is dead-lettered. Without it, commands are unsigned.
	Sign func(c *wire.Command, contentType string, body []byte) error
	// OnCommit, if set, is called after each transaction, with the numbers of the events that have caused records, of
	// these records, and of the dead-lettered events.
	OnCommit func(events, records, deadLetters int)
	// OnRepair, if set, is called when a torn transaction has been finished.
	OnRepair func()
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// withDefaults returns a copy of the configuration in which unset fields have their default values.
func (c Config) withDefaults() Config {
	c.Prefix = cmp.Or(c.Prefix, topology.DefaultPrefix)
	c.MaxReactions = cmp.Or(c.MaxReactions, causation.DefaultMaxReactions)
	c.BatchRecords = cmp.Or(c.BatchRecords, 1000)
	c.SessionTimeout = cmp.Or(c.SessionTimeout, 10*time.Second)
	c.RetryMin = cmp.Or(c.RetryMin, 100*time.Millisecond)
	c.RetryMax = cmp.Or(c.RetryMax, 10*time.Second)
	c.DeadLetterPollInterval = cmp.Or(c.DeadLetterPollInterval, time.Second)
	c.TopicCheckInterval = cmp.Or(c.TopicCheckInterval, 5*time.Second)
	c.LagInterval = cmp.Or(c.LagInterval, 15*time.Second)
	c.ResendAfter = cmp.Or(c.ResendAfter, 5*time.Second)
	c.UnreadyAfter = cmp.Or(c.UnreadyAfter, 30*time.Second)
	if c.CheckPause == nil {
		c.CheckPause = func(context.Context) error { return nil }
	}
	c.Logger = cmp.Or(c.Logger, slog.Default())

	c.Logger = c.Logger.With("consumer", c.Name)
	return c
}

// Topic returns the name of the outbound topic, or "" if the reactor sends commands.
func (c Config) Topic() string {
	if c.Outbound == nil {
		return ""
	}

	return c.Outbound.Topic
}

// kind tells a reactor from an outbound topic.
func (c Config) kind() consumerinfo.Kind {
	if c.Outbound != nil {
		return consumerinfo.Outbound
	}

	return consumerinfo.Reactor
}

// validate returns an error that wraps event.ErrConfig for the first invalid field.
func (c Config) validate() error {
	invalid := func(field string, value any, expected string) error {
		return fmt.Errorf("%w: %s %q: %s is %v; it must be %s",
			event.ErrConfig, c.kind().Noun(), c.Name, field, value, expected)
	}
	switch {
	case consumerinfo.CheckName(c.Name) != nil:
		return invalid("Name", strconv.Quote(c.Name), "lower case letters, digits and underscores")
	case c.Outbound == nil && c.React == nil:
		return invalid("React", "nil", "set")
	case len(c.Wants) == 0:
		return invalid("Wants", "empty", "the event types to react to")
	case c.Outbound == nil && len(c.Targets) == 0:
		return invalid("Targets", "empty", "the aggregate types that commands are sent to")
	case c.BeginAt != "" && c.BeginAt != consumers.Start && c.BeginAt != consumers.End:
		return invalid("BeginAt", strconv.Quote(string(c.BeginAt)), "start or end")
	case c.MaxReactions < 1:
		return invalid("MaxReactions", c.MaxReactions, "1 or more")
	case c.BatchRecords < 1:
		return invalid("BatchRecords", c.BatchRecords, "1 or more")
	case c.ResendAfter < 0:
		return invalid("ResendAfter", c.ResendAfter, "more than 0")
	case c.LagInterval < 0:
		return invalid("LagInterval", c.LagInterval, "more than 0")
	case c.DeadLetterPollInterval < 0:
		return invalid("DeadLetterPollInterval", c.DeadLetterPollInterval, "more than 0")
	}

	for name, types := range c.Wants {
		t := c.Aggregates[name]
		if t == nil {
			return invalid("Wants", name, "one of its Aggregates")
		}

		for _, typ := range types {
			if !slices.Contains(t.Events, typ) {
				return invalid("Wants", typ, "an event type that "+name+" registers")
			}
		}
	}

	return nil
}

// ReactionOf returns the Reaction for the spec. targets maps the types of its commands to their aggregate types.
// Commands stay in the tenant of their event.
func ReactionOf(spec reactor.Spec, targets map[string]*aggregates.Type) Reaction {
	return func(e *event.Recorded) ([]Command, error) {
		var out []Command
		for _, command := range spec.React(e) {
			data, err := codec.MarshalKnown(command.Body)
			if err != nil {
				return nil, err
			}

			name := codec.Name(command.Body)
			out = append(out, Command{
				To:          targets[name].At(e.Tenant, command.Stream),
				Keyed:       targets[name].Keyed,
				Type:        name,
				ContentType: codec.ContentTypeProtobuf,
				Data:        data,
			})
		}

		return out, nil
	}
}
