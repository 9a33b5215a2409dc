package readstore_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestGuard(t *testing.T) {
	t.Parallel()
	url := pgtest.OwnServer(t)
	s := enginetest.NewAt(t, url)
	pool := s.Pool()
	written := []event.Position{s.Command("order", "o1", place("c1", "1.00"), day(0)).Position}
	unreachable := pg.Database{URL: "postgres://localhost:1/none"}

	// start returns a Waiter that has seen the write, and that does not read the checkpoints again by itself.
	start := func(t *testing.T, direct pg.Database) *readstore.Waiter {
		w := waiter(t, readstore.WaiterConfig{Pool: pool, Direct: direct, Recheck: time.Hour, IdleRecheck: time.Hour})
		if direct.URL != unreachable.URL {
			poll.Until(t, "the waiter listens", w.IsListening)
		}

		_, err := w.Wait(within(t, soon), ordersModel, written)
		require.NoError(t, err)
		require.NoError(t, w.Guard()(t.Context()))
		return w
	}

	t.Run("direct connections need no statement", func(t *testing.T) {
		w := start(t, pg.Database{})

		// The pool may still be opening connections, each of which needs one more statement.
		poll.Until(t, "a confirmation succeeds although its context has ended", func() bool {
			require.NoError(t, w.Guard()(t.Context()))
			return w.Guard()(within(t, 0)) == nil
		})
	})

	t.Run("a new connection reaches another server", func(t *testing.T) {
		confirm := start(t, pg.Database{}).Guard()

		// This looks like a failover in which the former primary has not closed the LISTEN connection.
		pool.Reset()
		s.Exec(`SELECT pg_stat_reset_shared('bgwriter')`)

		assert.ErrorIs(t, confirm(t.Context()), event.ErrUnavailable)
	})

	t.Run("a pooler keeps its connections and changes the server", func(t *testing.T) {
		confirm := start(t, pg.Database{URL: url}).Guard()

		s.Exec(`SELECT pg_stat_reset_shared('bgwriter')`)

		assert.ErrorIs(t, confirm(t.Context()), event.ErrUnavailable)
	})

	t.Run("a crash loses the write", func(t *testing.T) {
		w := start(t, unreachable) // so that no LISTEN connection reports the crash
		confirm := w.Guard()

		// Whether a crash loses the last commits depends on timing, so the test moves the checkpoint back itself.
		s.Exec(`CHECKPOINT`)
		pgtest.Crash(t, url)
		pool.Reset()
		s.Exec(`UPDATE cqrsflow_meta.checkpoints SET command_offset = -1`)

		require.ErrorIs(t, confirm(t.Context()), event.ErrUnavailable)
		poll.Until(t, "the repeated query waits for the write", func() bool {
			_, err := w.Wait(within(t, 100*time.Millisecond), ordersModel, written)
			require.Error(t, err)
			return errors.Is(err, readoptions.ErrBehind)
		})
		assert.NoError(t, w.Guard()(t.Context()), "later queries succeed")
	})
}
