package producer

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Commands publishes commands and returns their outcomes. *Publisher implements it.
type Commands interface {
	// Partitions returns the number of partitions of an aggregate type, or 0 if it cannot be sent commands.
	Partitions(aggregate string) int32
	// Do publishes a command and waits for its outcome: see Publisher.Do.
	Do(ctx context.Context, c event.Command, aggregate, contentType string, body []byte) (event.Outcome, error)
	// Await also waits for what follows from the command: see Publisher.Await.
	Await(
		ctx context.Context,
		c event.Command,
		aggregate, contentType string,
		body []byte,
		u Until,
	) (first, last event.Outcome, err error)
}

// Client sends commands of one aggregate type, whose state is an S. It is safe for concurrent use and need not be
// closed.
//
//	tickets, err := producer.NewClient(publisher, ticket.Aggregate)
//	…
//	done, err := tickets.Do(ctx, "t-1", &ticketv1.Open{Subject: "The printer is on fire"})
type Client[S proto.Message] struct {
	publisher Commands
	typ       *aggregates.Type
}

// NewClient returns a client for an aggregate type, which, or whose boundary, must be among the publisher's Aggregates.
// Errors wrap event.ErrConfig.
func NewClient[S proto.Message](p Commands, a *decider.Aggregate[S]) (*Client[S], error) {
	typ, err := aggregates.TypeOf(a)
	if err != nil {
		return nil, event.OneCategory(err)
	}

	if p.Partitions(typ.Log()) == 0 {
		return nil, fmt.Errorf("%w: client of %s: %s is missing from the publisher's Aggregates",
			event.ErrConfig, typ.Plural, typ.Log())
	}

	return &Client[S]{publisher: p, typ: typ}, nil
}

// Result is the result of a command. Its State is decoded; that of the embedded Outcome is encoded.
type Result[S any] struct {
	event.Outcome
	// State is the aggregate's state after the command. If the command was rejected or had a conflict, it is the state
	// that caused that; if the stream does not exist, the decider's Initial. It is the zero value for other kinds of
	// outcomes, if the stream or the state cannot be read, if the sender may not read it, and if the state is too large
	// for the outcome (see event.Outcome.State).
	State S
}

// CommandOption modifies a command before it is published.
type CommandOption func(*event.Command)

// WithID sets the command's ID, which is the idempotency key. An accepted command that is repeated with the same ID
// within a day is not carried out again. Without WithID, each call of Do is a new command.
func WithID(id string) CommandOption { return func(c *event.Command) { c.ID = id } }

// IfVersion sets the version that the stream must have for the command to be decided; 0 means that it must not exist.
func IfVersion(v event.Version) CommandOption {
	return func(c *event.Command) { c.ExpectedVersion = &v }
}

// Do sends a command or a transaction, in the tenant of ctx if it has one (principal.Tenant), and waits for its outcome
// until ctx ends. If the command was not accepted, the error is an *event.Rejection. Its Code is one of the domain's,
// such as "ticket_not_open", or of the processor's, such as CodeVersionConflict, and the Result has the state that
// caused it. Other errors are those of Publisher.Do. After event.ErrOutcomeUnknown, retry with the same ID, which is in
// the Result.
func (c *Client[S]) Do(
	ctx context.Context,
	stream event.StreamID,
	body proto.Message,
	options ...CommandOption,
) (Result[S], error) {
	r, _, err := c.send(ctx, stream, body, nil, options)
	return r, err
}

// Await is Do, but goes on waiting until one of the given types of events, such as "loan.v1.Granted", has followed from
// the command, in whatever stream. It returns that event's outcome, too, whose state and events the client of its
// aggregate type decodes (State, Events). If a command that followed was refused, the outcome is that one, and the
// error its *event.Rejection. If ctx ends after the command was accepted, the error is event.ErrOutcomeUnknown: repeat
// the command with the same ID to wait on.
//
// A client of the App, or of a test, also finds what followed before a repeated command. With a Publisher of its own,
// the aggregate types of the events must be among its Aggregates, and a repeat only notices what follows later.
func (c *Client[S]) Await(
	ctx context.Context,
	stream event.StreamID,
	body proto.Message,
	events []string,
	options ...CommandOption,
) (Result[S], event.Outcome, error) {
	return c.send(ctx, stream, body, events, options)
}

// State returns the state in an outcome of this client's aggregate type, as in Result.
func (c *Client[S]) State(o event.Outcome) (s S, err error) {
	var state any
	switch {
	case o.Aggregate != c.typ.Name:
		return s, fmt.Errorf("%w: the outcome is of %s/%s, not of one of the %s",
			event.ErrInvalid, o.Aggregate, o.Stream, c.typ.Plural)
	case o.Kind != event.Accepted && o.Kind != event.Rejected && o.Kind != event.Conflict,
		o.Code == CodeStreamUndecodable:
	case o.Version == 0:
		state = c.typ.Initial()
	case o.State != nil:
		state, err = c.typ.Codec.DecodeState(o.State)
	}

	s, _ = state.(S)
	return s, event.OneCategory(err)
}

// States returns the states of this client's aggregate type among the other streams that a transaction has commanded,
// by their IDs. Those that the sender may not read, or that were too large for the outcome, are missing.
func (c *Client[S]) States(o event.Outcome) (map[event.StreamID]S, error) {
	states := map[event.StreamID]S{}
	for _, s := range o.Streams {
		if s.Aggregate == c.typ.Name && s.State != nil {
			state, err := c.typ.Codec.DecodeState(s.State)
			if err != nil {
				return nil, fmt.Errorf("state of %s/%s: %w", s.Aggregate, s.Stream, event.OneCategory(err))
			}

			states[s.Stream] = state.(S)
		}
	}

	return states, nil
}

// Events returns the bodies of the events in an outcome of Await that is of this client's aggregate type, without those
// of a transaction's other streams. It returns nil if the outcome has none: see event.Outcome.Bodies.
func (c *Client[S]) Events(o event.Outcome) (bodies []any, err error) {
	if o.Aggregate != c.typ.Name {
		return nil, fmt.Errorf("%w: the outcome is of %s/%s, not of one of the %s",
			event.ErrInvalid, o.Aggregate, o.Stream, c.typ.Plural)
	}

	for i := range o.Bodies {
		e := o.Envelope(i)
		if e.Address() != o.Address() {
			continue
		}

		body, err := c.typ.Codec.DecodeEvent(e)
		if err != nil {
			return nil, event.OneCategory(err)
		}

		bodies = append(bodies, body)
	}

	return bodies, nil
}

func (c *Client[S]) send(
	ctx context.Context,
	stream event.StreamID,
	body proto.Message,
	events []string,
	options []CommandOption,
) (r Result[S], last event.Outcome, err error) {
	typ := schemas.Name(body)
	doing := func(err error) error {
		return fmt.Errorf("%s of %s/%s: %w", typ, c.typ.Name, stream, event.OneCategory(err))
	}
	cmd := event.Command{
		ID:          NewCommandID(),
		Type:        typ,
		Boundary:    c.typ.Boundary,
		Aggregate:   c.typ.Name,
		Stream:      stream,
		ReturnState: true,
	}
	if !c.typ.Shared {
		cmd.Tenant = principal.Tenant(ctx)
	}

	for _, o := range options {
		o(&cmd)
	}

	r.Outcome = event.Outcome{
		Tenant:    cmd.Tenant,
		Boundary:  cmd.Boundary,
		Aggregate: c.typ.Name,
		Stream:    stream,
		CommandID: cmd.ID,
	}
	data, err := schemas.Marshal(body)
	if err != nil {
		return r, last, doing(err)
	}

	var o event.Outcome
	if events == nil {
		o, err = c.publisher.Do(ctx, cmd, c.typ.Name, schemas.ContentTypeProtobuf, data)
	} else {
		o, last, err = c.publisher.Await(ctx, cmd, c.typ.Name, schemas.ContentTypeProtobuf, data, Until{Events: events})
	}

	if o.Kind == 0 {
		return r, last, doing(err)
	}

	r.Outcome = o
	r.State, _ = c.State(o) // an error would make an accepted command look like a failed one
	switch {
	case o.Kind != event.Accepted:
		return r, last, doing(rejection(o))
	case err != nil:
		return r, last, doing(err)
	case events != nil && last.Kind != event.Accepted:
		return r, last, doing(fmt.Errorf("it was accepted, but not a command that followed: %w", rejection(last)))
	}

	return r, last, nil
}

func rejection(o event.Outcome) *event.Rejection {
	return &event.Rejection{Code: o.Code, Message: o.Explanation(), Fields: o.Fields}
}
