package processor

import (
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// load returns the stream's current state from the overlay, the cache or the store. For a stream in the store, it
// replays the events after the latest snapshot. A stream that does not exist has version 0.
//
// If an event or a state cannot be decoded, or the aggregate panics on it, the error is event.ErrUndecodable or
// event.ErrUnknownType. Any other error means that the store is damaged.
func (p *partition) load(id event.StreamKey) (*loadedStream, error) {
	return p.loadObserved(id, func(*loadedStream) {})
}

// loadObserved is like load, and calls beforeEvent with the stream before each event that it replays.
func (p *partition) loadObserved(
	id event.StreamKey,
	beforeEvent func(*loadedStream),
) (stream *loadedStream, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			stream = nil
			err = fmt.Errorf("%w: load %s/%s: panic: %s", event.ErrUndecodable, p.typ.Name, id,
				usercode.RedactPanic(reason))
		}

		if err != nil && !isUnreadable(err) {
			p.damaged = true
		}
	}()
	if stream, ok := p.overlay.streams[id]; ok {
		return stream, nil
	}

	if stream, ok := p.cache.get(id); ok {
		p.cacheHits++
		return stream, nil
	}

	typ := p.typ
	if typ.Members != nil {
		typ, err = typ.RequireMember(id.In(typ.Name).Aggregate)
		if err != nil {
			return nil, err
		}
	}

	stream = &loadedStream{id: id, typ: typ}
	head, ok, err := p.store.Head(id)
	if err != nil {
		return nil, fmt.Errorf("load %s/%s: %w", p.typ.Name, id, err)
	}

	if head.Inline == nil {
		stream.Snapshot = typ.EmptySnapshot()
	}

	if !ok {
		stream.inlined = true
		return stream, nil
	}

	stream.head = head
	stream.storedVersion = head.Version
	stream.RecordedTime = time.Unix(0, head.RecordedTime).UTC()
	if head.Inline != nil {
		stream.bytes = len(head.Inline)
		stream.Version = head.Version
		stream.inlined = true
		stream.head.Inline = nil
		stream.State, err = typ.Codec.DecodeState(head.Inline)
		if err != nil {
			return nil, fmt.Errorf("load %s/%s: %w", p.typ.Name, id, err)
		}

		return stream, nil
	}

	p.storeReads++
	if head.Snapshot > 0 {
		found, err := p.store.Snapshot(id, func(b []byte) error {
			stream.bytes = len(b)
			stream.State, err = typ.Codec.DecodeState(b)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("load %s/%s: %w", p.typ.Name, id, err)
		}

		if !found {
			return nil, fmt.Errorf("load %s/%s: %w: no snapshot at version %d",
				p.typ.Name, id, event.ErrCorrupt, head.Snapshot)
		}

		stream.Version = head.Snapshot
	}

	if err := p.replay(stream, beforeEvent); err != nil {
		return nil, fmt.Errorf("load %s/%s: %w", p.typ.Name, id, err)
	}

	stream.RecordedTime = time.Unix(0, head.RecordedTime).UTC()
	return stream, nil
}
