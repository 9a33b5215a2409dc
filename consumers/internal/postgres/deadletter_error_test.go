package postgres_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// rejectingModel dead-letters the events whose notes are "reject".
type rejectingModel struct{ readmodel.ReadModel }

func (m rejectingModel) Apply(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
	for _, e := range b.Events {
		if e.Body.(*orderv1.OrderPlaced).GetNotes() == "reject" {
			return consumers.DeadLetter(errors.New("unsupported notes"))
		}
	}

	return m.ReadModel.Apply(ctx, tx, b)
}

func TestCustomProjectionDeadLettersAnEvent(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order")
	placeOrders(t, log, 10, 5, "reject")
	b := newBacklog(t, false)
	b.model = rejectingModel{b.model}

	b.run(t, log)
	poll.Until(t, "two events are dead-lettered with their reason, and the others are applied", func() bool {
		letters := count(t, b.store, `SELECT count(*) FROM cqrsflow_meta.dead_letters WHERE reason = 'unsupported notes'`)
		return letters == 2 && b.rows(t) == 8
	})
}
