package pgstore

import (
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// Channel is the channel on which sinks announce that checkpoints have moved.
const Channel = "cqrsflow_checkpoints"

// minNotifyInterval is the minimum time between two announcements.
const minNotifyInterval = 10 * time.Millisecond

// notifier announces the checkpoints of transactions that are not shared. It combines announcements, and sends them on
// a separate connection, because a transaction with NOTIFY takes a server-wide lock when it commits, and these run in
// parallel.
type notifier struct {
	cfg  *pgxpool.Config
	log  *slog.Logger
	wake chan struct{}
}

func newNotifier(cfg *pgxpool.Config, log *slog.Logger) *notifier {
	return &notifier{cfg: cfg.Copy(), log: log, wake: make(chan struct{}, 1)}
}

// signal records that a checkpoint has been committed.
func (n *notifier) signal() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

func (n *notifier) run(ctx context.Context) error {
	var conn *pgx.Conn
	hangUp := func() {
		if conn != nil {
			bye, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			defer cancel()
			_ = conn.Close(bye)
			conn = nil
		}
	}
	defer hangUp()
	pause := minNotifyInterval
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.wake:
		}

		var err error
		if conn == nil {
			conn, err = pgschema.Connect(ctx, n.cfg)
		}
		if err == nil {
			_, err = conn.Exec(ctx, "NOTIFY "+Channel)
		}

		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			if pause == minNotifyInterval {
				n.log.Warn("announcing checkpoints failed; readers poll for them meanwhile", "error", err)
			}

			hangUp()
			pause = min(max(2*pause, 100*time.Millisecond), 5*time.Second)
			n.signal()
		default:
			pause = minNotifyInterval
		}

		_ = backoff.Sleep(ctx, pause) // the loop ends with ctx
	}
}
