package lists

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// A large batch writes its new rows with COPY. Existing rows are updated, and not deleted and copied again, because a
// reader who waits for the lock of a row would then miss it.

// The rows of a batch are written in groups, because the snapshots of a group are in memory together.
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

// applyInBulk applies a large batch.
func (m Model) applyInBulk(ctx context.Context, tx pgx.Tx, batch *readmodel.Batch) error {
	streams := streamsOf(batch)
	applyAll := func(tx pgx.Tx, mayHaveRow func(streamEvents) bool) error {
		for rest := streams; len(rest) > 0; {
			group, stored, err := m.loadGroup(ctx, tx, rest, mayHaveRow)
			if err != nil {
				return fmt.Errorf("load %s: %w", m.Name(), err)
			}

			folded := func(i int) (*row, error) { return m.fold(batch, group[i], stored[group[i].streamID]) }
			isStored := func(i int) bool { return stored[group[i].streamID].version > 0 }
			if err := m.writeGroup(ctx, tx, len(group), isStored, folded); err != nil {
				return fmt.Errorf("store %s: %w", m.Name(), err)
			}

			rest = rest[len(group):]
		}

		return nil
	}

	// A stream that begins in the batch has a row only if its first event is repeated, which the primary key reveals.
	err := pgx.BeginFunc(ctx, tx, func(savepoint pgx.Tx) error {
		return applyAll(savepoint, func(s streamEvents) bool { return s.events[0].Version > 1 })
	})
	if pg.SQLState(err) == codeUniqueViolation {
		return applyAll(tx, func(streamEvents) bool { return true })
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

// loadGroup returns the first streams, and their rows.
func (m Model) loadGroup(
	ctx context.Context, tx pgx.Tx, streams []streamEvents, mayHaveRow func(streamEvents) bool,
) (group []streamEvents, stored map[streamID]storedRow, err error) {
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
	rows, _ := tx.Query(ctx, `SELECT `+storedColumns+` FROM (
			SELECT `+storedColumns+`, sum(octet_length(snapshot)) OVER so_far - octet_length(snapshot) AS bytes_before
			FROM states WHERE `+where+` WINDOW so_far AS (ORDER BY id, tenant ROWS UNBOUNDED PRECEDING)
		) AS found WHERE bytes_before < `+strconv.Itoa(maxGroupBytes), args...)
	stored, err = collectStored(rows, len(ids), math.MaxInt)
	if err != nil {
		return nil, nil, err
	}

	bytes := 0
	for i, stream := range group {
		if bytes += len(stored[stream.streamID].snapshot); bytes >= maxGroupBytes {
			return group[:i+1], stored, nil
		}
	}

	return group, stored, nil
}

// writeGroup writes count rows. It computes each new row only when the server has been sent the earlier ones.
func (m Model) writeGroup(
	ctx context.Context, tx pgx.Tx, count int, isStored func(i int) bool, rowAt func(i int) (*row, error),
) error {
	var existing []*row
	err := pg.Copy(ctx, tx, "states", m.copiedColumns(), func(rows *pg.CopyWriter) error {
		for i := range count {
			changed, err := rowAt(i)
			if err != nil {
				return err
			}

			if isStored(i) {
				existing = append(existing, changed)
			} else if err := m.copyRow(rows, changed); err != nil {
				return err
			}
		}

		return nil
	})
	if err != nil || len(existing) == 0 {
		return err
	}

	var statements pgx.Batch
	if err := m.store(&statements, existing); err != nil {
		return err
	}

	return tx.SendBatch(ctx, &statements).Close()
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

	for _, field := range m.List.Alphabetical {
		columns = append(columns, field.OrderColumn())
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

	for _, field := range m.List.Alphabetical {
		values = append(values, field.OrderIn(encoded.view))
	}

	return rows.Row(values...)
}

func nullableJSON(text []byte) any {
	if text == nil {
		return nil
	}

	return json.RawMessage(text)
}
