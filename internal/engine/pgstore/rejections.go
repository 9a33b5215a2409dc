package pgstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/cause"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// This file stores the rejections that the handlers of subscribers have got (docs/adr/0079).

const (
	// isUnfinished is a condition on a row r with the eventColumns. It is true if the event may be handled again.
	isUnfinished = `(NOT EXISTS (SELECT FROM {meta}.checkpoints c WHERE c.next_offset > r."offset"
			AND (c.consumer, c.version, c.aggregate, c.source, c.partition)
				= (r.consumer, r.version, r.aggregate, r.source, r.partition))
		OR EXISTS (SELECT FROM {meta}.waiting WHERE ` + isSameEvent + `)
		OR EXISTS (SELECT FROM {meta}.dead_letters WHERE ` + isSameEvent + `))`
	isSameEvent = `(` + eventColumns + `) = (r.consumer, r.version, r.aggregate, r.source, r.partition, r."offset")`

	// deleteOldRejections keeps the rejections of finished events for a day, because a former owner of the partition
	// that was frozen can still call the handlers for these events.
	deleteOldRejections = `DELETE FROM {meta}.rejections r WHERE` + inPartition +
		`AND rejected_at < now() - interval '1 day' AND NOT ` + isUnfinished
)

// rejectionsEndLifetime is how long a rejectionsEnd is used. It is shorter than the session timeout of a consumer
// group, so a process that has lost the partition while it was frozen finds the rejections of the new owner.
const rejectionsEndLifetime = 5 * time.Second

// rejectionsEnd caches the offset after the last event of a partition that has a stored rejection. The commands of
// later events need no query.
type rejectionsEnd struct {
	mu     sync.Mutex
	offset int64
	readAt time.Time
}

// Rejections returns the store for the rejections of the event at an offset.
func (q Queue) Rejections(offset int64) cause.RejectionStore {
	return eventRejections{queue: q, offset: offset}
}

// eventRejections implements cause.RejectionStore.
type eventRejections struct {
	queue  Queue
	offset int64
}

func (r eventRejections) Find(ctx context.Context, command string) (*cause.Rejection, error) {
	if mayExist, err := r.mayExist(ctx); err != nil || !mayExist {
		return nil, err
	}

	const read = `SELECT kind, code, final FROM {meta}.rejections WHERE` + inPartition +
		`AND "offset" = $6 AND command = $7`
	session := r.queue.session
	found := cause.Rejection{Command: command}
	err := session.sink.store.pool.QueryRow(ctx, read,
		append(session.key(), r.offset, projection.CleanText(command))...).
		Scan((*uint8)(&found.Kind), &found.Code, &found.IsFinal)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, session.sink.wrapError(ctx, "read the rejection of a command", err)
	}

	return &found, nil
}

// mayExist reports whether the event can have stored rejections.
func (r eventRejections) mayExist(ctx context.Context) (bool, error) {
	end := r.queue.rejectionsEnd
	end.mu.Lock()
	defer end.mu.Unlock()

	if now := time.Now(); now.Sub(end.readAt) >= rejectionsEndLifetime {
		const read = `SELECT coalesce(max("offset") + 1, 0) FROM {meta}.rejections WHERE` + inPartition
		session := r.queue.session
		var stored int64
		if err := session.sink.store.pool.QueryRow(ctx, read, session.key()...).Scan(&stored); err != nil {
			return false, session.sink.wrapError(ctx, "look for rejected commands", err)
		}

		end.offset = max(end.offset, stored)
		end.readAt = now
	}

	return r.offset < end.offset, nil
}

// Save fails with wire.ErrFenced if the event is finished, because another call may have had the command accepted.
func (r eventRejections) Save(ctx context.Context, rejection cause.Rejection) error {
	end := r.queue.rejectionsEnd
	end.mu.Lock()
	end.offset = max(end.offset, r.offset+1)
	end.mu.Unlock()

	const save = `INSERT INTO {meta}.rejections AS old (` + eventColumns + `, command, kind, code, final)
		SELECT r.*, $7::text, $8::smallint, $9::text, $10::boolean
		FROM (VALUES ($1::text, $2::integer, $3::text, $4::text, $5::integer, $6::bigint)) r (` + eventColumns + `)
		WHERE ` + isUnfinished + `
		ON CONFLICT (` + eventColumns + `, command) DO UPDATE SET final = old.final OR excluded.final`

	session := r.queue.session
	return r.queue.change(ctx, "store the rejection of a command", func(statements *pgx.Batch) {
		insert := session.queue(statements, save, r.offset, projection.CleanText(rejection.Command),
			int(rejection.Kind),
			projection.CleanText(rejection.Code), rejection.IsFinal)
		insert.Exec(func(tag pgconn.CommandTag) error {
			if tag.RowsAffected() == 0 {
				return fmt.Errorf("%w: the event has been handled or dropped meanwhile", wire.ErrFenced)
			}

			return nil
		})
		session.queue(statements, deleteOldRejections)
		statements.Queue(waitForDisk)
	})
}

func (r eventRejections) Delete(ctx context.Context, command string) error {
	return r.queue.change(ctx, "delete the rejection of a command", func(statements *pgx.Batch) {
		r.queue.session.queue(statements,
			`DELETE FROM {meta}.rejections WHERE`+inPartition+`AND "offset" = $6 AND command = $7 AND NOT final`,
			r.offset, projection.CleanText(command))
		statements.Queue(waitForDisk)
	})
}

// EventsWithRejections returns the events of a subscriber that have a stored rejection, including finished events.
func (s *Store) EventsWithRejections(ctx context.Context, consumer string) ([]event.Position, error) {
	rows, _ := s.pool.Query(ctx,
		`SELECT DISTINCT aggregate, partition, "offset" FROM {meta}.rejections WHERE consumer = $1 ORDER BY 1, 2, 3`,
		consumer)
	positions, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (at event.Position, err error) {
		err = row.Scan(&at.Aggregate, &at.Partition, &at.Offset)
		return at, err
	})
	if err != nil {
		return nil, s.wrapError("list the rejected commands of "+consumer, err)
	}

	return positions, nil
}
