package processor

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// replay applies the events after a stream's latest snapshot to its state. It calls beforeEvent before each event.
func (p *partition) replay(stream *loadedStream, beforeEvent func(*loadedStream)) error {
	err := p.store.Events(stream.id, stream.head.Snapshot, func(e *event.Envelope) (err error) {
		beforeEvent(stream)
		stream.bytes += len(e.Data)
		stream.Snapshot, err = stream.typ.Extend(stream.Snapshot, e)
		return err
	})
	if err != nil {
		return err
	}

	if stream.Version != stream.head.Version {
		return fmt.Errorf("%w: the store has events up to version %d of %d",
			event.ErrCorrupt, stream.Version, stream.head.Version)
	}

	return nil
}
