package subscriber_test

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// A mail is sent for each shipped order. The function can be called twice for an event, so it passes on the event's
// idempotency key. subscriber.Part adds the subscriber to an application.
func ExampleOn() {
	send := func(_ context.Context, id, text string) error { fmt.Println(id, text); return nil }

	_ = subscriber.Spec{Name: "shipping_mails", BeginAt: consumers.End, On: []subscriber.Handler{
		subscriber.On(func(ctx context.Context, e *event.Recorded, _ *orderv1.OrderShipped) error {
			key := e.IdempotencyKey()
			return send(ctx, key, "Your order "+string(e.Stream)+" is on its way.")
		}),
	}}
}
