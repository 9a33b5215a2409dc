package producer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/cause"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/publish"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
)

// Client sends commands of one aggregate type, whose state has the type S. It is safe for concurrent use and need not
// be closed.
//
//	tickets, err := producer.NewClient(publisher, ticket.Aggregate)
//	…
//	done, err := tickets.Do(ctx, "t-1", &ticketv1.Open{Subject: "The printer is on fire"})
type Client[S proto.Message] struct {
	publisher publish.Transport
	typ       *aggregates.Type
}

// NewClient returns a client for an aggregate type. [PublisherConfig.Aggregates] must contain the type's name, or the
// name of its boundary if it has one. Errors wrap [event.ErrConfig].
func NewClient[S proto.Message](p *Publisher, aggregate *decider.Aggregate[S]) (*Client[S], error) {
	typ, err := aggregates.TypeOf(aggregate)
	if err != nil {
		return nil, wire.OneCategory(err)
	}

	publisher := hidden.Get(p)
	if publisher.Partitions(typ.Log()) == 0 {
		return nil, fmt.Errorf("%w: client of %s: %s is missing from the publisher's Aggregates",
			event.ErrConfig, typ.Plural, typ.Log())
	}

	return &Client[S]{publisher: publisher, typ: typ}, nil
}

// Result is the outcome of a command, together with the decoded state.
type Result[S any] struct {
	event.Outcome
	// State is the stream's state after the command. After a rejection or a conflict, it is the state on which the
	// command was decided. If the stream does not exist, it is the empty state.
	//
	// State is the zero value in these cases:
	//   - The command was denied or invalid.
	//   - The stream or the state cannot be decoded.
	//   - The client uses a [Publisher], and its schema lacks a field or an enum value that the state has.
	//     [Client.State] names it. The application's own clients get [event.ErrOutcomeUnknown] instead.
	//   - The command is a retry, and an operator has named it in the setting processor.reject.
	//   - The sender may not read the state.
	//   - The state is too large for the outcome.
	//   - A subscriber gets the rejection of an earlier call again (see [Client.Do]).
	State S
}

// CommandOption modifies a command before it is published. The zero value changes nothing.
type CommandOption struct{ apply func(*wire.Command) }

// WithID sets the command's ID, which is its idempotency key. If an accepted command is repeated with the same ID
// within a day, it is not executed again. Without WithID, each call generates a new ID, except in a subscriber (see
// [Client.Do]).
//
// If the ID is empty, the command is not sent, and the error wraps [event.ErrInvalid].
func WithID(id string) CommandOption {
	return CommandOption{func(c *wire.Command) { c.ID = cmp.Or(id, emptyKeyID) }}
}

// WithIdempotencyKey is like [WithID], but derives the ID from a key of any length, and from the command's type, tenant
// and stream. So all commands for one cause can use the same key, such as the ID of a webhook's event or the time of a
// scheduled run. Two commands of one type to one stream need different keys.
//
// If the key is empty, the command is not sent, and the error wraps [event.ErrInvalid].
func WithIdempotencyKey(key string) CommandOption {
	if key == "" {
		return WithID("")
	}

	return CommandOption{func(c *wire.Command) {
		name := strings.Join([]string{c.Tenant, c.Aggregate, string(c.Stream), c.Type, key}, "\x00")
		c.ID = uuid.NewSHA1(idempotencyNamespace, []byte(name)).String()
	}}
}

// WithTime sets when the action happened in the real world. The zero time means the time at
// which the command is decided.
func WithTime(t time.Time) CommandOption { return CommandOption{func(c *wire.Command) { c.Time = t }} }

// emptyKeyID marks a command whose idempotency key is empty, because an option cannot return an error. It is not a
// valid ID. If an ID were derived, unrelated commands would be dropped as repetitions of each other. If one were
// generated, a repetition would be executed again.
const emptyKeyID = "\x00"

// idempotencyNamespace is the namespace of the IDs that WithIdempotencyKey derives (UUIDv5, RFC 9562). It must never
// change, or a repetition after an upgrade would be executed again.
var idempotencyNamespace = uuid.MustParse("6f1d3c52-8a47-4b0e-9d35-c2e7a41b90f8")

// IfVersion makes the command fail with [CodeVersionConflict] unless the stream has version v. Version 0 requires that
// the stream does not exist.
func IfVersion(v event.Version) CommandOption {
	return CommandOption{func(c *wire.Command) { c.ExpectedVersion = &v }}
}

// WithMetadata adds pairs to the command's metadata. They take precedence over the pairs in the context (see
// [event.WithMetadata]). If the metadata is invalid, the command is not sent, and the error wraps [event.ErrInvalid].
func WithMetadata(m event.Metadata) CommandOption {
	return CommandOption{func(c *wire.Command) { c.Metadata = c.Metadata.With(m) }}
}

// WithAllStates requests the states of a transaction's other streams, for [Client.States]. By default, an outcome has
// only the state of the stream that the transaction was sent to, because encoding a large state is expensive.
//
// If the permission to read another stream depends on its state, the outcome lists the events of that stream only with
// this option. The option has no effect on other commands, and on [Publish].
func WithAllStates() CommandOption {
	return CommandOption{func(c *wire.Command) { c.AllStates = true }}
}

// Do sends a command or a transaction to a stream, and waits for the outcome until ctx ends. If ctx has a tenant (see
// [principal.Tenant]), the command is sent in that tenant.
//
// If the command is not accepted, the error wraps an [*event.Rejection], and the Result contains the state on which the
// command was decided. The rejection's code comes from the handler, such as "ticket_not_open", or from the processor,
// such as [CodeVersionConflict].
//
// After [event.ErrInvalid] or [event.ErrUnavailable], the command was not stored. After [event.ErrOutcomeUnknown], it
// may have been stored: retry with the same ID, which is in the Result's CommandID.
//
// If ctx is the context of a subscriber's handler, the command is a consequence of the handler's event, like the
// command of a reactor: it continues the event's correlation ID, metadata and trace, and a caller who awaits an event
// finds the command's events. Unless an option sets the ID, the ID is derived from the event and the stream:
//
//   - If an earlier call for the same event has sent a command to the stream, and that command was accepted, it
//     remains the only one. Do returns no error, and Result.Replayed is true. If the two commands differ, the Result
//     has no state and no events.
//   - Each further command to the same stream needs [WithIdempotencyKey], even if the first one was rejected. So does
//     every command of a call that returns [consumers.Continue].
//
// If a subscriber's handler continues after a rejection, by sending another command or by returning a result that does
// not wrap the rejection, the rejection is final. Later calls for the event get its code again, without its message and
// state, and the command is not sent. This also applies to a command whose ID an option has set.
//
// If an operator has made the subscriber handle the event again, a command that would have a new effect is held (see
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/concepts/consumers.md). Do then returns an error that is no
// rejection, and so do all further calls for the event. The event becomes a dead letter, whatever the handler returns.
// The event fails in the same way if a command is refused although its ID may have been accepted before. That includes
// every rejection by cqrsflow.Prepare.
//
// If a subscriber's handler returns an error of Do that a retry cannot remove, such as [CodeStreamDeleted], the event
// becomes a dead letter. Unless the subscriber has RetryFor, that includes all rejections by aggregates and policies.
// To wait for the stream to change instead, wrap the error in [consumers.Later], and send no further command.
func (c *Client[S]) Do(
	ctx context.Context,
	stream event.StreamID,
	body proto.Message,
	options ...CommandOption,
) (Result[S], error) {
	r, _, err := c.send(ctx, stream, body, nil, options)
	return r, err
}

// Await is like [Client.Do], but continues to wait until the command has resulted in an event of one of the given
// types, such as "loan.v1.Granted". The event can be in any stream. It also returns the outcome that contains the
// event. To decode that outcome, use [Client.State] and [Client.Events] of a client for the event's aggregate type.
//
// The command can cause reactors to send follow-up commands. If a follow-up command is not accepted, Await returns its
// outcome, and the error wraps its [*event.Rejection]. If ctx ends after the first command was accepted, the error
// wraps [event.ErrOutcomeUnknown]. Repeat the command with the same ID to continue waiting.
//
// If the command is a repetition, the awaited event may already have happened. A client from cqrsflow.Client or
// cqrsflowtest.Client finds such an event. A client that uses a [Publisher] notices only later events, and
// [PublisherConfig.Aggregates] must contain the aggregate types of the awaited events.
//
// The event of a webhook or a deadline ends the wait only with [decider.AwaitAnyCause]. Its outcome lists the event,
// but may lack its body and the state. A client that uses a [Publisher] knows that option only for its own type.
func (c *Client[S]) Await(
	ctx context.Context,
	stream event.StreamID,
	body proto.Message,
	events []string,
	options ...CommandOption,
) (Result[S], event.Outcome, error) {
	result, last, err := c.send(ctx, stream, body, events, options)
	return result, last.Public(), err
}

// State decodes the state in an outcome, which must belong to this client's aggregate type. It returns the zero value
// if the outcome contains no state (see [Result.State]).
func (c *Client[S]) State(outcome event.Outcome) (S, error) {
	var zero S
	if err := c.checkType(outcome); err != nil {
		return zero, err
	}

	kindHasState := outcome.Kind == event.Accepted || outcome.Kind == event.Rejected || outcome.Kind == event.Conflict
	if !kindHasState || outcome.Code == wire.CodeStreamUndecodable {
		return zero, nil
	}

	var decoded any
	var err error
	if outcome.Version == 0 {
		decoded = c.typ.Initial()
	} else if encoded := wire.OutcomeOf(outcome).State; encoded != nil {
		decoded, err = c.typ.Codec.DecodeState(encoded)
	}

	state, _ := decoded.(S)
	return state, wire.OneCategory(err)
}

// States decodes the states of the other streams on which a transaction ran a step. It returns the streams of this
// client's aggregate type, by stream ID. It omits states that the sender may not read, and states that were too large
// for the outcome. Send the transaction with [WithAllStates]; otherwise the result can be empty.
func (c *Client[S]) States(outcome event.Outcome) (map[event.StreamID]S, error) {
	states := map[event.StreamID]S{}
	for _, stream := range wire.OutcomeOf(outcome).Streams {
		if stream.Aggregate == c.typ.Name && stream.State != nil {
			state, err := c.typ.Codec.DecodeState(stream.State)
			if err != nil {
				return nil, fmt.Errorf("state of %s/%s: %w", stream.Aggregate, stream.Stream, wire.OneCategory(err))
			}

			states[stream.Stream] = state.(S)
		}
	}

	return states, nil
}

// Events decodes the events in an outcome of [Client.Await], which must belong to this client's aggregate type. It
// omits the events of a transaction's other streams. It returns nil for a repeated command, and if the events
// were too large for the outcome.
func (c *Client[S]) Events(outcome event.Outcome) (bodies []any, err error) {
	if err := c.checkType(outcome); err != nil {
		return nil, err
	}

	recorded := wire.OutcomeOf(outcome)
	for i := range recorded.Bodies {
		envelope := recorded.Envelope(i)
		if envelope.Address() != recorded.Address() {
			continue
		}

		body, err := c.typ.Codec.DecodeEvent(envelope)
		if err != nil {
			return nil, wire.OneCategory(err)
		}

		bodies = append(bodies, body)
	}

	return bodies, nil
}

// checkType returns an error if an outcome belongs to another aggregate type.
func (c *Client[S]) checkType(outcome event.Outcome) error {
	if outcome.Aggregate != c.typ.Name {
		return fmt.Errorf("%w: the outcome is of %s/%s, not of one of the %s",
			event.ErrInvalid, outcome.Aggregate, outcome.Stream, c.typ.Plural)
	}

	return nil
}

// send implements Do, for which events is nil, and Await. The second result is the outcome that ended the wait.
func (c *Client[S]) send(
	ctx context.Context,
	stream event.StreamID,
	body proto.Message,
	events []string,
	options []CommandOption,
) (result Result[S], last wire.Outcome, err error) {
	caused := cause.FromContext(ctx)
	wrap := func(err error) error {
		if caused != nil && isFinal(err, caused.CanWait) {
			err = cause.Final(err)
		}

		return fmt.Errorf("%s of %s/%s: %w", codec.Name(body), c.typ.Name, stream, wire.OneCategory(err))
	}
	cmd := c.newCommand(ctx, stream, body)
	randomID := cmd.ID
	if caused != nil {
		if err := caused.Held().Err; err != nil {
			return result, last, wrap(err)
		}

		caused.Link(&cmd)
		caused.Sending()
	}
	if events != nil {
		cmd.Origin = "" // Await follows the chain that begins with this command.
	}

	data, err := complete(&cmd, body, options)
	if err != nil {
		return result, last, wrap(err)
	}

	hasDerivedID := cmd.ID == randomID && caused != nil
	if hasDerivedID {
		if cmd.ID, err = caused.Claim(&cmd, data); err != nil {
			return result, last, wrap(consumers.DeadLetter(err))
		}
	}

	result.Outcome = event.Outcome{Tenant: cmd.Tenant, Aggregate: c.typ.Name, Stream: stream, CommandID: cmd.ID}
	if caused != nil {
		caused.Mark(&cmd)
		if err := caused.Rejections.BeforeSend(ctx, &cmd, &result.Outcome); err != nil {
			return result, last, wrap(err)
		}
	}

	var outcome wire.Outcome
	if events == nil {
		outcome, err = c.publisher.Do(ctx, cmd, c.typ.Name, codec.ContentTypeProtobuf, data)
	} else {
		outcome, last, err = c.publisher.Await(ctx, cmd, c.typ.Name, codec.ContentTypeProtobuf, data,
			publish.Until{Events: events, Types: []*aggregates.Type{c.typ}})
	}

	if outcome.Kind == 0 { // no outcome was received
		return result, last, wrap(err)
	}

	if caused != nil && outcome.Code == wire.CodeHeld {
		err := consumers.DeadLetter(fmt.Errorf("%s: %s", outcome.Code, outcome.Message))
		caused.Hold(&cmd, outcome.Hold, wrap(err))
		return result, last, wrap(err)
	}

	if caused != nil && !outcome.Replayed {
		caused.Decided()
	}

	isReused := outcome.Code == wire.CodeCommandIDReused
	if hasDerivedID && (isReused || outcome.Kind == event.Accepted) {
		caused.Accepted(cmd.Address())
	}

	switch {
	case !hasDerivedID || !isReused:
	case events != nil:
		return result, last, wrap(errDifferentAwait)
	default:
		result.Kind = event.Accepted
		result.Replayed = true
		return result, last, nil
	}

	var rejection *event.Rejection
	if outcome.Kind != event.Accepted {
		rejection = rejectionOf(outcome)
	}

	// Other errors of the state are ignored, because they would make an accepted command appear to have failed.
	state, stateErr := c.State(outcome.Public())
	_, isOtherService := c.publisher.(*publish.Publisher)
	if errors.Is(stateErr, wire.ErrUnknownField) && !isOtherService {
		return result, last, wrap(fmt.Errorf("%w: its state: %w", event.ErrOutcomeUnknown, stateErr))
	}

	if caused != nil && rejection != nil {
		if err := withheldError(&cmd, &outcome, caused.CanWait); err != nil {
			caused.Hold(&cmd, 0, wrap(err))
			return result, last, wrap(err)
		}

		if err := caused.Rejections.Record(ctx, &cmd, outcome.Kind, rejection); err != nil {
			return result, last, wrap(err)
		}
	}

	result.Outcome = outcome.Public()
	result.State = state
	switch {
	case rejection != nil:
		return result, last, wrap(rejection)
	case err != nil:
		return result, last, wrap(err)
	case events != nil && last.Kind != event.Accepted:
		return result, last, wrap(fmt.Errorf("it was accepted, but not a command that followed: %w", rejectionOf(last)))
	}

	return result, last, nil
}

// newCommand returns a command with a random ID.
func (c *Client[S]) newCommand(ctx context.Context, stream event.StreamID, body proto.Message) wire.Command {
	cmd := wire.Command{
		ID:          publish.NewCommandID(),
		Type:        codec.Name(body),
		Boundary:    c.typ.Boundary,
		Keyed:       c.typ.Keyed,
		Aggregate:   c.typ.Name,
		Stream:      stream,
		Metadata:    event.MetadataFromContext(ctx),
		ReturnState: true,
	}
	if !c.typ.Shared {
		cmd.Tenant = principal.Tenant(ctx)
	}

	return cmd
}

// complete applies the options to a command, and returns its encoded body.
func complete(cmd *wire.Command, body proto.Message, options []CommandOption) ([]byte, error) {
	for _, option := range options {
		if option.apply != nil {
			option.apply(cmd)
		}
	}

	if cmd.ID == emptyKeyID {
		return nil, fmt.Errorf("%w: the idempotency key is empty", event.ErrInvalid)
	}

	return codec.MarshalKnown(body)
}

// isFinal reports whether an error must make a subscriber's event a dead letter, because a retry would only fail again.
// canWait is cause.Cause.CanWait.
func isFinal(err error, canWait bool) bool {
	rejection, isRejection := errors.AsType[*event.Rejection](err)
	if !isRejection {
		return errors.Is(err, event.ErrInvalid)
	}

	switch rejection.Code {
	case wire.CodeStreamDeleted, wire.CodeInvalid, wire.CodeInvalidDataSubject, wire.CodeMalformed,
		wire.CodeCommandIDReused, wire.CodeEventTooLarge, wire.CodeTransactionTooLarge, wire.CodeOutsideBoundary,
		wire.CodeOutsideKey, wire.CodeStepOnly, wire.CodeTenantRequired, wire.CodeRejectedByOperator:
		return true
	case wire.CodeVersionConflict, wire.CodePrincipalExpired, wire.CodePrincipalInvalid, wire.CodeUnknownCommand,
		wire.CodeUnknownField, wire.CodeNotPrepared, wire.CodeStreamUndecodable:
		// The next call reads another version, or a rolling update or the rotation of a key ends.
		return false
	default:
		// The state may change. But until then, an event that cannot wait would stop its whole partition.
		return !canWait
	}
}

// withheldError returns the error that a subscriber gets instead of a rejection if an earlier command with the same ID
// may have been accepted. Otherwise, it returns nil. canWait is cause.Cause.CanWait.
func withheldError(cmd *wire.Command, outcome *wire.Outcome, canWait bool) error {
	// The processor tells by the hold what it knows about the ID. There is no hold if cqrsflow.Prepare has rejected the
	// command, or if the sender is not verified. Then only a decision on the stream shows that the ID is new.
	isDecided := outcome.Kind == event.Rejected || outcome.Kind == event.Conflict
	if outcome.Hold == wire.HoldFailed || (outcome.Hold == 0 && isDecided) {
		return nil
	}

	reason := "the command was refused, but an earlier command with its ID may have been accepted"
	isCorrection := cmd.Replay.Releases(wire.HoldDifferent) || cmd.Replay.Releases(wire.HoldRestored)
	if isCorrection && outcome.Hold.MayHaveHadEffect() {
		reason = "the correction was rejected, and the original command stands"
	}

	rejection := rejectionOf(*outcome)
	err := fmt.Errorf("%s: %s", reason, rejection.Error())
	if cmd.Replay != 0 || isFinal(rejection, canWait) {
		return consumers.DeadLetter(err)
	}

	return err
}

// errDifferentAwait is the error for a subscriber that awaits the events of a command that it cannot repeat.
var errDifferentAwait = consumers.DeadLetter(fmt.Errorf("%w: the command differs from the one that an earlier call "+
	"for this event has sent, so the events of that command cannot be awaited; derive the command from the event "+
	"alone",
	event.ErrInvalid))

// rejectionOf converts an unsuccessful outcome to an error.
func rejectionOf(o wire.Outcome) *event.Rejection {
	return &event.Rejection{Code: o.Code, Message: o.Explanation(), Fields: o.Fields}
}
