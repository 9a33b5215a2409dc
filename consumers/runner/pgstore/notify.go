package pgstore

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/internal/backoff"
	"github.com/cqrsflow/cqrsflow/internal/pgschema"
)

// Channel is the channel on which sinks announce that a projection's checkpoints have moved. The payload is the
// projection's name.
const Channel = "cqrsflow_checkpoints"

// quiet is the minimum time between two announcements.
const quiet = 10 * time.Millisecond

// notifier announces checkpoints. It combines announcements, and sends them on a separate connection, because a
// transaction with NOTIFY takes a server-wide lock when it commits. So NOTIFY must not be part of the batches'
// transactions.
type notifier struct {
	cfg  *pgxpool.Config
	log  *slog.Logger
	wake chan struct{}

	mu struct {
		sync.Mutex
		dirty []string
	}
}

func newNotifier(cfg *pgxpool.Config, log *slog.Logger) *notifier {
	return &notifier{cfg: cfg.Copy(), log: log, wake: make(chan struct{}, 1)}
}

// moved records that a checkpoint of the projection has been committed.
func (n *notifier) moved(projection string) {
	n.mu.Lock()
	if !slices.Contains(n.mu.dirty, projection) {
		n.mu.dirty = append(n.mu.dirty, projection)
	}
	n.mu.Unlock()
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

func (n *notifier) take() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	dirty := n.mu.dirty
	n.mu.dirty = nil
	return dirty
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
	pause := quiet
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.wake:
		}
		dirty := n.take()
		var err error
		if conn == nil {
			conn, err = pgschema.Connect(ctx, n.cfg)
		}
		if err == nil && len(dirty) > 0 {
			_, err = conn.Exec(ctx, `SELECT pg_notify($1, name) FROM unnest($2::text[]) AS name`, Channel, dirty)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			if pause == quiet {
				n.log.Warn("announcing checkpoints failed; readers poll for them meanwhile", "error", err)
			}
			hangUp()
			pause = min(max(2*pause, 100*time.Millisecond), 5*time.Second)
			for _, name := range dirty {
				n.moved(name)
			}
		default:
			pause = quiet
		}
		_ = backoff.Sleep(ctx, pause) // the loop ends with ctx
	}
}
