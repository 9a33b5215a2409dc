package processor

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cqrsflow/cqrsflow/event"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// baseline builds a store as of the last complete round of snapshots, from the snapshots topic. The store then continues
// like any other that is behind the log.
//
// Entries are sorted in memory, and each run becomes tables of its own. Pebble looks for an entry in the latest tables
// first, so nothing has to be merged here. The first round after a long log is in order anyway.
type baseline struct {
	p *partition
	// cp is what the store reflects, once marker is known.
	cp checkpoint
	// marker is that of the last complete round; nil for none.
	marker *cqrsflowv1.CheckpointMarker
	// pages has the checksums of the pages that were read.
	pages map[uint32]bool
	// streams has heads and snapshots, known the accepted commands.
	streams, known *sorter
	tables         *tables
	key, value     []byte
	remove         func()
}

// newBaseline returns a baseline that must be closed.
func newBaseline(p *partition, cp checkpoint) (*baseline, error) {
	dir, remove, err := p.store.workspace()
	if err != nil {
		return nil, err
	}
	return &baseline{p: p, cp: cp, remove: remove, pages: map[uint32]bool{}, tables: &tables{store: p.store, dir: dir},
		streams: newSorter(dir, math.MaxInt32), known: newSorter(dir, math.MaxInt32)}, nil
}

func (b *baseline) close() error {
	err := b.tables.close()
	b.streams.close()
	b.known.close()
	b.remove()
	return err
}

// snapshot adds a stream's state. Later ones replace earlier ones.
func (b *baseline) snapshot(id event.StreamID, h head, state []byte) error {
	h.Snapshot = h.Version
	if len(state) > max(0, b.p.limits.inline) {
		b.key = append(append(b.key[:0], kSnapshot), id...)
		if err := b.add(b.streams, sortedStreams, state); err != nil {
			return err
		}
	} else if h.Inline = state; state == nil {
		h.Inline = []byte{}
	}
	b.key = append(append(b.key[:0], kHead), id...)
	b.value = h.append(b.value[:0])
	return b.add(b.streams, sortedStreams, b.value)
}

// add adds an entry with the current key. Once the sorter has that many bytes, they become tables.
func (b *baseline) add(s *sorter, most int, value []byte) error {
	if len(s.buf) >= most {
		if err := b.flush(s); err != nil {
			return err
		}
	}
	return s.add(b.key, value)
}

func (b *baseline) flush(s *sorter) error {
	err := s.last(func(key, value []byte) error { return b.tables.Set(key, value, nil) })
	s.reset()
	return errors.Join(err, b.tables.cut())
}

// load replaces the store.
func (b *baseline) load(ctx context.Context) error {
	err := errors.Join(b.flush(b.streams), b.flush(b.known), setMarker(b.tables, b.marker), b.tables.Set([]byte{kBaseline}, nil, nil))
	if err == nil { // last, because the store counts once it has a checkpoint
		err = b.tables.Set([]byte{kCheckpoint}, b.cp.append(nil), nil)
	}
	if err == nil {
		err = b.tables.ingest(ctx, true)
	}
	if err == nil {
		err = expire(b.p.store.db, b.cp.Epoch)
	}
	if err != nil {
		return fmt.Errorf("restore %s from snapshots: %w", b.p, err)
	}
	b.p.cp = b.cp
	return nil
}

// checkBaseline returns errGap if the store was built from snapshots that lacked something. The store must have caught up with
// the log, because snapshots can be newer than their marker.
//
// A round has only what has changed, and its owner does not notice if the topic loses earlier ones. But versions have no gaps, so
// their sum is the number of events.
func (p *partition) checkBaseline(ctx context.Context) error {
	unchecked, err := p.store.get([]byte{kBaseline}, func([]byte) error { return nil })
	if err != nil || !unchecked {
		return err
	}
	var sum int64
	err = p.store.scan([]byte{kHead}, []byte{kHead + 1}, func(_, value []byte) bool {
		if h, err := parseHead(value); err == nil {
			sum += int64(h.Version)
		}
		return ctx.Err() == nil
	})
	if err = errors.Join(err, ctx.Err()); err != nil {
		return fmt.Errorf("restore %s: count its events: %w", p, err)
	}
	if sum != p.cp.Events {
		return fmt.Errorf("%w: with the snapshots in %s/%d, the streams have %d of %d events", errGap, p.topics.Snapshots, p.number, sum, p.cp.Events)
	}
	return p.store.db.Delete([]byte{kBaseline}, pebble.NoSync)
}
