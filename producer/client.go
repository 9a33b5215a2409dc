package producer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
)

// Client sends commands of one aggregate type, whose state has the type S. It is safe for concurrent use and need not
// be closed.
//
//	tickets, err := producer.NewClient(publisher, ticket.Aggregate)
//	…
//	done, err := tickets.Do(ctx, "t-1", &ticketv1.Open{Subject: "The printer is on fire"})
type Client[S proto.Message] struct {
	publisher transport.Transport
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
	//   - A subscriber's command was refused (see [Client.Do]).
	State S
}

// CommandOption modifies a command before it is published. The zero value changes nothing.
type CommandOption struct {
	apply func(*wire.Command)
	// id and key are the arguments of WithID and WithIdempotencyKey.
	id, key *string
}

// WithID sets the command's ID. If an accepted command is repeated with the same ID within the deduplication window, by
// default a day, it is not executed again. Without WithID or [WithIdempotencyKey], each call generates a new ID, except
// in a subscriber (see [Client.Do]).
//
// If the ID is empty, or the caller is a subscriber, the command is not sent, and the error wraps [event.ErrInvalid].
func WithID(id string) CommandOption { return CommandOption{id: &id} }

// WithIdempotencyKey gives the command a permanent ID: once the command has appended events, a repetition by the same
// principal is never executed again. The ID is derived from a key of any length, and from the command's type and
// stream. So all commands for one cause can use the same key, such as the ID of a webhook's event or the date of a
// nightly job. A key must never be used for another cause, and must not contain personal data.
//
// In a subscriber, the ID also depends on the subscriber and its event. The key then distinguishes only the commands of
// that event.
//
// If the key is empty, the command is not sent, and the error wraps [event.ErrInvalid].
func WithIdempotencyKey(key string) CommandOption { return CommandOption{key: &key} }

// WithTime sets when the action happened in the real world. The zero time means the time at
// which the command is decided.
//
// A retry must have the same time as the first attempt, or it counts as a different command. cqrsflow does not use this
// time to order, deduplicate or retain events, or to decide when a deadline is due. The events of a stream can have
// such times in any order, whereas their recorded times never decrease.
func WithTime(t time.Time) CommandOption {
	return CommandOption{apply: func(c *wire.Command) { c.Time = t }}
}

// IfVersion makes the command fail with [CodeVersionConflict] unless the stream has version v. Version 0 requires that
// the stream does not exist.
func IfVersion(v event.Version) CommandOption {
	return CommandOption{apply: func(c *wire.Command) { c.ExpectedVersion = &v }}
}

// WithMetadata adds pairs to the command's metadata. They take precedence over the pairs in the context (see
// [event.WithMetadata]). If the metadata is invalid, the command is not sent, and the error wraps [event.ErrInvalid].
func WithMetadata(m event.Metadata) CommandOption {
	return CommandOption{apply: func(c *wire.Command) { c.Metadata = c.Metadata.With(m) }}
}

// WithAllStates requests the states of a transaction's other streams, for [Client.States]. By default, an outcome has
// only the state of the stream that the transaction was sent to, because encoding a large state is expensive.
//
// If the permission to read another stream depends on its state, the outcome lists the events of that stream only with
// this option. The option has no effect on other commands, and on [Publish].
func WithAllStates() CommandOption {
	return CommandOption{apply: func(c *wire.Command) { c.AllStates = true }}
}

// Do sends a command or a transaction to a stream, and waits for the outcome until ctx ends. If ctx has a tenant (see
// [principal.Tenant]), the command is sent in that tenant.
//
// If the command is refused, the error wraps an [*event.Rejection], and the Result contains the state on which the
// command was decided. The rejection's code comes from the handler, such as "ticket_not_open", or from the processor,
// such as [CodeVersionConflict]. If the handler has failed, for example with a panic, the error is no rejection, and
// wraps [event.ErrInternal].
//
// After [event.ErrInvalid] or [event.ErrUnavailable], this attempt has had no effect. After [event.ErrOutcomeUnknown],
// it may have had one: retry with the same ID, which is in the Result's CommandID. The first two errors say
// nothing about earlier attempts with that ID.
//
// Within an application, Do fails at once with [event.ErrUnavailable] if so many commands are waiting that the outcome
// would arrive after the deadline of ctx. The commands of subscribers and of a [Publisher] are always published.
//
// During a rolling update, the processor may lack the command, one of its fields, its permission or an event of its
// stream. That is no rejection: the error wraps [event.ErrUnavailable], and the next release decides a retry.
//
// If ctx is the context of a subscriber's handler, the command is a consequence of the handler's event, like the
// command of a reactor: it continues the event's correlation ID, metadata and trace, and a caller who awaits an event
// finds the command's events. The command gets a permanent ID from the subscriber, the event and the stream:
//
//   - If an earlier call for the same event has sent the same command to the stream, and that command was accepted, it
//     is not executed again. Do returns no error, and Result.Replayed is true.
//   - If the earlier call has sent a different command, the new one is not executed. Do returns an error, and the event
//     becomes a dead letter. So each attempt must send the same command, or give each command its own
//     [WithIdempotencyKey]. If the two can no longer be compared, the new one counts as a repetition, and
//     Result.Uncompared is true.
//   - Each further command to the same stream needs [WithIdempotencyKey]. So does every command of a call that returns
//     [consumers.Continue].
//
// A subscriber cannot act on a rejection, because a retry of its event may get the command accepted. So Do cancels the
// handler's context, and returns an error that is no [*event.Rejection]. All further commands of the call fail. The
// event waits for a retry if the handler returns that error and the subscriber has RetryFor. Otherwise, or if no retry
// can succeed, as after [CodeStreamDeleted], the event becomes a dead letter. A version conflict needs no RetryFor.
// After a failure that a rolling update can cause, the event waits without a limit. To compensate for a refusal, let
// the aggregate record it as an event.
//
// The job of a schedule may continue after a rejection: see schedule.Spec.Run.
//
// If a processor of a newer release returns a state with a field that this process does not know, the error wraps
// [event.ErrOutcomeUnknown], so a subscriber retries its event until the process has been replaced. An HTTP response
// omits the state in that case.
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
// The command can cause reactors to send follow-up commands. If a follow-up command is refused, Await returns its
// outcome, and the error wraps its [*event.Rejection]. If ctx ends after the first command was accepted, the error
// wraps [event.ErrOutcomeUnknown]. Repeat the command with the same ID to continue waiting.
//
// If the command is a repetition, the awaited event may already have happened. A client from cqrsflow.Client or
// cqrsflowtest.Client finds such an event. A client that uses a [Publisher] notices only later events, and
// [PublisherConfig.Aggregates] must contain the aggregate types of the awaited events.
//
// The event of a webhook or a deadline ends the wait only with [decider.AwaitAnyCause]. Its outcome lists the event,
// but may lack its body and the state. A client that uses a [Publisher] knows that option only for its own type.
//
// Over HTTP, the header Cqrs-Await does the same. The caller can then await only events of streams that it may read,
// and gets the details of a follow-up command's rejection only for such a stream. The field awaited.data has the body
// of the event if the caller may also see the stream's history.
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

	state, _ := aggregates.Unmarked(decoded).(S)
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
	cmd := c.newCommand(ctx, stream, body)
	caused := causation.FromContext(ctx)
	if caused == nil {
		result, last, err = c.exchange(ctx, cmd, body, events, options)
		return result, last, describeFailure(&cmd, err)
	}

	if err := caused.Refusal(); err != nil {
		return result, last, err
	}

	caused.Link(&cmd)
	caused.Sending()
	result, last, err = c.exchange(ctx, cmd, body, events, options)
	if result.Kind == event.Accepted && !result.Replayed {
		caused.Decided()
	}
	if caused.IsJob() && result.Code == wire.CodeCommandIDReused {
		// A job computes its commands from current states, which its earlier call for the period has changed.
		result.Kind, result.Code = event.Accepted, ""
		result.Message = wire.UncomparedMessage
		result.Replayed, result.Uncompared = true, true
		return result, last, nil
	}
	if err == nil {
		return result, last, nil
	}

	err = errorForSubscriber(caused, result.Kind, describeFailure(&cmd, err))
	if caused.Refusal() != nil {
		return Result[S]{}, wire.Outcome{}, err
	}

	return result, last, err
}

// describeFailure adds a command to its error. It returns nil for nil.
func describeFailure(cmd *wire.Command, err error) error {
	if err == nil {
		return nil
	}

	return fmt.Errorf("%s of %s/%s: %w", cmd.Type, cmd.Aggregate, cmd.Stream, wire.OneCategory(err))
}

// exchange completes a command, publishes it, and converts its outcome.
func (c *Client[S]) exchange(
	ctx context.Context, cmd wire.Command, body proto.Message, events []string, options []CommandOption,
) (result Result[S], last wire.Outcome, err error) {
	data, isClaimed, err := complete(ctx, &cmd, body, options)
	if err != nil {
		return result, last, err
	}

	result.Outcome = event.Outcome{Tenant: cmd.Tenant, Aggregate: c.typ.Name, Stream: cmd.Stream, CommandID: cmd.ID}
	var outcome wire.Outcome
	if events == nil {
		outcome, err = c.publisher.Do(ctx, cmd, c.typ.Name, codec.ContentTypeProtobuf, data)
	} else {
		cmd.Origin = "" // Await follows the chain that begins with this command.
		outcome, last, err = c.publisher.Await(ctx, cmd, c.typ.Name, codec.ContentTypeProtobuf, data,
			transport.Until{Events: events, Types: []*aggregates.Type{c.typ}})
	}

	if outcome.Kind == 0 { // no outcome was received
		return result, last, err
	}

	if isClaimed && outcome.Kind == event.Accepted {
		causation.FromContext(ctx).Accepted(cmd.Address())
	}

	// Other errors of the state are ignored, because they would make an accepted command appear to have failed.
	state, stateErr := c.State(outcome.Public())
	if errors.Is(stateErr, wire.ErrUnknownField) && !c.isOfOtherService() {
		return result, last, fmt.Errorf("%w: its state: %w", event.ErrOutcomeUnknown, stateErr)
	}

	result.Outcome = outcome.Public()
	result.State = state
	switch {
	case c.isReleaseMismatch(&cmd, &outcome):
		return result, last, outcome.MismatchError()
	case outcome.Kind != event.Accepted:
		return result, last, outcome.Err()
	case err == nil && events != nil && last.Kind != event.Accepted:
		return result, last, fmt.Errorf("it was accepted, but not a command that followed: %w", last.Err())
	}

	return result, last, err
}

// isOfOtherService reports whether the client uses a Publisher, and so is not a part of the application.
func (c *Client[S]) isOfOtherService() bool {
	_, isKafka := c.publisher.(*publisher.KafkaTransport)
	return isKafka
}

// isReleaseMismatch is like the method of the outcome, but excludes the mistakes that no deployment corrects.
func (c *Client[S]) isReleaseMismatch(cmd *wire.Command, outcome *wire.Outcome) bool {
	if !outcome.IsReleaseMismatch() {
		return false
	}

	_, isOfAggregate := c.typ.CommandOf(cmd.Type)
	cannotPrepare := outcome.Code == wire.CodeNotPrepared && c.isOfOtherService()
	return isOfAggregate && !cannotPrepare
}

// complete applies the options to a command, sets its ID, and returns its encoded body. isClaimed is true if the ID
// comes from causation.Call.Claim.
func complete(
	ctx context.Context, cmd *wire.Command, body proto.Message, options []CommandOption,
) (data []byte, isClaimed bool, err error) {
	var id, key *string
	for _, option := range options {
		if option.apply != nil {
			option.apply(cmd)
		}
		if option.id != nil || option.key != nil {
			id, key = option.id, option.key
		}
	}

	if data, err = codec.MarshalKnown(body); err != nil {
		return nil, false, err
	}

	caused := causation.FromContext(ctx)
	switch given := cmp.Or(id, key); {
	case given != nil && *given == "":
		// With a derived ID, unrelated commands would count as repetitions. With a random one, no repetition would.
		err = fmt.Errorf("%w: the idempotency key is empty", event.ErrInvalid)
	case id != nil && caused != nil:
		err = errIDInSubscriber
	case id != nil:
		cmd.ID = *id
	case key != nil && caused != nil:
		cmd.ID = caused.KeyedID(cmd, *key)
	case key != nil:
		cmd.ID = wire.PermanentID("key", cmd.Address().String(), cmd.Type, *key)
	case caused != nil:
		isClaimed = true
		if cmd.ID, err = caused.Claim(cmd, data); err != nil {
			err = consumers.DeadLetter(err)
		}
	}

	return data, isClaimed, err
}

// newCommand returns a command with a random ID.
func (c *Client[S]) newCommand(ctx context.Context, stream event.StreamID, body proto.Message) wire.Command {
	cmd := wire.Command{
		ID:          transport.NewCommandID(),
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
