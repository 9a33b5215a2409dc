package audit

import (
	"context"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// HistoryName is the name of the read model that is a copy of all events.
var HistoryName = consumerserver.HistoryProjection().Model.Name()

// historyCopy is a snapshot of the history of one log.
type historyCopy struct {
	// ends contains the checkpoint of each partition.
	ends   map[int32]int64
	events *cursor[event.Envelope]
	close  func()
}

// openHistory takes the snapshot, whose function close must be called.
func openHistory(ctx context.Context, store *consumerserver.Store, log string) (*historyCopy, error) {
	snapshot, err := store.OpenSnapshot(ctx, consumerserver.HistoryProjection().Model)
	if err != nil {
		return nil, err
	}

	copied := &historyCopy{ends: map[int32]int64{}}
	for _, checkpoint := range snapshot.Ends {
		if checkpoint.Aggregate == log {
			copied.ends[checkpoint.Partition] = checkpoint.Next
		}
	}

	reading, cancel := context.WithCancel(ctx)
	schema := store.Version(HistoryName, snapshot.Version)
	copied.events = newCursor(readstore.EventsOfLog(reading, snapshot.Tx, schema, log))
	copied.close = func() {
		cancel() // otherwise the remaining rows would be read
		copied.events.stop()
		snapshot.Close(ctx)
	}
	return copied, nil
}

// noHistory returns a history that has read nothing, so that the other sources can be compared without it.
func noHistory() *historyCopy {
	events := newCursor(func(func(*event.Envelope, error) bool) {})
	return &historyCopy{events: events, close: events.stop}
}
