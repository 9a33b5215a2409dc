package app

import (
	"context"
	"errors"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app/preparer"
	"github.com/cqrsflow/cqrsflow/internal/publish"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/signature"
	"github.com/cqrsflow/cqrsflow/internal/wire/transport"
)

// Signing prepares commands (see cqrsflow.Prepare), signs them as one principal, and publishes them. The underlying
// publisher, which the API also uses, neither prepares nor signs.
//
// A command that is rejected while it is prepared is not published. It gets an outcome of the kind event.Invalid,
// which is not in the log.
type Signing struct {
	publisher *publish.Publisher
	preparer  *preparer.Preparer
	// signer is nil if the process has no keys.
	signer *signature.Signer
	sender principal.Principal
}

// As returns a publisher that signs commands as the named service.
func (p *Process) As(service string) Signing {
	return p.asPrincipal(principal.Principal{Kind: principal.Service, ID: service})
}

// Sender is like As for code that can run in any role. It starts the publisher if no role has started it.
func (p *Process) Sender(ctx context.Context, service string) (Signing, error) {
	if preparer.IsRunning(ctx) {
		return Signing{}, errSendWhilePreparing
	}

	if err := p.startPublisher(ctx); err != nil {
		return Signing{}, err
	}

	return p.As(service), nil
}

// asPrincipal returns a publisher that signs commands as any principal, which may be anonymous.
func (p *Process) asPrincipal(sender principal.Principal) Signing {
	signer := p.signer("")
	if signer != nil {
		signer.As = sender
	}

	return Signing{publisher: p.publisher, preparer: p.preparer, signer: signer, sender: sender}
}

// Publish is like publish.Publisher.Publish. If the command is rejected while it is prepared, the error is an
// *event.Rejection.
func (s Signing) Publish(
	ctx context.Context,
	command wire.Command,
	aggregate, contentType string,
	body []byte,
) (transport.Receipt, error) {
	signed, err := s.prepareAndSign(ctx, &command, aggregate, contentType, body)
	if err == nil {
		return s.publisher.Publish(ctx, command, aggregate, signed.ContentType, signed.Data)
	}

	receipt := transport.Receipt{CommandID: command.ID}
	outcome, err := unpublishedOutcome(&command, err)
	if err != nil {
		return receipt, err
	}

	return receipt, &event.Rejection{Code: outcome.Code, Message: outcome.Explanation(), Fields: outcome.Fields}
}

// Enqueue is like publish.Publisher.Enqueue. It returns after the command has been prepared.
func (s Signing) Enqueue(
	ctx context.Context,
	command wire.Command,
	aggregate, contentType string,
	body []byte,
	done func(wire.Outcome, error),
) error {
	signed, err := s.prepareAndSign(ctx, &command, aggregate, contentType, body)
	if err == nil {
		return s.publisher.Enqueue(ctx, command, aggregate, signed.ContentType, signed.Data, done)
	}

	outcome, err := unpublishedOutcome(&command, err)
	if err != nil {
		return err
	}

	go done(outcome, nil) // callers expect done on another goroutine
	return nil
}

// Do is like publish.Publisher.Do.
func (s Signing) Do(
	ctx context.Context,
	command wire.Command,
	aggregate, contentType string,
	body []byte,
) (wire.Outcome, error) {
	signed, err := s.prepareAndSign(ctx, &command, aggregate, contentType, body)
	if err != nil {
		return unpublishedOutcome(&command, err)
	}

	return s.publisher.Do(ctx, command, aggregate, signed.ContentType, signed.Data)
}

// Await is like publish.Publisher.Await.
func (s Signing) Await(
	ctx context.Context,
	command wire.Command,
	aggregate, contentType string,
	body []byte,
	until transport.Until,
) (first, last wire.Outcome, err error) {
	signed, err := s.prepareAndSign(ctx, &command, aggregate, contentType, body)
	if err != nil {
		first, err = unpublishedOutcome(&command, err)
		return first, last, err
	}

	return s.publisher.Await(ctx, command, aggregate, signed.ContentType, signed.Data, until)
}

// prepareAndSign completes a command, and returns the body that its signature covers. The signature also covers the
// command ID, so prepareAndSign generates an ID if there is none.
func (s Signing) prepareAndSign(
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
	if err != nil {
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
