package main

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
)

const refundsPerCall = 100

// orders have their status as a text, which a Note sets. They have no rule against repetitions, so a refund that is
// carried out twice appends two events. Anonymized stands for the cancellation of a concert.
var orders = decider.New[*hotelv1.Commented]("order",
	decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Commented, cmd *hotelv1.Note) (decider.Events, error) {
		if cmd.Text == "rejected" { // The refusal is an event, so that the subscriber can go on.
			return decider.Events{&hotelv1.Commented{Text: "disputed"}}, nil
		}

		return decider.Events{&hotelv1.Commented{Text: cmd.Text}}, nil
	}),
	decider.Handle(func(decider.CommandInfo, *hotelv1.Commented, *hotelv1.Anonymize) (decider.Events, error) {
		return decider.Events{&hotelv1.Anonymized{}}, nil
	}),
	decider.Apply(func(s, e *hotelv1.Commented) { s.Text = e.Text }),
	decider.Apply(func(*hotelv1.Commented, *hotelv1.Anonymized) {}))

// refundParts returns a separate application, in which one event refunds all paid orders.
func refundParts() []cqrsflow.Part {
	return []cqrsflow.Part{
		cqrsflow.Aggregate(orders, cqrsflow.List("text")),
		personaldata.Part(), elasticsearch.Part(), // the test has settings for these parts
		subscriber.Part(subscriber.Spec{
			Name: "refunds", BeginAt: consumers.Start, RetryFor: time.Hour,
			On: []subscriber.Handler{subscriber.On(refundSome)},
		}),
	}
}

func refundSome(ctx context.Context, e *event.Recorded, _ *hotelv1.Anonymized) error {
	reader := cqrsflow.Read(cqrsflow.FromContext(ctx), orders)
	var paid []event.StreamID
	for row, err := range reader.List(ctx, query.Equal("text", "paid"), query.Sort("id"), query.After(e.Position())) {
		if err != nil {
			return err
		}

		paid = append(paid, row.ID)
		if len(paid) == refundsPerCall {
			break
		}
	}

	var calls errgroup.Group
	for _, order := range paid {
		calls.Go(func() error { return refund(ctx, order) })
	}

	if err := calls.Wait(); err != nil || len(paid) < refundsPerCall {
		return err
	}

	return consumers.Continue
}

func refund(ctx context.Context, order event.StreamID) error {
	client, err := cqrsflow.Client(cqrsflow.FromContext(ctx), orders)
	if err != nil {
		return err
	}

	status, err := ask("refunds", string(order))
	if err != nil {
		return err
	}

	_, err = client.Do(ctx, order, &hotelv1.Note{Text: status}, producer.WithIdempotencyKey("refund"))
	return err
}
