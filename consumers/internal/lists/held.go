package lists

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// heldRows implements readmodel.Fold. It keeps the states encoded, because their size is then known, the garbage
// collector need not scan them, and a failing batch cannot leave them half changed.
type heldRows struct {
	Model
	rows  map[streamID]heldRow
	bytes int
}

type heldRow struct {
	storedRow
	// isStored is true if the table has an earlier version of the row.
	isStored bool
}

// heldRowBytes estimates the memory of a heldRow with its ID, and without its snapshot.
const heldRowBytes = 200

// NewFold implements readmodel.Folding.
func (m Model) NewFold() readmodel.Fold { return &heldRows{Model: m, rows: map[streamID]heldRow{}} }

func (h *heldRows) Bytes() int { return h.bytes }

func (h *heldRows) Add(ctx context.Context, batch *readmodel.Batch, current readmodel.Tables, maxBytes int) error {
	streams := streamsOf(batch)
	isHeld := func(stream streamEvents) bool { return h.rows[stream.streamID].version > 0 }
	loaded, err := h.load(ctx, current, slices.DeleteFunc(slices.Clone(streams), isHeld), maxBytes)
	if err != nil {
		return err
	}

	folded := make([]heldRow, len(streams))
	for i, stream := range streams {
		before, isKnown := h.rows[stream.streamID]
		if !isKnown {
			before.storedRow, before.isStored = loaded[stream.streamID]
		}

		after, err := h.fold(batch, stream, before.storedRow)
		if err != nil {
			return err
		}

		snapshot, err := h.List.Type.Codec.EncodeState(nil, after.State)
		if err != nil {
			return after.rejectEncoding(err)
		}

		folded[i].isStored = before.isStored
		folded[i].storedRow = storedRow{
			version: after.Version, snapshot: snapshot, created: after.created, updated: after.RecordedTime,
		}
	}

	for i, stream := range streams {
		before, isKnown := h.rows[stream.streamID]
		if !isKnown {
			h.bytes += heldRowBytes
		}

		h.bytes += len(folded[i].snapshot) - len(before.snapshot)
		h.rows[stream.streamID] = folded[i]
	}

	return nil
}

func (h *heldRows) Write(ctx context.Context, tx pgx.Tx) error {
	for rest := slices.SortedFunc(maps.Keys(h.rows), streamID.compare); len(rest) > 0; {
		count := 0
		for bytes := 0; count < min(len(rest), maxGroupStreams) && bytes < maxGroupBytes; count++ {
			bytes += len(h.rows[rest[count]].snapshot)
		}

		isStored := func(i int) bool { return h.rows[rest[i]].isStored }
		decoded := func(i int) (*row, error) { return h.decode(rest[i]) }
		if err := h.writeGroup(ctx, tx, count, isStored, decoded); err != nil {
			return fmt.Errorf("store %s: %w", h.Name(), err)
		}

		rest = rest[count:]
	}

	return nil
}

// decode returns a held row. It has no last event to reject, because the sink repeats the batches after any failure.
func (h *heldRows) decode(id streamID) (_ *row, err error) {
	held := h.rows[id]
	decoded := &row{streamID: id, created: held.created, last: &event.Recorded{}}
	decoded.Version, decoded.RecordedTime = held.version, held.updated
	decoded.State, err = h.List.Type.Codec.DecodeState(held.snapshot)
	return decoded, err
}
