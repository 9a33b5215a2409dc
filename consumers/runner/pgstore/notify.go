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

// minNotifyBackoff and maxNotifyBackoff limit the pause after a failed announcement.
const (
	minNotifyBackoff = 100 * time.Millisecond
	maxNotifyBackoff = 5 * time.Second
)

// notifier announces the checkpoints of transactions that are not shared. It combines announcements and sends them on a
// separate connection. These transactions run in parallel, and with NOTIFY each commit would take a server-wide lock.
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
	disconnect := func() {
		if conn != nil {
			closeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			defer cancel()
			_ = conn.Close(closeCtx)
			conn = nil
		}
	}
	defer disconnect()

	notify := func() error {
		if conn == nil {
			opened, err := pgschema.Connect(ctx, n.cfg)
			if err != nil {
				return err
			}

			conn = opened
		}

		_, err := conn.Exec(ctx, "NOTIFY "+Channel)
		return err
	}

	pause := minNotifyInterval
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.wake:
		}

		err := notify()
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			if pause == minNotifyInterval {
				n.log.Warn("announcing checkpoints failed; readers poll for them meanwhile", "error", err)
			}

			disconnect()
			pause = min(max(2*pause, minNotifyBackoff), maxNotifyBackoff)
			n.signal()
		default:
			pause = minNotifyInterval
		}

		_ = backoff.Sleep(ctx, pause) // the loop ends with ctx
	}
}
