package postgres

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

const (
	// maxShared is the maximum number of events and outcomes that a batch may contain to take part in a shared
	// transaction. A larger batch gets a separate transaction.
	maxShared = 100
	// gatherDelay is how long a batch that changes rows waits for the batches of other read models. All read models
	// receive the same events at about the same time.
	gatherDelay = 500 * time.Microsecond
	// checkpointOnlyDelay replaces gatherDelay for a batch that only moves checkpoints. It is longer, so that the batch
	// can join the transaction of a read model that does store rows for these events.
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
	// turn is a lock that can be used in a select statement. Its holder sends the next transaction, on behalf of all
	// waiting callers.
	turn chan struct{}

	mu struct {
		sync.Mutex
		// waiting contains the shares for the next transaction.
		waiting []*share
	}
}

// share is one sink's part of a shared transaction.
type share struct {
	sink  *Sink
	steps []runner.Step
	// changes are the read model's statements. There are none if the steps only move checkpoints.
	changes []*pgx.QueuedQuery
	// result receives whether the share was committed.
	result chan bool
}

// newShare returns the sink's share of the next transaction, or nil if the steps need a separate transaction. merged is
// the result of runner.Merge for the steps.
func (s *Sink) newShare(ctx context.Context, steps []runner.Step, merged *readmodel.Batch) *share {
	size := len(merged.Events) + len(merged.Outcomes)
	changesDeadLetters := func(step runner.Step) bool {
		return len(step.Batch.AddDeadLetters)+len(step.Batch.RemoveDeadLetters) > 0
	}
	needsSeparateTransaction := size > maxShared ||
		s.exclusion.isActive() ||
		s.needsDurableCommit(steps) ||
		slices.ContainsFunc(steps, changesDeadLetters)
	if needsSeparateTransaction {
		return nil
	}

	own := &share{sink: s, steps: steps, result: make(chan bool, 1)}
	if size == 0 {
		return own
	}

	queued, ok := s.model.(readmodel.Queued)
	if !ok || s.store.pooled { // sharing needs prepared statements, which a pooler does not keep
		return nil
	}

	var statements pgx.Batch
	current := readmodel.Tables{DB: s.store.pool, Schema: s.schema}
	if usercode.Catch(func() error { return queued.Queue(ctx, &statements, merged, current) }) != nil {
		return nil // the separate transaction reports the error
	}

	for _, statement := range statements.QueuedQueries {
		// Two kinds of statements cannot be shared. A callback could return an error only after the commit. Named
		// arguments change the SQL text, so the text cannot be prepared in advance.
		if statement.Fn != nil || slices.ContainsFunc(statement.Arguments, isQueryRewriter) {
			return nil
		}

		// Make the text unique for each schema. Otherwise, two schemas could use the same prepared statement, and the
		// server would plan it again whenever the search path changes.
		statement.SQL = "/* " + s.schema + " */ " + statement.SQL
	}

	own.changes = statements.QueuedQueries
	return own
}

// isQueryRewriter reports whether an argument, such as pgx.NamedArgs, makes pgx change the text of its statement.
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
	case committed := <-own.result:
		return committed
	case <-time.After(wait):
	}

	select {
	case committed := <-own.result:
		return committed
	case g.turn <- struct{}{}:
	}
	defer func() { <-g.turn }()

	// The previous holder of the turn may have sent this share already.
	if len(own.result) == 0 {
		g.mu.Lock()
		shares := g.mu.waiting
		g.mu.waiting = nil
		g.mu.Unlock()
		err := g.send(shares)
		for _, s := range shares {
			s.result <- err == nil
		}
	}

	return <-own.result
}

// send stores shares in one transaction. A pgx.Batch without BEGIN is an implicit transaction, which ends with the
// protocol's Sync message.
func (g *groupCommit) send(shares []*share) error {
	ctx, cancel := context.WithTimeout(context.Background(), sharedTimeout)
	defer cancel()
	conn, err := g.store.pool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()

	err = usercode.Catch(func() error { return g.sendOn(ctx, conn, shares) })
	if usercode.IsPanic(err) { // the custom encoding of an argument has panicked, in the middle of the batch
		return errors.Join(err, conn.Conn().Close(ctx))
	}

	return err
}

// sendOn sends the statements of the shares on a connection.
func (g *groupCommit) sendOn(ctx context.Context, conn *pgxpool.Conn, shares []*share) (err error) {
	// All processes lock rows in this order, which prevents deadlocks.
	slices.SortFunc(shares, func(a, b *share) int { return cmp.Compare(a.sink.schema, b.sink.schema) })
	var statements pgx.Batch

	// senders contains the sink of each queued statement, so that a sink whose statement fails can be excluded.
	var senders []*Sink
	recordSender := func(member *Sink) {
		for len(senders) < statements.Len() {
			senders = append(senders, member)
		}
	}
	const setup = setTransactionOptions + `, set_config('statement_timeout', '` + statementTimeout + `', true)` +
		`, pg_notify('` + Channel + `', '')`
	const durable = false
	statements.Queue(setup, g.store.synchronousCommit(durable))
	recordSender(nil) // the setup belongs to no sink
	for _, member := range shares {
		member.sink.queueAdvance(&statements, member.steps)
		recordSender(member.sink)
	}

	for _, member := range shares {
		if len(member.changes) == 0 {
			continue
		}

		if err := prepareStatements(ctx, conn.Conn(), member); err != nil {
			member.sink.exclusion.extend()
			return err
		}

		// The server's clock measures how long the read model's statements take.
		var began time.Time
		statements.Queue(setSearchPath+`, clock_timestamp()`, member.sink.schema).QueryRow(func(row pgx.Row) error {
			return row.Scan(nil, &began)
		})
		statements.QueuedQueries = append(statements.QueuedQueries, member.changes...)
		statements.Queue(`SELECT clock_timestamp()`).QueryRow(func(row pgx.Row) error {
			var ended time.Time
			err := row.Scan(&ended)
			member.sink.exclusion.recordSpeed(ended.Sub(began) <= slowThreshold)
			return err
		})
		recordSender(member.sink)
	}

	results := conn.SendBatch(ctx, &statements)
	for i, statement := range statements.QueuedQueries {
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

// prepareStatements prepares those statements of a share that the connection has not prepared yet. This cannot be left
// to pgx, which would prepare them before the search path is set, and so would not find the tables.
func prepareStatements(ctx context.Context, conn *pgx.Conn, member *share) error {
	// The connection stores the set of its prepared statements. Channel only serves as a unique key here.
	prepared, _ := conn.PgConn().CustomData()[Channel].(map[string]bool)
	if prepared == nil {
		prepared = map[string]bool{}
		conn.PgConn().CustomData()[Channel] = prepared
	}

	if !slices.ContainsFunc(member.changes, func(q *pgx.QueuedQuery) bool { return !prepared[q.SQL] }) {
		return nil
	}
	if len(prepared) > maxPrepared {
		return errors.Join(errors.New("too many prepared statements"), conn.Close(ctx))
	}

	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		const setup = setSearchPath + `, set_config('statement_timeout', '` + statementTimeout + `', true)`
		if _, err := tx.Exec(ctx, setup, member.sink.schema); err != nil {
			return err
		}

		for _, change := range member.changes {
			_, err := tx.Prepare(ctx, change.SQL, change.SQL)
			prepared[change.SQL] = err == nil
			if err != nil {
				return err
			}
		}

		return nil
	})
}

// exclusion keeps a sink out of an optimization, such as shared transactions, for a while. It is safe for concurrent
// use.
type exclusion struct {
	mu       sync.Mutex
	until    time.Time     // when the exclusion ends
	duration time.Duration // the length of the last exclusion, reduced by recordSpeed
}

// isActive reports whether the sink is currently excluded.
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
		e.duration = min(max(2*e.duration, minExclusion), maxExclusion)
		e.until = now.Add(e.duration)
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
	e.duration /= 2
}
