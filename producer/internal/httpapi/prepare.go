package httpapi

import (
	"context"
	"errors"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Preparer fills in the prepared fields of commands; *preparer.Preparer implements it.
type Preparer interface {
	// Prepare returns the body to publish, and sets command.Prepared. The error wraps event.ErrUnavailable, or it is an
	// *event.Rejection.
	Prepare(
		ctx context.Context,
		sender principal.Principal,
		command *wire.Command,
		body wire.Body,
	) (wire.Body, error)
}

// prepare fills in the prepared fields of a command. Its errors are problems.
func (h *Handler) prepare(ctx context.Context, sub *submission) error {
	if h.cfg.Preparer == nil {
		return nil
	}

	input := wire.Body{ContentType: sub.contentType, Data: sub.body}
	body, err := h.cfg.Preparer.Prepare(ctx, principal.FromContext(ctx), &sub.command, input)
	if sub.hasKey && sub.command.MarkRejected(err) { // Without a key, the command cannot be a retry.
		return nil
	}
	if err != nil {
		return preparationProblem(sub.command.ID, err)
	}

	sub.contentType = body.ContentType
	sub.body = body.Data
	return nil
}

// preparationProblem returns the problem for a command that could not be prepared.
func preparationProblem(commandID string, err error) error {
	rejection, ok := errors.AsType[*event.Rejection](err)
	if !ok {
		return commandProblem(commandID, err)
	}

	kind := api.CodeInvalid
	if rejection.Code == wire.CodeInternal {
		kind = api.CodeInternal
	}

	problem := api.NewProblem(kind, rejection.Message, rejection.Fields...)
	problem.Code = rejection.Code
	problem.CommandID = commandID
	return problem
}
