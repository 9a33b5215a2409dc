package lists

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// A large batch deletes the rows that it changes, and writes them again with COPY, together with the new rows. An
// upsert would look up each row two more times and lock it. It could not save an index entry, because updated_at
// changes, and PostgreSQL then adds the row to all indexes.

// The rows of a batch are replaced in groups, because their snapshots are in memory between DELETE and COPY.
const (
	maxGroupStreams = 5000
	// maxGroupBytes is the size of the snapshots at which a group ends.
	maxGroupBytes = 8 << 20
)

const codeUniqueViolation = "23505"

// streamEvents are the events that a batch has for one stream.
type streamEvents struct {
	streamID
	events []*event.Recorded
}

// replaceRows applies a batch with DELETE and COPY.
func (m Model) replaceRows(ctx context.Context, tx pgx.Tx, batch *readmodel.Batch) error {
	streams := streamsOf(batch)
	replaceAll := func(tx pgx.Tx, mayHaveRow func(streamEvents) bool) error {
		for rest := streams; len(rest) > 0; {
			group, stored, err := m.deleteGroup(ctx, tx, rest, mayHaveRow)
			if err != nil {
				return fmt.Errorf("load %s: %w", m.Name(), err)
			}

			if err := m.copyGroup(ctx, tx, batch, group, stored); err != nil {
				return fmt.Errorf("store %s: %w", m.Name(), err)
			}

			rest = rest[len(group):]
		}

		return nil
	}

	// A stream that begins in the batch has a row only if its first event is repeated, which the primary key reveals.
	err := pgx.BeginFunc(ctx, tx, func(savepoint pgx.Tx) error {
		return replaceAll(savepoint, func(s streamEvents) bool { return s.events[0].Version > 1 })
	})
	if pg.SQLState(err) == codeUniqueViolation {
		return replaceAll(tx, func(streamEvents) bool { return true })
	}

	return err
}

// streamsOf returns the streams of a batch in the order of the primary key, each with its events in the log's order.
func streamsOf(batch *readmodel.Batch) []streamEvents {
	order := make([]int, len(batch.Events))
	for i := range order {
		order[i] = i
	}

	slices.SortFunc(order, func(a, b int) int {
		return cmp.Or(streamIDOf(&batch.Events[a]).compare(streamIDOf(&batch.Events[b])), a-b)
	})
	events := make([]*event.Recorded, len(order))
	for i, position := range order {
		events[i] = &batch.Events[position]
	}

	streams := make([]streamEvents, 0, len(events))
	for len(events) > 0 {
		id := streamIDOf(events[0])
		end := 1
		for end < len(events) && streamIDOf(events[end]) == id {
			end++
		}

		streams = append(streams, streamEvents{streamID: id, events: events[:end]})
		events = events[end:]
	}

	return streams
}

// deleteGroup deletes the rows of the first streams, and returns these streams and their rows.
func (m Model) deleteGroup(
	ctx context.Context, tx pgx.Tx, streams []streamEvents, mayHaveRow func(streamEvents) bool,
) (group []streamEvents, deleted map[streamID]storedRow, err error) {
	group = streams[:min(len(streams), maxGroupStreams)]
	var ids []streamID
	for _, stream := range group {
		if mayHaveRow(stream) {
			ids = append(ids, stream.streamID)
		}
	}

	if len(ids) == 0 {
		return group, nil, nil
	}

	// The server knows the length of a snapshot without reading it.
	where, args := m.selecting(ids)
	rows, _ := tx.Query(ctx, `DELETE FROM states WHERE ctid = ANY (ARRAY(
			SELECT ctid FROM (
				SELECT ctid, sum(octet_length(snapshot)) OVER so_far - octet_length(snapshot) AS bytes_before
				FROM states WHERE `+where+` WINDOW so_far AS (ORDER BY id, tenant ROWS UNBOUNDED PRECEDING)
			) AS found WHERE bytes_before < `+strconv.Itoa(maxGroupBytes)+`
		)) RETURNING `+storedColumns, args...)
	deleted, err = collectStored(rows, len(ids))
	if err != nil {
		return nil, nil, err
	}

	bytes := 0
	for i, stream := range group {
		if bytes += len(deleted[stream.streamID].snapshot); bytes >= maxGroupBytes {
			return group[:i+1], deleted, nil
		}
	}

	return group, deleted, nil
}

// copyGroup writes a row for each stream, even if the deleted row has included all of its events.
func (m Model) copyGroup(
	ctx context.Context, tx pgx.Tx, batch *readmodel.Batch, group []streamEvents, deleted map[streamID]storedRow,
) error {
	return pg.Copy(ctx, tx, "states", m.copiedColumns(), func(rows *pg.CopyWriter) error {
		for _, stream := range group {
			changed, err := m.fold(batch, stream, deleted[stream.streamID])
			if err != nil {
				return err
			}

			if err := m.copyRow(rows, changed); err != nil {
				return err
			}
		}

		return nil
	})
}

// copiedColumns returns the columns in the order in which copyRow writes their values.
func (m Model) copiedColumns() []string {
	columns := []string{
		"id", "tenant", "version", "created_at", "updated_at",
		"snapshot", "state", "bytes", "state_times", "words",
	}
	for _, relation := range m.List.Type.Relations {
		columns = append(columns, listing.RelationColumn(relation))
	}

	for _, field := range m.List.Stored {
		columns = append(columns, field.QuotedColumn())
	}

	return columns
}

// copyRow adds a row to a COPY statement.
func (m Model) copyRow(rows *pg.CopyWriter, added *row) error {
	encoded, err := m.encode(added)
	if err != nil {
		return added.rejectEncoding(err)
	}

	const usualColumns = 24
	values := append(make([]any, 0, usualColumns),
		string(added.id), added.tenant, int64(added.Version), added.created, added.RecordedTime,
		encoded.snapshot, nullableJSON(encoded.viewJSON), int32(len(encoded.viewJSON)), nullableJSON(encoded.times),
		m.List.BinaryVector(added.id, encoded.view),
	)
	for _, relation := range m.List.Type.Relations {
		users, err := added.users(relation)
		if err != nil {
			return err
		}

		if relation.Many {
			values = append(values, users)
		} else {
			values = append(values, strings.Join(users, userSeparator)) // at most one
		}
	}

	for _, field := range m.List.Stored {
		values = append(values, field.StoredValue(encoded.view))
	}

	return rows.Row(values...)
}

func nullableJSON(text []byte) any {
	if text == nil {
		return nil
	}

	return json.RawMessage(text)
}
