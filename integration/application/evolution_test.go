//go:build integration || full

package application_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	internalapp "github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/producer"
)

// timer is an aggregate with a deadline. PayOrder sets the field paidAt to the command's time, and ShipOrder, the
// command of the deadline, checks nothing.
var timer = decider.New[*orderv1.OrderState]("timer",
	decider.Handle(func(c decider.CommandInfo, _ *orderv1.OrderState, _ *orderv1.PayOrder) (decider.Events, error) {
		return decider.Events{timestamppb.New(c.Time)}, nil
	}),
	decider.Handle(func(decider.CommandInfo, *orderv1.OrderState, *orderv1.ShipOrder) (decider.Events, error) {
		return decider.Events{&orderv1.OrderShipped{}}, nil
	}),
	decider.Apply(func(s *orderv1.OrderState, due *timestamppb.Timestamp) { s.PaidAt = due }),
	decider.Apply(func(s *orderv1.OrderState, _ *orderv1.OrderShipped) { s.PaidAt = nil }),
)

// commandRole returns an App that only decides commands, on the embedded Kafka in the directory data.
func commandRole(t *testing.T, data string, part cqrsflow.Part) *cqrsflow.App {
	t.Helper()
	config := cqrsflow.Config{
		ProcessRoles: []string{"command"},
		Logger:       slog.New(slog.DiscardHandler),
		DataDir:      data,
		OpsAddr:      free,
		Partitions:   1,
	}
	app, err := cqrsflow.New(config, part, embedded.Config{Kafka: free}.Part())
	require.NoError(t, err)
	return app.Privileged()
}

func TestDeadlinesAndSchemasAreCheckedAgainstTheLog(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	data := t.TempDir()
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	app := commandRole(t, data, cqrsflow.Aggregate(timer, cqrsflow.List()))
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()

	timers, err := cqrsflow.Client(app, timer)
	require.NoError(t, err)
	moveTo := func(t *testing.T, year int) {
		due := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
		_, err := timers.Do(ctx, "t-1", &orderv1.PayOrder{}, producer.WithTime(due))
		require.NoError(t, err)
	}
	fire := func(t *testing.T, field string) wire.Outcome {
		command := wire.Command{Type: "order.v1.ShipOrder", Stream: "t-1", Deadline: field}
		outcome, err := internalapp.Of(app).Do(ctx, command, "timer", codec.ContentTypeJSON, []byte("{}"))
		require.NoError(t, err)
		return outcome
	}

	t.Run("a deadline that was moved is not due", func(t *testing.T) {
		moveTo(t, 2020)
		moveTo(t, 2199)
		require.Equal(t, wire.CodeNotDue, fire(t, "paidAt").Code)
	})
	t.Run("an unknown deadline is not due", func(t *testing.T) {
		moveTo(t, 2020)
		require.Equal(t, wire.CodeNotDue, fire(t, "renamed").Code)
	})
	t.Run("events that leave the deadline due are rejected", func(t *testing.T) {
		moveTo(t, 2020)
		command := wire.Command{Type: "order.v1.PayOrder", Stream: "t-1", Deadline: "paidAt"}
		for name, next := range map[string]time.Time{
			"unchanged": time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC),
			"earlier":   time.Date(2019, 1, 1, 0, 0, 0, 0, time.UTC),
			"now":       {},
		} {
			command.Time = next
			outcome, err := internalapp.Of(app).Do(ctx, command, "timer", codec.ContentTypeJSON, []byte("{}"))
			require.NoError(t, err)
			require.Equal(t, wire.CodeDeadlineUnchanged, outcome.Code, name)
		}
	})
	t.Run("a deadline that is due fires once", func(t *testing.T) {
		moveTo(t, 2020)
		require.Equal(t, event.Accepted, fire(t, "paidAt").Kind)
		require.Equal(t, wire.CodeNotDue, fire(t, "paidAt").Code)
	})

	stop()
	require.NoError(t, <-ended)

	t.Run("a renamed aggregate type does not start", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := commandRole(t, data, cqrsflow.Aggregate(order.Aggregate)).Run(ctx)
		require.ErrorIs(t, err, event.ErrConfig)
		require.ErrorContains(t, err, "the aggregate type timer has events")
	})
	t.Run("a changed view without a new version does not start", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		changed := timer.With(decider.View((*orderv1.OrderState).GetPaidAt))
		err := commandRole(t, data, cqrsflow.Aggregate(changed, cqrsflow.List())).Run(ctx)
		require.ErrorIs(t, err, event.ErrConfig)
		require.ErrorContains(t, err, "raise cqrsflow.ListVersion")
	})
}
