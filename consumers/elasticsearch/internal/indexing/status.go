package indexing

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// status is the state of one version of an index and of its lists, from one snapshot of PostgreSQL.
type status struct {
	now time.Time
	// name and identity describe the index in Elasticsearch. They are empty until it has been named and created.
	name, identity string
	// isFilled is true once searches may use the index.
	isFilled bool
	refused  refusedBatch
	own      versionStatus
	// lists contains a version of each list, by name. That is the active version, unless that one belongs to another
	// release, and the status is read for writing an index from the version that this release is building.
	lists map[string]versionStatus
}

// refusedBatch is the last batch that an index has refused. It is zero if there is none, and is stored as JSON.
type refusedBatch struct {
	At        time.Time
	Log       string
	Partition int32
	// Offset is the checkpoint before the batch.
	Offset int64
}

// versionStatus is the state of a version of a read model.
type versionStatus struct {
	number, schemaVersion int
	// isFilled is true for an active version that has caught up with the log at least once.
	isActive, isFilled bool
	// building is the number of the read model's version with the same schema version that is being built, or 0.
	building       int
	hasDeadLetters bool
	checkpoints    []checkpoint
}

// checkpoint has exported fields, so that pgx can scan it.
type checkpoint struct {
	Log           string
	Partition     int32
	TopicID       [16]byte
	Next, Command int64
	UpdatedAt     time.Time
}

// isAheadOf reports whether a checkpoint includes events that another one lacks. Next alone also counts transaction
// markers, and Command alone starts again if the commands topic is recreated.
func (c checkpoint) isAheadOf(other checkpoint) bool {
	return c.Next > other.Next && c.Command != other.Command
}

// at returns the checkpoint of a partition, which is the start if none is stored.
func (v versionStatus) at(log string, partition int32) checkpoint {
	for _, stored := range v.checkpoints {
		if stored.Log == log && stored.Partition == partition {
			return stored
		}
	}

	return checkpoint{Log: log, Partition: partition, Command: -1}
}

func (v versionStatus) positions() (applied []event.Position) {
	for _, stored := range v.checkpoints {
		applied = append(applied,
			event.Position{Aggregate: stored.Log, Partition: stored.Partition, Offset: stored.Command})
	}

	return applied
}

// activeVersion stands for the number of the version that readers see.
const activeVersion = 0

// statusSQL selects the version of the index, and the active and the new versions of its lists. Active versions come
// first.
const statusSQL = `SELECT now(), d.suffix, d.uuid, d.filled,
		coalesce(d.refused, '{}'), v.consumer, v.version, v.schema_version, v.state = 'active',
		EXISTS (SELECT FROM {meta}.consumers WHERE consumer = v.consumer AND filled_version = v.version),
		coalesce((SELECT version FROM {meta}.versions
			WHERE consumer = v.consumer AND state = 'building' AND schema_version = v.schema_version), 0),
		EXISTS (SELECT FROM {meta}.dead_letters WHERE consumer = v.consumer AND version = v.version),
		ARRAY(SELECT (aggregate, partition, topic_id, next_offset, command_offset, updated_at) FROM {meta}.checkpoints
			WHERE consumer = v.consumer AND version = v.version AND source = 'events')
	FROM %s d, {meta}.versions v
	WHERE v.consumer = ANY($1) AND (v.state = 'active' OR v.state = 'building' AND $3 <> 0)
		OR v.consumer = $2 AND (v.version = $3 OR $3 = 0 AND v.state = 'active')
	ORDER BY v.state <> 'active'`

// table returns the quoted name of the table or view that records a version's index.
func (x Index) table(db pg.DB, version int) string {
	if version == activeVersion {
		return pgx.Identifier{db.Views(), x.Name()}.Sanitize()
	}

	return pgx.Identifier{db.Version(x.Name(), version), "documents"}.Sanitize()
}

// queueStatus adds the statement that reads the status of a version into result.
func (x Index) queueStatus(statements *pgx.Batch, db pg.DB, version int, result *status) {
	sql := db.SQL(fmt.Sprintf(statusSQL, x.table(db, version)))
	statements.Queue(sql, x.Sources(), x.Name(), version).Query(func(rows pgx.Rows) error {
		*result = status{lists: map[string]versionStatus{}}
		var suffix, consumer string
		var v versionStatus
		targets := []any{
			&result.now, &suffix, &result.identity, &result.isFilled, &result.refused,
			&consumer, &v.number, &v.schemaVersion, &v.isActive, &v.isFilled,
			&v.building, &v.hasDeadLetters, &v.checkpoints,
		}
		_, err := pgx.ForEachRow(rows, targets, func() error {
			switch {
			case consumer == x.Name():
				result.name = x.indexName(suffix)
				result.own = v
			case v.isActive, x.canRead(consumer, v) && !x.canRead(consumer, result.lists[consumer]):
				result.lists[consumer] = v
			}

			return nil
		})
		return err
	})
}

// canRead reports whether a version of one of the index's lists belongs to this release. The rows of another release
// may have other fields, or other values.
func (x Index) canRead(name string, version versionStatus) bool {
	return slices.ContainsFunc(x.lists(), func(list *listing.List) bool {
		return list.Name() == name && list.SchemaVersion() == version.schemaVersion
	})
}

func (x Index) readStatus(ctx context.Context, db pg.DB, version int) (result status, err error) {
	var statements pgx.Batch
	x.queueStatus(&statements, db, version, &result)
	err = db.SendBatch(ctx, &statements).Close()
	return result, x.storeError(ctx, "read the progress", err)
}

// update changes the record of a version's index, unless the version has another index by now. The arguments of the
// assignment begin at $3.
func (x Index) update(ctx context.Context, db pg.DB, version int, name, assignment string, args ...any) error {
	sql := `UPDATE ` + x.table(db, version) + ` SET ` + assignment + ` WHERE $1 || suffix = $2`
	_, err := db.Exec(ctx, sql, append([]any{x.indexName(""), name}, args...)...)
	return x.storeError(ctx, "record the index", err)
}

// storeError marks an error of PostgreSQL as temporary. If ctx has ended, it returns the context's error instead.
func (x Index) storeError(ctx context.Context, action string, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	default:
		return fmt.Errorf("%w: PostgreSQL: %s of %s: %w", event.ErrUnavailable, action, x.Name(), err)
	}
}

// checkListsReady returns runner.ErrHeld unless the documents of a batch can be built from the current rows.
func (x Index) checkListsReady(current status, batch *readmodel.Batch) error {
	for _, list := range x.lists() {
		rows := current.lists[list.Name()]
		// After a rebuild with the same schema version, a new index would have to be filled again.
		isBeingReplaced := rows.building != 0 && rows.building != rows.number &&
			current.own.building == current.own.number
		if len(batch.Events) > 0 && (!x.canRead(list.Name(), rows) || isBeingReplaced) {
			return fmt.Errorf("%w until the list %s has been rebuilt", runner.ErrHeld, list.Name())
		}

		// A document also reads joined rows that the batch does not change. If such a row lacked an event that the
		// index has passed, as while a lost list is filled again, nothing would correct the document.
		hasJoins := len(x.joins()) > 0
		if !rows.includesEvents(list, batch) || (hasJoins && rows.wouldBeOvertaken(list, current.own, batch)) {
			return runner.PartialHoldError{From: rows.firstHeld(batch), Reason: "for the list " + list.Name()}
		}
	}

	return nil
}

// firstHeld returns the offset from which a batch must wait for a list. If the batch begins at the list's checkpoint,
// it can still pass the transaction markers before its first event.
func (v versionStatus) firstHeld(batch *readmodel.Batch) int64 {
	next := v.at(batch.Partition.Aggregate, batch.Partition.Number).Next
	if next > batch.From.Next || len(batch.Events) == 0 {
		return next
	}

	return batch.Events[0].Offset
}

// includesEvents reports whether a list has processed its events of a batch.
func (v versionStatus) includesEvents(list *listing.List, batch *readmodel.Batch) bool {
	stored := v.at(batch.Partition.Aggregate, batch.Partition.Number)
	for i := range slices.Backward(batch.Events) {
		if last := &batch.Events[i]; last.Aggregate == list.Type.Name {
			return stored.TopicID == batch.To.TopicID && stored.Next > last.Offset
		}
	}

	return true
}

// wouldBeOvertaken reports whether an index would be ahead of a list in any partition after a batch.
func (v versionStatus) wouldBeOvertaken(list *listing.List, index versionStatus, batch *readmodel.Batch) bool {
	isAhead := func(c checkpoint) bool {
		return c.Log == list.Type.Log() && c.isAheadOf(v.at(c.Log, c.Partition))
	}
	next := checkpoint{
		Log:       batch.Partition.Aggregate,
		Partition: batch.Partition.Number,
		Next:      batch.To.Next,
		Command:   batch.To.CommandOffset,
	}
	return isAhead(next) || slices.ContainsFunc(index.checkpoints, isAhead)
}

func (s status) hasDeadLetteredRows() bool {
	for _, list := range s.lists {
		if list.hasDeadLetters {
			return true
		}
	}

	return false
}

// lags reports whether the index is behind a list in a partition whose checkpoints meet a condition.
func (s status) lags(condition func(list, index checkpoint) bool) bool {
	for _, list := range s.lists {
		for _, ahead := range list.checkpoints {
			own := s.own.at(ahead.Log, ahead.Partition)
			if ahead.isAheadOf(own) && condition(ahead, own) {
				return true
			}
		}
	}

	return false
}

// isFailing reports whether the index has recently refused a batch, and has not accepted that batch since.
func (s status) isFailing() bool {
	const recently = time.Minute // longer than the pause between two attempts
	stored := s.own.at(s.refused.Log, s.refused.Partition)
	return s.now.Sub(s.refused.At) < recently && stored.Next <= s.refused.Offset
}

// hasReached reports whether the index includes everything that the lists had in an earlier status.
func (s status) hasReached(earlier status) bool {
	return !s.lags(func(_, index checkpoint) bool {
		for _, list := range earlier.lists {
			if list.at(index.Log, index.Partition).isAheadOf(index) {
				return true
			}
		}

		return false
	})
}

// awaitLists waits until a version includes everything that the lists had in an earlier status.
func (x Index) awaitLists(ctx context.Context, db pg.DB, earlier status) error {
	const minPause, maxPause = 10 * time.Millisecond, time.Second
	for attempt, current := 0, earlier; !current.hasReached(earlier); attempt++ {
		err := backoff.Wait(ctx, minPause, maxPause, attempt)
		if err != nil {
			return err
		}

		if current, err = x.readStatus(ctx, db, earlier.own.number); err != nil {
			return err
		}
	}

	return nil
}
