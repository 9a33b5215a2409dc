package main

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/producer"
)

// additionalParts returns a reactor, a subscriber, a deadline, and two workers that have work in every minute.
func additionalParts() []cqrsflow.Part {
	refunds := reactor.Spec{Name: "refunds", BeginAt: consumers.Start, On: []reactor.Handler{reactor.On(refund)}}
	gifts := subscriber.Spec{Name: "gifts", BeginAt: consumers.Start, On: []subscriber.Handler{subscriber.On(gift)}}
	return []cqrsflow.Part{
		reactor.Part(refunds),
		subscriber.Part(gifts),
		cqrsflow.Aggregate(orders, cqrsflow.List("paid_at"), cqrsflow.Deadline("paid_at", &orderv1.ShipOrder{})),
		everyMinute("grants", grant),
		everyMinute("fees", chargeFees),
	}
}

// refund credits a withdrawal. The wallet accepts any number of credits, so a repeated reaction would be recorded.
func refund(e *event.Recorded, _ *schoolv1.CourseLeft) (event.StreamID, *schoolv1.ReceivePayment) {
	return e.Stream, &schoolv1.ReceivePayment{Amount: 7}
}

// gift opens the wallet of a new student.
func gift(ctx context.Context, e *event.Recorded, _ *schoolv1.StudentRegistered) error {
	wallets, err := cqrsflow.Client(cqrsflow.FromContext(ctx), school.Wallets)
	if err != nil {
		return err
	}

	_, err = wallets.Do(ctx, e.Stream, &schoolv1.OpenWallet{Balance: 500})
	return err
}

// orders are shipped by a deadline as soon as they are paid. The handlers have no rules, so a repeated command or
// deadline would be recorded.
var orders = decider.New[*orderv1.OrderState]("order",
	decider.Handle(func(c decider.CommandInfo, _ *orderv1.OrderState, _ *orderv1.PayOrder) (decider.Events, error) {
		return decider.Events{&orderv1.OrderPaid{PaidAt: timestamppb.New(c.RecordedTime)}}, nil
	}),
	decider.Handle(func(decider.CommandInfo, *orderv1.OrderState, *orderv1.ShipOrder) (decider.Events, error) {
		return decider.Events{&orderv1.OrderShipped{}}, nil
	}),
	decider.Apply(func(s *orderv1.OrderState, e *orderv1.OrderPaid) { s.PaidAt = e.PaidAt }),
	decider.Apply(func(s *orderv1.OrderState, _ *orderv1.OrderShipped) { s.PaidAt = nil }))

// everyMinute returns a worker that calls work for each minute, in every process. It begins in the past, because the
// process that it replaces may have been behind.
func everyMinute(name string, work func(context.Context, *cqrsflow.App, time.Time) error) cqrsflow.Part {
	return cqrsflow.Worker(name, func(ctx context.Context, app *cqrsflow.App) error {
		next := time.Now().Add(-5 * time.Minute).Truncate(time.Minute)
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return nil
			case now := <-ticker.C:
				// A minute that fails because of a fault is repeated at the next tick.
				for !next.After(now) && work(ctx, app, next) == nil {
					next = next.Add(time.Minute)
				}
			}
		}
	})
}

// chargeFees does the work of the school's own worker, which begins only after an hour.
func chargeFees(ctx context.Context, app *cqrsflow.App, at time.Time) error {
	return school.ChargeFees(ctx, app, at.UTC().Format("2006-01"))
}

// grant tops up the wallet s0 of each tenant. The ID of the payment contains the minute.
func grant(ctx context.Context, app *cqrsflow.App, at time.Time) error {
	wallets, err := cqrsflow.Client(app, school.Wallets)
	if err != nil {
		return err
	}

	tenants, err := cqrsflow.Read(app, school.Wallets).Tenants(ctx)
	if err != nil {
		return err
	}

	command := &schoolv1.TopUp{Payment: fmt.Sprint("grant-", at.Unix()/60), Amount: 1}
	key := producer.WithIdempotencyKey(command.Payment)
	for _, tenant := range tenants {
		if _, err := wallets.Do(principal.WithTenant(ctx, tenant), "s0", command, key); err != nil {
			return err
		}
	}

	return nil
}
