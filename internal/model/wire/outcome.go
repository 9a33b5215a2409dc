package wire

import (
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
)

// UncomparedMessage is the Message of an outcome with Uncompared. No other accepted command has a message.
const UncomparedMessage = "a command with this ID was accepted earlier, so this one was not executed; the two can " +
	"no longer be compared, so check that the earlier one did what you intend"

// StreamState describes a stream, other than the target, on which a transaction ran a step. Version and State have the
// same meaning as in [Outcome].
type StreamState struct {
	Aggregate string
	Stream    event.StreamID
	Version   event.Version
	State     []byte
}

// Body is the encoded body of an event.
type Body struct {
	ContentType string
	Data        []byte
}

// Outcome is the result of a command, as it is recorded in the log. The fields without a comment are those of
// event.Outcome.
type Outcome struct {
	Tenant, Boundary, Aggregate string
	Stream                      event.StreamID
	CommandID                   string

	Kind       event.Kind
	Code       string
	Message    string
	Fields     []event.FieldError
	Version    event.Version
	Events     []event.Ref
	Position   event.Position
	Replayed   bool
	Uncompared bool

	// OriginalPosition is the position of the command that a repetition repeats. It is zero if that command has no
	// events, or has left the deduplication window.
	OriginalPosition event.Position
	// Bodies contains the body of each of the Events if the command was awaited (see Command.Awaited). It is nil for a
	// repeated command, and if the bodies are too large for the outcome.
	Bodies []Body
	// State is the stream's encoded state after the command, if Command.ReturnState was set. It is nil if the stream
	// does not exist, or if the state exceeds the processor's EventBytes limit. An empty, non-nil State is a state
	// whose encoding has zero bytes.
	State []byte
	// Streams describes the other existing streams on which a transaction ran a step, if Command.ReturnsOtherState.
	// After a rejection, it contains their unchanged states. For a repeated command, it contains the current states of
	// the streams in Events.
	Streams []StreamState
	// Digest is a hash of the command's type, time and body. It distinguishes a repeated command from a different
	// command with the same ID.
	Digest []byte
	// Command is the command's type. It is set only if the command appended no events, because otherwise the events
	// identify the command.
	Command string
	// Signature is a hash of the command's signature. It is set if the command was refused, or is a repetition.
	// The processor uses it to recognize copies of the command's record.
	Signature []byte
	// DeadLettered is true if a reactor's command is a dead letter for a reason other than a rejection by its handler.
	// A caller who awaits the saga then keeps waiting, whereas a rejection is reported at once.
	DeadLettered bool
	// Unverified is true if the command names a reactor as its cause, but lacks the signature of the reactors.
	Unverified bool
	// Restricted is true for the repetition of a command whose permission is missing or cannot be checked. Such an
	// outcome has the original version, only the events of the command's own stream, and no state.
	Restricted bool
	// Received is when the broker received the command. It is zero unless the command has waited for longer than
	// MaxClockSkew.
	Received time.Time
	// Service is the service whose valid service key has signed the command: "billing", or "acme/billing" for the key
	// of one tenant.
	Service string
	// Reactor is the name of the reactor that has sent the command. It is set only if the command was refused.
	Reactor string
	// TenantUnverified is true if the command names a tenant, but lacks a valid signature for that tenant. Anybody can
	// have written such a command, so the tenant must not see it.
	TenantUnverified bool
	// Origin is copied from Command.Origin.
	Origin string

	CorrelationID string
	TraceParent   string
	Principal     string
	RecordedTime  time.Time
	// Variant is the text form of the Assignment under which the command was decided. It is empty if the command had no
	// assignment and the default variant decided it.
	Variant string
	// DefaultVariants are those of the release that has decided the command. It is empty if no handler has decided it.
	DefaultVariants DefaultVariants
	// Partition and CommandOffset locate the command in the commands topic.
	Partition     int32
	CommandOffset int64
	// Offset is the outcome's offset in the outcomes topic.
	Offset int64
}

// Public returns the outcome as applications see it.
func (o *Outcome) Public() event.Outcome {
	public := event.Outcome{
		Tenant:        o.Tenant,
		Aggregate:     o.Aggregate,
		Stream:        o.Stream,
		CommandID:     o.CommandID,
		CommandType:   o.Command,
		Kind:          o.Kind,
		Code:          o.Code,
		Message:       o.Message,
		Fields:        o.Fields,
		Version:       o.Version,
		Events:        o.Events,
		Position:      o.SenderPosition(),
		Replayed:      o.Replayed,
		Uncompared:    o.Uncompared,
		CorrelationID: o.CorrelationID,
		Principal:     o.Principal,
		RecordedTime:  o.RecordedTime,
	}
	hidden.Set[any](&public, o)
	return public
}

// OutcomeOf reverses [Outcome.Public]. For an outcome that has another origin, it returns the zero value.
func OutcomeOf(public event.Outcome) Outcome {
	if recorded, ok := hidden.Get(public).(*Outcome); ok {
		return *recorded
	}

	return Outcome{}
}

// Address returns the address of the command's stream.
func (o *Outcome) Address() event.Address {
	return event.Address{Tenant: o.Tenant, Boundary: o.Boundary, Aggregate: o.Aggregate, Stream: o.Stream}
}

// AddressOf returns the address of the stream that contains r, which is an element of o.Events.
func (o *Outcome) AddressOf(r event.Ref) event.Address {
	if r.Aggregate == "" {
		return o.Address()
	}

	return event.Address{Tenant: o.Tenant, Boundary: o.Boundary, Aggregate: r.Aggregate, Stream: r.Stream}
}

// ForStream returns a copy of a transaction's outcome that has the address, the version and the state of the given
// stream. If the outcome does not contain the state of that stream, State is nil, and Version is the version of the
// stream's last event in the outcome.
func (o *Outcome) ForStream(a event.Address) Outcome {
	out := *o
	if a == o.Address() {
		return out
	}

	out.Aggregate = a.Aggregate
	out.Stream = a.Stream
	out.Version = 0
	out.State = nil
	for _, r := range o.Events {
		if o.AddressOf(r) == a {
			out.Version = r.Version
		}
	}

	for _, s := range o.Streams {
		if s.Aggregate == a.Aggregate && s.Stream == a.Stream {
			out.Version = s.Version
			out.State = s.State
		}
	}

	return out
}

// WithoutOtherStates returns a copy of the outcome for a caller who has not requested the states of a transaction's
// other streams. The copy has no Streams and no Bodies. It has the events of another stream only if isReadable returns
// true for that stream. isReadable must decide without the stream's state, so that the caller never waits for the
// history.
func (o *Outcome) WithoutOtherStates(isReadable func(event.Address) bool) Outcome {
	out := *o
	out.Streams = nil
	out.Bodies = nil // they are matched with Events by their index
	out.Events = slices.DeleteFunc(slices.Clone(o.Events), func(ref event.Ref) bool {
		address := o.AddressOf(ref)
		return address != o.Address() && !isReadable(address)
	})
	return out
}

// Origins returns the [event.Address.Origin] of each event in the outcome. If a reactor sends a command because of such
// an event, the Origin of that command's outcome is one of the returned values.
func (o *Outcome) Origins() []string {
	out := make([]string, len(o.Events))
	for i, e := range o.Events {
		out[i] = o.AddressOf(e).Origin(e.Version)
	}

	return out
}

// Envelope returns a partial envelope for the i-th event, with enough fields to decode the event. It panics if i is not
// an index of Bodies.
func (o *Outcome) Envelope(i int) *event.Envelope {
	a := o.AddressOf(o.Events[i])
	return &event.Envelope{
		Tenant:       a.Tenant,
		Boundary:     a.Boundary,
		Aggregate:    a.Aggregate,
		Stream:       a.Stream,
		Version:      o.Events[i].Version,
		Type:         o.Events[i].Type,
		Time:         o.RecordedTime,
		RecordedTime: o.RecordedTime,
		ContentType:  o.Bodies[i].ContentType,
		Data:         o.Bodies[i].Data,
	}
}

// SenderPosition returns the position with which the sender reads its write. For a repetition, Position belongs to
// whichever command was last, so a query could not tell whether the sender's own write is a dead letter.
func (o *Outcome) SenderPosition() event.Position {
	// After a loss of the commands topic, offsets begin anew, and the original one might never be reached.
	if o.OriginalPosition.IsZero() || o.OriginalPosition.Offset > o.Position.Offset {
		return o.Position
	}

	return o.OriginalPosition
}

// HasAppended reports whether this decision has appended the listed events. A repetition only lists them again.
func (o *Outcome) HasAppended() bool { return len(o.Events) > 0 && !o.Replayed }
