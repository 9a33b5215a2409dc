package jobqueue

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Queue is the table of jobs of one system. It is safe for concurrent use. Unless a method says otherwise, its errors
// wrap event.ErrUnavailable.
type Queue struct {
	db         pg.DB
	operations *operations.Log
	timeAt     func(time.Time) time.Time
	// skew is how far PostgreSQL's clock is ahead of this machine's.
	skew atomic.Int64

	// Close ends lifetime, and waits for the goroutines of the dispatchers.
	lifetime    context.Context
	cancel      context.CancelFunc
	dispatchers sync.WaitGroup
}

// New returns a Queue. timeAt converts a time of PostgreSQL's clock to the application's time, which tests can advance.
func New(db pg.DB, log *operations.Log, timeAt func(time.Time) time.Time) *Queue {
	q := &Queue{db: WithIndexScans(db), operations: log, timeAt: timeAt}
	q.lifetime, q.cancel = context.WithCancel(context.Background())
	return q
}

// WithIndexScans returns a database whose transactions suit the statements of this package. The table is usually empty,
// and then grows within seconds. A plan from the time when it was empty would scan it for each job.
func WithIndexScans(db pg.DB) pg.DB {
	db.Local += "; SET LOCAL enable_seqscan = off; SET LOCAL jit = off"
	return db
}

// Close cancels the calls that have outlasted a pause, and waits for all dispatchers.
func (q *Queue) Close() {
	q.cancel()
	q.dispatchers.Wait()
}

// Now returns the time for jobs. They outlive this process, so they follow PostgreSQL's clock. Otherwise, a machine
// whose clock is an hour ahead would postpone retries by an hour, or give up too early.
func (q *Queue) Now() time.Time { return q.timeAt(time.Now().Add(time.Duration(q.skew.Load()))) }

func (q *Queue) setClock(databaseTime time.Time) { q.skew.Store(int64(time.Until(databaseTime))) }

// Ledger returns the recorded operations, for deciding whether an input may be attempted.
func (q *Queue) Ledger(ctx context.Context) (*jobs.Ledger, error) {
	return q.operations.Ledger(ctx, operations.MaxStaleness)
}

// Send runs statements in one transaction. db should be a result of WithIndexScans.
func Send(ctx context.Context, db pg.DB, statements *pgx.Batch) error {
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error { return tx.SendBatch(ctx, statements).Close() })
}

// unavailable adds an operation to an error, which may be nil.
func unavailable(operation string, err error) error {
	if err == nil {
		return nil
	}

	return fmt.Errorf("%w: %s in PostgreSQL: %w", event.ErrUnavailable, operation, err)
}
