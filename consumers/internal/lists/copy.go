package lists

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// minCopiedStreams is the number of new streams from which COPY is worth its two additional round trips. Without
// secondary indexes, it needs about half the CPU time of an upsert.
const minCopiedStreams = 100

// copyNewStreams writes the rows of a batch's new streams with COPY, if there are many. It returns the other events.
func (m Model) copyNewStreams(ctx context.Context, tx pgx.Tx, batch *readmodel.Batch) ([]*event.Recorded, error) {
	events := eventsOf(batch)
	streams := beginningStreams(events)
	if len(streams) < minCopiedStreams {
		return events, nil
	}

	// Events that have been applied before must change nothing, and COPY would fail for their rows.
	ids := slices.SortedFunc(maps.Keys(streams), streamID.compare)
	where, args := m.selecting(ids)
	existing, _ := tx.Query(ctx, `SELECT id, tenant FROM states WHERE `+where, args...)
	var found streamID
	_, err := pgx.ForEachRow(existing, []any{&found.id, &found.tenant}, func() error {
		delete(streams, found)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", m.Name(), err)
	}

	ids = slices.DeleteFunc(ids, func(id streamID) bool { return streams[id] == nil })
	err = pg.Copy(ctx, tx, "states", m.copiedColumns(), func(rows *pg.CopyWriter) error {
		for _, id := range ids {
			if err := m.copyStream(rows, batch, streams[id]); err != nil {
				return err
			}
		}

		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("store %s: %w", m.Name(), err)
	}

	return slices.DeleteFunc(events, func(e *event.Recorded) bool { return streams[streamIDOf(e)] != nil }), nil
}

// beginningStreams returns the events of those streams whose first event is among the events.
func beginningStreams(events []*event.Recorded) map[streamID][]*event.Recorded {
	streams := map[streamID][]*event.Recorded{}
	for _, e := range events {
		id := streamIDOf(e)
		if earlier := streams[id]; earlier != nil || e.Version == 1 {
			streams[id] = append(earlier, e)
		}
	}

	return streams
}

// copiedColumns returns the columns in the order in which copyStream writes their values.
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

// copyStream writes the row that results from all events of a new stream.
func (m Model) copyStream(rows *pg.CopyWriter, batch *readmodel.Batch, events []*event.Recorded) error {
	added := &row{streamID: streamIDOf(events[0]), Snapshot: m.List.Type.EmptySnapshot()}
	for _, recorded := range events {
		if err := m.applyEvent(batch, added, recorded); err != nil {
			return err
		}
	}

	encoded, err := m.encode(added)
	if err != nil {
		return added.rejectEncoding(err)
	}

	values := []any{
		string(added.id), added.tenant, int64(added.Version), added.created, added.RecordedTime,
		encoded.snapshot, nullableJSON(encoded.viewJSON), int32(len(encoded.viewJSON)), nullableJSON(encoded.times),
		m.List.BinaryVector(added.id, encoded.view),
	}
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
