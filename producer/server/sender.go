package server

import (
	"context"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/httpapi"
)

// Senders creates the Sender for each principal.
type Senders struct {
	Publisher PublisherFunc
	// Preparer runs the functions of cqrsflow.Prepare.
	Preparer httpapi.Preparer
	// Signer returns the signer for a principal, or nil if the process has no keys.
	Signer func(principal.Principal) *signature.Signer
}

// For returns a Sender that signs commands as a principal, which may be anonymous.
func (s Senders) For(sender principal.Principal) Sender {
	return Sender{publisher: s.Publisher, preparer: s.Preparer, signer: s.Signer(sender), sender: sender}
}

// ForService returns a Sender that signs commands as the named service.
func (s Senders) ForService(name string) Sender {
	return s.For(principal.Principal{Kind: principal.Service, ID: name})
}

// Sender prepares commands (see cqrsflow.Prepare), signs them as one principal, and publishes them.
//
// If the function that prepares a command fails, the command is not published. It gets an outcome of the kind
// event.Invalid, which is not in the log.
type Sender struct {
	publisher PublisherFunc
	preparer  httpapi.Preparer
	// signer is nil if the process has no keys.
	signer *signature.Signer
	sender principal.Principal
}

// Signs reports whether the commands get a signature, which needs keys.
func (s Sender) Signs() bool { return s.signer != nil }

// CheckBacklog is like Publisher.CheckBacklog, for a sender who waits until the deadline of ctx.
func (s Sender) CheckBacklog(ctx context.Context, command *wire.Command) error {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		return nil
	}

	publisher, err := s.publisher(ctx)
	if err != nil {
		return err
	}

	return publisher.CheckBacklog(command, time.Until(deadline))
}

// rejectionWait limits the wait of Publish, whose callers expect none.
const rejectionWait = 10 * time.Second

// Publish is like Publisher.Publish. If the command is rejected while it is prepared, Publish waits for the outcome,
// and returns the *event.Rejection unless the command repeats an accepted one.
func (s Sender) Publish(
	ctx context.Context,
	command wire.Command,
	aggregate, contentType string,
	body []byte,
) (transport.Receipt, error) {
	publisher, err := s.publisher(ctx)
	if err != nil {
		return transport.Receipt{}, err
	}

	signed, err := s.prepareAndSign(ctx, &command, aggregate, contentType, body)
	var outcome wire.Outcome
	switch {
	case err != nil:
		outcome, err = unpublishedOutcome(&command, err)
	case command.Rejection != nil:
		waitCtx, cancel := context.WithTimeout(ctx, rejectionWait)
		defer cancel()
		outcome, err = publisher.Do(waitCtx, command, aggregate, signed.ContentType, signed.Data)
	default:
		return publisher.Publish(ctx, command, aggregate, signed.ContentType, signed.Data)
	}

	receipt := transport.Receipt{CommandID: command.ID, Partition: outcome.Partition, Offset: outcome.CommandOffset}
	if err != nil || outcome.Kind == event.Accepted {
		return receipt, err
	}
	if outcome.IsReleaseMismatch() {
		return receipt, outcome.MismatchError()
	}

	return receipt, outcome.Err()
}

// Enqueue is like Publisher.Enqueue. It returns after the command has been prepared.
func (s Sender) Enqueue(
	ctx context.Context,
	command wire.Command,
	aggregate, contentType string,
	body []byte,
	done func(wire.Outcome, error),
) error {
	publisher, err := s.publisher(ctx)
	if err != nil {
		return err
	}

	signed, err := s.prepareAndSign(ctx, &command, aggregate, contentType, body)
	if err == nil {
		return publisher.Enqueue(ctx, command, aggregate, signed.ContentType, signed.Data, done)
	}

	outcome, err := unpublishedOutcome(&command, err)
	if err != nil {
		return err
	}

	go done(outcome, nil) // callers expect done on another goroutine
	return nil
}

// Do is like Publisher.Do.
func (s Sender) Do(
	ctx context.Context,
	command wire.Command,
	aggregate, contentType string,
	body []byte,
) (wire.Outcome, error) {
	publisher, err := s.publisher(ctx)
	if err != nil {
		return wire.Outcome{}, err
	}

	signed, err := s.prepareAndSign(ctx, &command, aggregate, contentType, body)
	if err != nil {
		return unpublishedOutcome(&command, err)
	}

	return publisher.Do(ctx, command, aggregate, signed.ContentType, signed.Data)
}

// Await is like Publisher.Await.
func (s Sender) Await(
	ctx context.Context,
	command wire.Command,
	aggregate, contentType string,
	body []byte,
	until transport.Until,
) (first, last wire.Outcome, err error) {
	publisher, err := s.publisher(ctx)
	if err != nil {
		return first, last, err
	}

	signed, err := s.prepareAndSign(ctx, &command, aggregate, contentType, body)
	if err != nil {
		first, err = unpublishedOutcome(&command, err)
		return first, last, err
	}

	return publisher.Await(ctx, command, aggregate, signed.ContentType, signed.Data, until)
}

// prepareAndSign completes a command, and returns the body that its signature covers. The signature also covers the
// command ID, so prepareAndSign generates an ID if there is none.
func (s Sender) prepareAndSign(
	ctx context.Context,
	command *wire.Command,
	aggregate, contentType string,
	data []byte,
) (wire.Body, error) {
	command.Aggregate = aggregate
	if command.ID == "" {
		command.ID = transport.NewCommandID()
	}

	body, err := s.preparer.Prepare(ctx, s.sender, command, wire.Body{ContentType: contentType, Data: data})
	if err != nil && !command.MarkRejected(err) {
		return body, err
	}

	if s.sender.Kind == principal.Anonymous && command.Prepared == "" { // there is nothing to prove
		return body, nil
	}

	return body, s.signer.Sign(command, body.ContentType, body.Data)
}

// unpublishedOutcome converts a rejection to an outcome, so that senders can treat it like the processor's rejections.
// It returns any other error unchanged.
func unpublishedOutcome(command *wire.Command, err error) (wire.Outcome, error) {
	rejection, ok := errors.AsType[*event.Rejection](err)
	if !ok {
		return wire.Outcome{}, err
	}

	return wire.Outcome{
		Tenant:    command.Tenant,
		Boundary:  command.Boundary,
		Aggregate: command.Aggregate,
		Stream:    command.Stream,
		CommandID: command.ID,
		Command:   command.Type,
		Kind:      event.Invalid, // unlike event.Rejected, this kind implies no version and no state
		Code:      rejection.Code,
		Message:   rejection.Message,
		Fields:    rejection.Fields,
	}, nil
}
