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
	// maxShared is the maximum number of events and outcomes of a batch in a shared transaction. A larger batch gets
	// a separate transaction.
	maxShared = 100
	// gatherDelay is how long a batch with changes waits for the batches that other read models create from the same
	// poll.
	gatherDelay = 500 * time.Microsecond
	// checkpointOnlyDelay is how long a batch waits that only moves checkpoints. The delay is longer, so that the batch
	// can join the transaction of any read model that wants its events.
	checkpointOnlyDelay = 10 * time.Millisecond
	// slowThreshold is how long a read model's statements may take before it is excluded from shared transactions.
	slowThreshold = 50 * time.Millisecond
	// The server ends a statement after statementTimeout. The client ends the whole transaction after sharedTimeout.
	statementTimeout = "250ms"
	sharedTimeout    = 2 * time.Second
	// A read model that was slow or has failed is excluded for minExclusion. The time doubles with each further
	// exclusion, up to maxExclusion.
	minExclusion = time.Second
	maxExclusion = time.Minute
)

// groupCommit stores the small batches of all read models of a process in one transaction, with one round trip. It is
// only an optimization. If anything fails, nothing is stored, and each batch is applied in a separate transaction,
// where errors are handled.
//
// No code of a read model runs while other read models wait, because each has queued its statements in advance.
type groupCommit struct {
	store *Store
	// turn is held by the caller that sends the next transaction, on behalf of all waiting callers.
	turn chan struct{}

	mu struct {
		sync.Mutex
		waiting []*share
	}
}

// share is one sink's part of a shared transaction.
type share struct {
	sink    *Sink
	steps   []runner.Step
	changes []*pgx.QueuedQuery
	// result receives whether the share was committed.
	result chan bool
}

// newShare returns the sink's share of the next transaction, or nil if the steps need a separate transaction.
func (s *Sink) newShare(ctx context.Context, steps []runner.Step, all *runner.Batch) *share {
	size := len(all.Events) + len(all.Outcomes)
	changesDeadLetters := func(st runner.Step) bool {
		return len(st.Batch.AddDeadLetters)+len(st.Batch.RemoveDeadLetters) > 0
	}
	if size > maxShared || s.exclusion.isActive() || s.needsDurableCommit(steps) ||
		slices.ContainsFunc(steps, changesDeadLetters) {
		return nil
	}

	out := &share{sink: s, steps: steps, result: make(chan bool, 1)}
	if size == 0 {
		return out
	}

	m, ok := s.model.(pgmodel.Queued)
	if !ok || s.store.pooled { // sharing needs prepared statements, which a pooler does not keep
		return nil
	}
	defer func() { _ = recover() }() // the result is then nil, and the separate transaction reports the panic
	var q pgx.Batch
	if m.Queue(ctx, &q, all, pgmodel.Tables{DB: s.store.pool, Schema: s.schema}) != nil {
		return nil
	}

	for _, statement := range q.QueuedQueries {
		// A callback's error would come after the commit, and named arguments change the text that has to be prepared.
		if statement.Fn != nil || slices.ContainsFunc(statement.Arguments, isQueryRewriter) {
			return nil
		}

		// If two schemas had the same prepared statement, the server would plan it again whenever they take turns.
		statement.SQL = "/* " + s.schema + " */ " + statement.SQL
	}

	out.changes = q.QueuedQueries
	return out
}

func isQueryRewriter(argument any) bool {
	_, ok := argument.(pgx.QueryRewriter)
	return ok
}

// commit adds a share to the next transaction, and reports whether it was committed. false may also mean that the
// result is unknown. commit takes no context, because other callers depend on the same transaction. sharedTimeout
// limits each transaction.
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

	// The previous holder of the turn may have sent this share already.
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

// send stores shares in one transaction. A pgx.Batch without BEGIN is an implicit transaction, which ends with the
// protocol's Sync message.
func (g *groupCommit) send(all []*share) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), sharedTimeout)
	defer cancel()
	conn, err := g.store.pool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	defer func() {
		if v := recover(); v != nil { // the custom encoding of an argument has panicked, in the middle of the batch
			err = errors.Join(&panicError{v}, conn.Conn().Close(ctx))
		}
	}()

	// All processes lock rows in this order, which prevents deadlocks.
	slices.SortFunc(all, func(a, b *share) int { return cmp.Compare(a.sink.schema, b.sink.schema) })
	var q pgx.Batch
	var senders []*Sink // the sink of each queued statement
	recordSender := func(s *Sink) {
		for len(senders) < q.Len() {
			senders = append(senders, s)
		}
	}
	const setup = setTransactionOptions + `, set_config('statement_timeout', '` + statementTimeout + `', true)` +
		`, pg_notify('` + Channel + `', '')`
	const durable = false
	q.Queue(setup, g.store.synchronousCommit(durable))
	recordSender(nil)
	for _, s := range all {
		s.sink.queueAdvance(&q, s.steps)
		recordSender(s.sink)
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
		recordSender(s.sink)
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

// maxPrepared is how many statements of read models a connection keeps. Without a limit, their number would grow
// forever if a read model puts values into the SQL text.
const maxPrepared = 256

// prepareStatements prepares the statements that the connection has not prepared yet. pgx would do that before the
// search path is set.
func prepareStatements(ctx context.Context, conn *pgx.Conn, s *share) error {
	prepared, _ := conn.PgConn().CustomData()[Channel].(map[string]bool)
	if prepared == nil {
		prepared = map[string]bool{}
		conn.PgConn().CustomData()[Channel] = prepared
	}

	if !slices.ContainsFunc(s.changes, func(q *pgx.QueuedQuery) bool { return !prepared[q.SQL] }) {
		return nil
	}
	if len(prepared) > maxPrepared {
		return errors.Join(errors.New("too many prepared statements"), conn.Close(ctx))
	}

	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		const setup = setSearchPath + `, set_config('statement_timeout', '` + statementTimeout + `', true)`
		if _, err := tx.Exec(ctx, setup, s.sink.schema); err != nil {
			return err
		}

		for _, change := range s.changes {
			_, err := tx.Prepare(ctx, change.SQL, change.SQL)
			prepared[change.SQL] = err == nil
			if err != nil {
				return err
			}
		}

		return nil
	})
}

// exclusion keeps a sink out of shared transactions for a while. It is safe for concurrent use.
type exclusion struct {
	mu    sync.Mutex
	until time.Time
	span  time.Duration
}

func (e *exclusion) isActive() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return time.Now().Before(e.until)
}

// extend excludes the sink for twice as long as last time, unless it is already excluded.
func (e *exclusion) extend() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if now := time.Now(); !now.Before(e.until) {
		e.span = min(max(2*e.span, minExclusion), maxExclusion)
		e.until = now.Add(e.span)
	}
}

// recordSpeed excludes a sink that was slow. For a sink that was quick, it halves the length of the next exclusion.
func (e *exclusion) recordSpeed(quick bool) {
	if !quick {
		e.extend()
		return
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	e.span /= 2
}
