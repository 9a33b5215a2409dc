package pgstore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
)

const (
	// maxShared is the most events and outcomes of a batch in a shared transaction. A larger one is worth its own.
	maxShared = 100
	// gatherDelay is how long a batch with changes waits for those that other read models make from the same poll. One
	// that only moves checkpoints waits for patience, and so needs no transaction of its own as long as any read model
	// wants its events.
	gatherDelay         = 500 * time.Microsecond
	checkpointOnlyDelay = 10 * time.Millisecond
	// slowThreshold is how long a read model's statements may take before it has to leave. The server ends a statement
	// after statementTimeout, the client the whole transaction after sharedTimeout.
	slowThreshold    = 50 * time.Millisecond
	statementTimeout = "250ms"
	sharedTimeout    = 2 * time.Second
	// A read model that was slow or has failed stays out for barLeast, and twice as long each further time, up to
	// barMost.
	minExclusion, maxExclusion = time.Second, time.Minute
)

// groupCommit is a group commit: it stores the small batches of all read models of a process in one transaction, with
// one round trip. It is only a shortcut. If anything goes wrong, nothing is stored, and each batch is applied in its
// own transaction, where errors are handled.
//
// No code of a read model runs while others wait: it has queued its statements before.
type groupCommit struct {
	store *Store
	// turn is held by the caller that sends the next transaction, for all who wait.
	turn chan struct{}

	mu struct {
		sync.Mutex
		waiting []*share
	}
}

// share is what one sink contributes.
type share struct {
	sink    *Sink
	steps   []runner.Step
	changes []*pgx.QueuedQuery
	// result receives whether it was committed.
	result chan bool
}

// newShare returns the sink's share of the next transaction; nil if the steps need their own.
func (s *Sink) newShare(ctx context.Context, steps []runner.Step, all *runner.Batch) *share {
	size := len(all.Events) + len(all.Outcomes)
	special := func(st runner.Step) bool { return len(st.Batch.AddDeadLetters)+len(st.Batch.RemoveDeadLetters) > 0 }
	if size > maxShared || s.exclusion.isActive() || s.needsDurableCommit(steps) ||
		slices.ContainsFunc(steps, special) {
		return nil
	}

	out := &share{sink: s, steps: steps, result: make(chan bool, 1)}
	if size == 0 {
		return out
	}

	m, ok := s.model.(pgmodel.Queued)
	if !ok || s.store.pooled { // its statements would have to be prepared
		return nil
	}
	defer func() { _ = recover() }() // the result is then nil, and its own transaction reports the panic
	var q pgx.Batch
	if m.Queue(ctx, &q, all, pgmodel.Tables{DB: s.store.pool, Schema: s.schema}) != nil {
		return nil
	}

	for _, statement := range q.QueuedQueries {
		// A callback's error would come after the commit, and named arguments change the text that has to be prepared.
		if statement.Fn != nil || slices.ContainsFunc(statement.Arguments, func(a any) bool {
			_, ok := a.(pgx.QueryRewriter)
			return ok
		}) {
			return nil
		}

		// If two schemas had the same prepared statement, the server would plan it again whenever they take turns.
		statement.SQL = "/* " + s.schema + " */ " + statement.SQL
	}

	out.changes = q.QueuedQueries
	return out
}

// commit reports whether the share has been committed. If not, that may also be unknown. It takes no context, because
// others depend on the same transaction; sharedTimeout limits each.
func (g *groupCommit) commit(own *share) bool {
	g.mu.Lock()
	g.mu.waiting = append(g.mu.waiting, own)
	g.mu.Unlock()
	wait := gatherDelay
	if len(own.changes) == 0 {
		wait = checkpointOnlyDelay
	}

	select {
	case done := <-own.result:
		return done
	case <-time.After(wait):
	}

	select {
	case done := <-own.result:
		return done
	case g.turn <- struct{}{}:
	}
	defer func() { <-g.turn }()
	if len(own.result) == 0 {
		g.mu.Lock()
		all := g.mu.waiting
		g.mu.waiting = nil
		g.mu.Unlock()
		err := g.send(all)
		for _, s := range all {
			s.result <- err == nil
		}
	}

	return <-own.result
}

// send stores shares in one transaction. A batch without BEGIN is one: it ends with the protocol's Sync message.
func (g *groupCommit) send(all []*share) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), sharedTimeout)
	defer cancel()
	conn, err := g.store.pool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	defer func() {
		if v := recover(); v != nil { // an argument's own encoding has panicked, in the middle of the batch
			err = errors.Join(&panicError{v}, conn.Conn().Close(ctx))
		}
	}()
	// all processes lock rows in this order
	slices.SortFunc(all, func(a, b *share) int { return cmp.Compare(a.sink.schema, b.sink.schema) })
	var q pgx.Batch
	var senders []*Sink // of each statement
	from := func(s *Sink) {
		for len(senders) < q.Len() {
			senders = append(senders, s)
		}
	}
	q.Queue(setTransactionOptions+`, set_config('statement_timeout', '`+statementTimeout+`', true), pg_notify('`+
		Channel+`', '')`,
		g.store.synchronousCommit(false))
	from(nil)
	for _, s := range all {
		s.sink.queueAdvance(&q, s.steps)
		from(s.sink)
	}

	for _, s := range all {
		if len(s.changes) == 0 {
			continue
		}

		if err := prepareStatements(ctx, conn.Conn(), s); err != nil {
			s.sink.exclusion.extend()
			return err
		}

		var began time.Time
		q.Queue(setSearchPath+`, clock_timestamp()`, s.sink.schema).QueryRow(func(row pgx.Row) error {
			return row.Scan(nil, &began)
		})
		q.QueuedQueries = append(q.QueuedQueries, s.changes...)
		q.Queue(`SELECT clock_timestamp()`).QueryRow(func(row pgx.Row) error {
			var ended time.Time
			err := row.Scan(&ended)
			s.sink.exclusion.recordSpeed(ended.Sub(began) <= slowThreshold)
			return err
		})
		from(s.sink)
	}

	results := conn.SendBatch(ctx, &q)
	for i, statement := range q.QueuedQueries {
		if statement.Fn != nil {
			err = statement.Fn(results)
		} else {
			_, err = results.Exec()
		}

		if err != nil {
			if senders[i] != nil {
				senders[i].exclusion.extend()
			}

			break
		}
	}

	return errors.Join(err, results.Close())
}

// maxPrepared is how many statements of read models a connection keeps. Their number has no limit if a read model puts
// values into them.
const maxPrepared = 256

// prepareStatements prepares the statements that the connection does not know yet. pgx would do that before the search
// path is set.
func prepareStatements(ctx context.Context, conn *pgx.Conn, s *share) error {
	known, _ := conn.PgConn().CustomData()[Channel].(map[string]bool)
	if known == nil {
		known = map[string]bool{}
		conn.PgConn().CustomData()[Channel] = known
	}

	if !slices.ContainsFunc(s.changes, func(q *pgx.QueuedQuery) bool { return !known[q.SQL] }) {
		return nil
	}
	if len(known) > maxPrepared {
		return errors.Join(errors.New("too many prepared statements"), conn.Close(ctx))
	}

	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, setSearchPath+`, set_config('statement_timeout', '`+statementTimeout+`', true)`,
			s.sink.schema)
		for i := 0; err == nil && i < len(s.changes); i++ {
			sql := s.changes[i].SQL
			_, err = tx.Prepare(ctx, sql, sql)
			known[sql] = err == nil
		}

		return err
	})
}

// exclusion keeps a sink out of shared transactions for a while. It is safe for concurrent use.
type exclusion struct {
	mu    sync.Mutex
	until time.Time
	span  time.Duration
}

func (b *exclusion) isActive() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Now().Before(b.until)
}

// extend bars the sink, unless it is barred already.
func (b *exclusion) extend() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now := time.Now(); !now.Before(b.until) {
		b.span = min(max(2*b.span, minExclusion), maxExclusion)
		b.until = now.Add(b.span)
	}
}

// recordSpeed bars a sink that was slow, and forgives one that was quick.
func (b *exclusion) recordSpeed(quick bool) {
	if !quick {
		b.extend()
		return
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.span /= 2
}
