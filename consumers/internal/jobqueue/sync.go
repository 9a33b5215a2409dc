package jobqueue

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

const selectDatabase = `SELECT id || '/' || tableoid FROM {meta}.identity`

// Database returns the value for jobs.Operation.Database.
func (q *Queue) Database(ctx context.Context) (id string, err error) {
	err = q.db.QueryRow(ctx, selectDatabase).Scan(&id)
	return id, unavailable("read the identity of the database", err)
}

// Sync applies the operations that were recorded before the call, and that the table lacks. Any process may call it at
// any time. It uses one transaction, so no dispatcher sees a retry without the drop that has followed it.
func (q *Queue) Sync(ctx context.Context) error {
	ledger, err := q.operations.Ledger(ctx, 0)
	if err != nil {
		return err
	}

	var applied string
	var databaseTime time.Time
	err = q.db.QueryRow(ctx, `SELECT id, clock_timestamp() FROM {meta}.applied_operation`).Scan(&applied, &databaseTime)
	if err != nil {
		return unavailable("read the last applied operation", err)
	}

	q.setClock(databaseTime)
	if applied == ledger.LastQueued() {
		return nil
	}

	err = pgx.BeginFunc(ctx, q.db, func(tx pgx.Tx) error { return q.applyMissing(ctx, tx) })
	return unavailable("apply the recorded operations", err)
}

func (q *Queue) applyMissing(ctx context.Context, tx pgx.Tx) error {
	var applied, database string
	err := tx.QueryRow(ctx, q.db.SQL(`SELECT id, (`+selectDatabase+`) FROM {meta}.applied_operation FOR UPDATE`)).
		Scan(&applied, &database)
	if err != nil {
		return err
	}

	ledger, err := q.operations.Ledger(ctx, 0)
	if err != nil {
		return err
	}

	// If the topic has lost the applied operation, all others are applied again. That changes nothing for retries and
	// drops, but would repeat a redo.
	isRepetition := applied != "" && ledger.Action(applied) == nil
	if isRepetition {
		applied = ""
	}

	err = q.operations.ReadAfter(ctx, applied, func(op jobs.Operation) error {
		if !op.Queued {
			return nil
		}

		applied = op.ID
		if op.Verb == jobs.Redo && (isRepetition || op.Database != database) {
			return nil
		}

		op.Targets = ledger.Won(op)
		return tx.SendBatch(ctx, q.statementsOf(op)).Close()
	})
	if err != nil {
		return err
	}

	_, err = tx.Exec(ctx, q.db.SQL(`UPDATE {meta}.applied_operation SET id = $1`), applied)
	return err
}

// statementsOf returns the statements that apply an operation to all of its targets.
func (q *Queue) statementsOf(op jobs.Operation) *pgx.Batch {
	byShard := map[Shard][]jobs.Target{}
	for _, target := range op.Targets {
		shard := TopicShard(q.db.Names, op.Consumer)
		if target.Source == jobs.SourceEvents {
			shard = PartitionShard(q.db.Names, op.Consumer, target.Log, target.Partition)
		}

		byShard[shard] = append(byShard[shard], target)
	}

	// Only one transaction at a time gets here, and no other locks two shards. So their order does not matter.
	var statements pgx.Batch
	for shard, targets := range byShard {
		switch op.Verb {
		case jobs.Retry:
			shard.retry(&statements, targets, q.Now())
		case jobs.Drop:
			shard.drop(&statements, targets, op.Action, q.Now())
		case jobs.Redo:
			shard.redo(&statements, targets, q.Now())
		default:
		}
	}

	return &statements
}

func idOfTarget(target *jobs.Target) string { return string(target.ID) }

// orderKeysOfIDs is the array of the order keys of the jobs with the IDs in $1.
const orderKeysOfIDs = `ARRAY(SELECT DISTINCT order_key FROM {meta}.job_queue WHERE id = ANY ($1))`

// retry makes the jobs due that still have their revisions, even if their keys are failing.
func (s Shard) retry(statements *pgx.Batch, targets []jobs.Target, now time.Time) {
	ids := column(targets, idOfTarget)
	revisions := column(targets, func(target *jobs.Target) string { return target.Revision })
	s.lock(statements)
	s.queue(statements, `UPDATE {meta}.job_queue SET state = 'waiting', due_at = '-infinity', revision = gen_random_uuid()
		WHERE id = ANY ($1) AND revision::text = ANY ($2) AND state <> 'dropped'`, ids, revisions)
	s.queue(statements, restartRetryFor(orderKeysOfIDs), ids, now)
	s.queue(statements, demote(orderKeysOfIDs), ids)
	s.queue(statements, promote(orderKeysOfIDs), ids)
	s.queue(statements, `UPDATE {meta}.job_queue SET throttled = false WHERE id = ANY ($1) AND throttled`, ids)
}

// drop ignores the revisions, and adds the jobs that are missing, because PostgreSQL may have lost any of their states.
// A dropped record keeps nothing that can be personal data. The error of an event has been redacted.
func (s Shard) drop(statements *pgx.Batch, targets []jobs.Target, action jobs.Action, now time.Time) {
	ids := column(targets, idOfTarget)
	s.lock(statements)
	s.insert(statements, column(targets, func(target *jobs.Target) jobs.Row {
		return jobs.Row{Subject: target.Subject, State: jobs.Dropped, Since: action.Time, CreatedAt: action.Time}
	}))
	s.queue(statements, `UPDATE {meta}.job_queue SET state = 'dropped', is_next = false, throttled = false,
			needs_review = false, record = NULL, key = '', error = CASE source WHEN 'events' THEN error ELSE '' END,
			since = $2, dropped_by = $3, drop_reason = $4
		WHERE id = ANY ($1)`, ids, action.Time, action.Author.String(), action.Reason)
	s.queue(statements, restartRetryFor(orderKeysOfIDs), ids, now)
	s.queue(statements, promote(orderKeysOfIDs), ids)
	s.queue(statements, `UPDATE {meta}.job_queue SET order_key = '' WHERE id = ANY ($1)`, ids)
}

// redo adds jobs for past events.
func (s Shard) redo(statements *pgx.Batch, targets []jobs.Target, now time.Time) {
	rows := column(targets, func(target *jobs.Target) jobs.Row {
		row := jobs.EventRow(s.consumer, target.Subject, now)
		row.ReadAgain = true
		return row
	})
	slices.SortFunc(rows, func(a, b jobs.Row) int { return cmp.Compare(a.Offset, b.Offset) })
	s.Add(statements, rows)
}
