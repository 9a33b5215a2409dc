package postgres

import (
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Channel is the channel on which sinks announce that checkpoints have moved.
const Channel = "cqrsflow_checkpoints"

// minNotifyInterval is the minimum time between two announcements.
const minNotifyInterval = 10 * time.Millisecond

// closeTimeout limits the time for closing the notifier's connection.
const closeTimeout = time.Second

// minNotifyBackoff and maxNotifyBackoff limit the pause after a failed announcement.
const (
	minNotifyBackoff = 100 * time.Millisecond
	maxNotifyBackoff = 5 * time.Second
)

// notifier announces with NOTIFY that checkpoints have moved, so that waiting readers need not poll. It serves the
// transactions that are not shared (see shared.go). These transactions run in parallel, and must not send NOTIFY
// themselves, because each commit would then take a server-wide lock. The notifier combines their announcements, and
// sends them on a separate connection.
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

// run sends an announcement after each signal, until ctx ends. After a failure, it reconnects and tries again.
func (n *notifier) run(ctx context.Context) error {
	var conn *pgx.Conn
	disconnect := func() {
		if conn != nil {
			closeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
			defer cancel()
			_ = conn.Close(closeCtx)
			conn = nil
		}
	}
	defer disconnect()

	notify := func() error {
		if conn == nil {
			opened, err := pg.Connect(ctx, n.cfg)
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
			// Log only the first of several consecutive failures.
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
