package wire

import (
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// MaxCommandID is the maximum length of a command ID, in characters.
const MaxCommandID = 64

// Command describes a command: it has everything except the body. A command is a request to change a stream, and may
// be rejected. The HTTP API, the publisher and the processor all use this struct. Command handlers receive a subset of
// it, decider.CommandInfo.
type Command struct {
	// ID is the idempotency key: 1 to 64 printable ASCII characters. If an accepted command is repeated with the same
	// stream, principal and ID, the repetition appends no events. Its outcome contains the original events and the
	// current state. A command that was refused is decided again. See also [PermanentPrefix] and
	// [AppendOtherSpelling].
	ID string
	// Type is the full protobuf name of the body, such as "order.v1.PlaceOrder".
	Type string
	// Tenant, Boundary, Aggregate and Stream form the Address of the command's stream. For a transaction, this stream
	// is the target.
	Tenant, Boundary, Aggregate string
	Stream                      event.StreamID
	// Keyed is true if the command's record key contains the stream's partition key (see RecordKey).
	Keyed bool
	// Time is when the action happened in the real world. If it is zero in a published command, the processor uses
	// RecordedTime, so handlers always receive a time. A reactor's command has the time of the event that caused it,
	// which may be long before RecordedTime.
	Time time.Time
	// RecordedTime is when the command is decided. It is zero until then. It never decreases within a stream. Within a
	// partition, it decreases only after a clock was wrong (see MaxClockSkew).
	RecordedTime time.Time
	// ExpectedVersion is the version that the stream must have. Nil allows any version, and 0 requires that the stream
	// does not exist.
	ExpectedVersion *event.Version
	// Deadline is set only in scheduled commands (see cqrsflow.Deadline). It is the JSON path of a timestamp in the
	// stream's state, such as "payUntil". The command is decided only if that timestamp is set and is not later than
	// RecordedTime. If such a command has a Time, the timestamp replaces it.
	Deadline string
	// CausationID is the ID of the message that caused the command. Optional.
	CausationID string
	// CorrelationID is shared by a client's command and by all events and commands that result from it. The default is
	// the ID of the client's command.
	CorrelationID string
	// Reactions is the length of the chain of reactors that led to the command. It is 0 for a client's command, 1 for a
	// reaction to the events of that command, and so on.
	Reactions int
	// Origin is set only in commands of reactors and subscribers. It identifies the event that began the chain of
	// reactions, as "[<tenant>/]<aggregate>/<stream>/<version>". Unlike the correlation ID, a client cannot choose it:
	// the signature covers Origin, and the processor ignores it unless [ReactorService] or [AppService] has signed.
	Origin string
	// Cause is set only in commands of reactors. It allows a failed command to be dead-lettered and sent again.
	Cause Cause
	// After is set only in commands of reactors. It is the recorded time of the event that caused the command. The
	// command's events get a later recorded time.
	After time.Time
	// SourceTime is set by cqrsflow in the commands of inbound topics and subscribers. It is the time of the
	// record or event from which the command is derived. After a restore, it shows whether the command's
	// personal data is older than an erasure.
	SourceTime time.Time
	// ReadAgain is set by cqrsflow if an operator has made a consumer read the command's event or record again. The
	// processor then repeats the erasures that are newer than that input.
	ReadAgain bool
	// TraceParent is the W3C trace context. Optional.
	TraceParent string
	// Metadata is copied to the command's events. The signature covers it. It is ignored when a repetition is compared
	// with the original command. Optional.
	Metadata event.Metadata
	// Prepared identifies the fields of the body that cqrsflow.Prepare has filled in, or is empty. The application's
	// process sets it, and it counts only if the signature covers it.
	Prepared string
	// Rejection is set by MarkRejected. It is not part of the command's record.
	Rejection *event.Rejection
	// Policies is the checksum of the sending process's policies, or empty. It permits nothing, and is therefore not
	// signed: it only turns the code of a denial into CodePoliciesDiffer.
	Policies string
	// Principal is the user or service that sent the command, or empty for an anonymous sender. The processor derives
	// it from Auth.
	Principal string
	// Auth proves who sent the command. It is the header cqrs-auth, which package principal signs. It is empty if the
	// command is unsigned, and is cleared before the command is decided.
	Auth string
	// OmitsAuth is true if the command's record has no header cqrs-auth. On a trusted topic, such a command belongs to
	// the topic's service. If OmitsAuth is false and Auth is empty, the header is "anonymous", which has no rights of
	// any service. So the application's own commands must leave it false.
	OmitsAuth bool
	// Variant is the text form of the command's Assignment, or empty if the command is not part of an experiment. Do
	// not trust it before the signature has been verified.
	Variant string
	// ReturnState requests that the outcome includes the stream's state.
	ReturnState bool
	// AllStates extends ReturnState to the other streams of a transaction. It has no effect without ReturnState.
	AllStates bool
	// Awaited is true if the sender waits for the reactions to the command. The commands that reactors send in response
	// to this command's events are also awaited, and their outcomes include the state.
	Awaited bool
	// AwaitedEvents are the event types that the sender waits for. They are unknown, and therefore empty, in the
	// commands that follow from an awaited command.
	AwaitedEvents []string
	// Version is the stream's version before this command. The processor sets it.
	Version event.Version
}

// Address returns the address of the command's stream.
func (c *Command) Address() event.Address {
	return event.Address{Tenant: c.Tenant, Boundary: c.Boundary, Aggregate: c.Aggregate, Stream: c.Stream}
}

// Event returns the envelope of an event that the command appends to a stream, without the event's type, data and
// position. The command must have its times.
func (c *Command) Event(aggregate string, stream event.StreamID, version event.Version) event.Envelope {
	return event.Envelope{
		Tenant:        c.Tenant,
		Boundary:      c.Boundary,
		Aggregate:     aggregate,
		Stream:        stream,
		Version:       version,
		Time:          c.Time,
		RecordedTime:  c.RecordedTime,
		CausationID:   c.ID,
		CorrelationID: c.CorrelationID,
		Reactions:     c.Reactions,
		Origin:        c.Origin,
		Awaited:       c.Awaited,
		TraceParent:   c.TraceParent,
		Metadata:      c.Metadata,
		Principal:     c.Principal,
	}
}

// ReturnsOtherState reports whether the outcome includes the state of another stream of a transaction. eventTypes are
// the events that the stream's type can append, because an awaited event is returned with the state of its stream.
func (c *Command) ReturnsOtherState(eventTypes []string) bool {
	switch {
	case !c.ReturnState:
		return false
	case c.AllStates:
		return true
	case len(c.AwaitedEvents) == 0:
		return c.Awaited
	default:
		return slices.ContainsFunc(c.AwaitedEvents, func(name string) bool { return slices.Contains(eventTypes, name) })
	}
}

// RecordKey returns the Kafka key of the command's record.
func (c *Command) RecordKey() string { return RecordKey(c.Address(), c.Keyed) }

// SendTo sets the address of the command's stream. isKeyed is true if the stream is in a keyed boundary.
func (c *Command) SendTo(a event.Address, isKeyed bool) {
	c.Keyed = isKeyed
	c.Tenant = a.Tenant
	c.Boundary = a.Boundary
	c.Aggregate = a.Aggregate
	c.Stream = a.Stream
}

// Cause identifies the reactor that sent a command, and the event that triggered the reactor. The zero value means that
// the command did not come from a reactor.
type Cause struct {
	// Reactor is the reactor's name.
	Reactor string
	// Event is the event's partition and offset in its events topic.
	Event event.Position
	// Failures is the number of times that the command has been dead-lettered.
	Failures int
	// Count is the number of commands of this type that the event has caused. The ID of a command depends on the order
	// of the commands, so the command can be derived again only while that number is the same.
	Count int
	// Others is a checksum of the other ones of these commands that go to the same stream, or empty if there are none.
	// It must stay the same, too.
	Others string
}

// String returns the value of the header cqrs-cause: the reactor, the position of the event, the number of failures and
// the number of commands, such as "purchases;order/3@17;0;1". Others follows, unless it is empty. The result is empty
// for the zero value.
func (c Cause) String() string {
	if c.Reactor == "" {
		return ""
	}

	text := fmt.Sprintf("%s;%s;%d;%d", c.Reactor, c.Event, c.Failures, c.Count)
	if c.Others != "" {
		text += ";" + c.Others
	}

	return text
}

// CheckCommandID returns an error that wraps ErrInvalid if id is not a valid command ID.
func CheckCommandID(id string) error {
	if len(id) == 0 || len(id) > MaxCommandID {
		return fmt.Errorf("%w: the command ID has %d characters; it needs 1 to %d", event.ErrInvalid, len(id),
			MaxCommandID)
	}

	for i := 0; i < len(id); i++ {
		if id[i] < ' ' || id[i] > '~' {
			return fmt.Errorf("%w: the command ID has a character at byte %d that is not printable ASCII",
				event.ErrInvalid, i)
		}
	}

	return nil
}

// MaxClockSkew is the maximum tolerated difference between the clocks of processors and brokers. If a recorded time is
// further in the future than this, cqrsflow assumes that a clock was wrong. The wrong time does not affect the recorded
// times of other streams, and projections order the event by the broker's time instead.
const MaxClockSkew = time.Minute
