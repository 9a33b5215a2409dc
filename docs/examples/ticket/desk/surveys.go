package desk

import (
	"context"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"

	ticketv1 "example.com/shop/ticket/v1"
)

// Surveys is a subscriber that sends a survey when a ticket is closed.
var Surveys = subscriber.Spec{Name: "surveys", BeginAt: consumers.End, On: []subscriber.Handler{
	subscriber.On(func(ctx context.Context, e *event.Recorded, _ *ticketv1.Closed) error {
		key := e.IdempotencyKey()
		return Send(ctx, key, "How did we do with ticket "+string(e.Stream)+"?")
	}),
}}

// Send sends a mail. It may be called twice with the same ID.
var Send = func(ctx context.Context, id, text string) error {
	slog.InfoContext(ctx, text, "id", id)
	return nil
}
