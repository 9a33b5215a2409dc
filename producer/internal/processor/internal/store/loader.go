package store

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// ErrGap reports that an event does not follow the last one of its stream.
var ErrGap = fmt.Errorf("%w: version gap", event.ErrCorrupt)

// Loader collects the events that a restore reads from the log, sorts them by stream, and writes them into the store in
// that order, together with the checkpoint. Without sorting, looking up each event's stream in the store would take
// most of the time.
type Loader struct {
	// Checkpoint is written last.
	Checkpoint Checkpoint

	store *Store
	// fresh means that the store is rebuilt: its contents are ignored, and replaced as a whole.
	fresh bool
	// streams sorts the events by stream and version. accepted sorts the accepted commands by epoch and key.
	streams, accepted *sorter
	// permanent sorts the output of permanentWriter.
	permanent       *sorter
	permanentWriter permanentWriter
	key, value      []byte // reusable buffers
	remove          func() // removes the temporary files
}

const (
	// streamSortBytes and acceptedSortBytes are how many bytes a loader sorts in memory.
	streamSortBytes   = 16 << 20
	acceptedSortBytes = 8 << 20
	// loadBatch is the approximate size of the batches in which a small load is written.
	loadBatch = 2 << 20
)

// NewLoader returns a loader for the events after the checkpoint cp. It must be closed. Set fresh to rebuild the store
// from scratch.
func (s *Store) NewLoader(cp Checkpoint, fresh bool) (*Loader, error) {
	dir, remove, err := s.workspace()
	if err != nil {
		return nil, err
	}
	if fresh {
		s.filter = &filter{}
	}

	permanent := newSorter(dir, streamSortBytes)
	return &Loader{
		Checkpoint:      cp,
		store:           s,
		fresh:           fresh,
		remove:          remove,
		streams:         newSorter(dir, streamSortBytes),
		accepted:        newSorter(dir, acceptedSortBytes),
		permanent:       permanent,
		permanentWriter: permanentWriter{set: permanent.add},
	}, nil
}

// Close removes the temporary files.
func (l *Loader) Close() {
	l.streams.close()
	l.accepted.close()
	l.permanent.close()
	l.remove()
}

// Add adds an event.
func (l *Loader) Add(e *event.Envelope) error {
	l.key = append(l.key[:0], e.Key()...)
	l.key = append(l.key, 0)
	l.key = binary.BigEndian.AppendUint64(l.key, uint64(e.Version))

	l.value = binary.AppendVarint(l.value[:0], e.Offset)
	l.value = appendText(l.value, wire.StreamAssignment(e))
	l.value = appendStored(l.value, e)
	return l.streams.add(l.key, l.value)
}

// Remember adds a command to the deduplication window.
func (l *Loader) Remember(key CommandKey, accepted *Accepted) error {
	epoch := l.Checkpoint.assignEpoch(l.store.window, accepted)
	l.store.filter.add(key, epoch)
	l.key = appendAcceptedKey(l.key[:0], epoch, key)
	l.value = accepted.append(l.value[:0])
	return l.accepted.add(l.key, l.value)
}

// entryWriter is the destination of a loader's entries: a batchWriter or a tableWriter.
type entryWriter interface {
	Set(key, value []byte, _ *pebble.WriteOptions) error
}

// Load writes everything into the store. If it fails, the store must be rebuilt.
func (l *Loader) Load(ctx context.Context) error {
	large := l.fresh || len(l.streams.runs) > 0
	withReads := l.store.WithRandomReads // its Bloom filters are faster for the few streams of a small load
	if large {
		withReads = l.store.WithOrderedReads
	}

	err := l.store.write(ctx, l.streams.dir, large, l.fresh, func(to entryWriter) error {
		return withReads(func() error { return l.write(ctx, to) })
	})
	if err != nil {
		return err
	}

	l.store.markDirty()
	return expire(l.store.db, l.Checkpoint.Epoch)
}

// write calls fill, which must set entries in the order of their keys, and adds these entries to the store.
//
// If large is false, the entries are written in batches, which need no files. If large is true, they are written as
// sorted tables in dir. Only in that case, replace determines whether the tables replace the store's contents.
func (s *Store) write(ctx context.Context, dir string, large, replace bool, fill func(entryWriter) error) error {
	if !large {
		batches := &batchWriter{db: s.db}
		if err := fill(batches); err != nil {
			return err
		}

		return batches.commit()
	}

	tables := &tableWriter{store: s, dir: dir}
	if err := fill(tables); err != nil {
		return errors.Join(err, tables.close())
	}

	return tables.ingest(ctx, replace)
}

// write writes the streams, then the accepted commands, and finally the checkpoint.
func (l *Loader) write(ctx context.Context, to entryWriter) error {
	// cancelCheckEntries is the number of entries between two checks of the context.
	const cancelCheckEntries = 4096

	writer := streamWriter{l: l, to: to}
	count := 0
	err := l.streams.each(func(key, value []byte) error {
		count++
		if count%cancelCheckEntries == 0 && ctx.Err() != nil {
			return ctx.Err()
		}

		return writer.add(key, value)
	})
	if err != nil {
		return err
	}

	if err := writer.end(); err != nil {
		return err
	}

	err = l.accepted.eachLatest(func(key, value []byte) error { // a command can be read twice
		if Expired(epochIn(key), l.Checkpoint.Epoch) {
			return nil
		}

		return to.Set(key, value, nil)
	})
	if err != nil {
		return err
	}

	if err := l.permanentWriter.flush(); err != nil {
		return err
	}

	if err := writeLatest(ctx, l.permanent, to); err != nil {
		return err
	}

	return to.Set([]byte{kindCheckpoint}, l.Checkpoint.append(nil), nil)
}

// writeLatest writes the last entry of each key in a sorter.
func writeLatest(ctx context.Context, entries *sorter, to entryWriter) error {
	return entries.eachLatest(func(key, value []byte) error {
		if err := ctx.Err(); err != nil {
			return err
		}

		return to.Set(key, value, nil)
	})
}

// streamWriter writes the sorted events of a Loader, and updates the head of each stream after its last event.
type streamWriter struct {
	l  *Loader
	to entryWriter
	// id and head are the key and the head of the current stream. storedVersion is its version before this load.
	id            []byte
	head          Head
	storedVersion event.Version
	// forgotten means that the current stream has been marked for its Forgotten event.
	forgotten bool
	// scratch and value are buffers.
	scratch, value []byte
}

// add adds the next event of a stream, with the key that it was sorted by.
func (s *streamWriter) add(key, value []byte) error {
	id := key[:len(key)-1-versionLen] // without the zero byte and the version
	if !bytes.Equal(id, s.id) {
		if err := s.end(); err != nil {
			return err
		}

		s.id = append(s.id[:0], id...)
		s.head = Head{}
		s.forgotten = false
		if !s.l.fresh {
			var err error
			s.head, _, err = s.l.store.Head(event.StreamKey(id))
			if err != nil {
				return err
			}
		}

		s.storedVersion = s.head.Version
	}

	return s.event(event.Version(binary.BigEndian.Uint64(key[len(key)-versionLen:])), value)
}

// event writes an event of the current stream, and updates the head in memory. Loader.Add has encoded the value.
func (s *streamWriter) event(version event.Version, value []byte) error {
	offset, n := binary.Varint(value)
	assignment, stored, _ := cutText(value[n:])
	head := &s.head
	if version <= head.Version && offset <= head.Offset {
		return nil // the store already contains the event
	}

	if version != head.Version+1 {
		return fmt.Errorf("%w: stream %s has version %d at offset %d after version %d at offset %d",
			ErrGap, s.id, version, offset, head.Version, head.Offset)
	}

	if head.Inline != nil { // from now on, the stream has a snapshot and events
		if err := s.snapshot(); err != nil {
			return err
		}
	}

	// The mark precedes the head, because a repeated load skips the events that the head includes.
	if s.l.store.Personal && !s.forgotten && isForgotten(stored) {
		s.forgotten = true
		if err := s.to.Set(appendKey(s.scratch[:0], kindForgotten, s.id), nil, nil); err != nil {
			return err
		}
	}

	s.scratch = appendEventKey(s.scratch[:0], s.id, version)
	if err := s.to.Set(s.scratch, stored, nil); err != nil {
		return err
	}

	var times event.Envelope
	cutTimes(stored, &times)
	head.Version = version
	head.Offset = offset
	head.RecordedTime = times.RecordedTime.UnixNano()
	head.RaiseEffectiveMax(times.Time)
	if len(assignment) > 0 && string(assignment) != head.Assignment { // the comparison avoids an allocation
		head.Assignment = string(assignment)
	}

	return nil
}

// snapshot moves the current stream's inline state from its head to a snapshot entry.
func (s *streamWriter) snapshot() error {
	state := s.head.Inline
	s.head.Snapshot = s.head.Version
	s.head.Inline = nil
	return s.to.Set(appendKey(s.scratch[:0], kindSnapshot, s.id), state, nil)
}

// end marks the current stream as changed, and writes its head. The head may be unchanged if the store was built from
// snapshots, because a snapshot can already include events that are newer than the end of its snapshot round.
func (s *streamWriter) end() error {
	if len(s.id) == 0 {
		return nil
	}

	s.scratch = appendMark(s.scratch[:0], s.l.Checkpoint.Round, s.id)
	if err := s.to.Set(s.scratch, nil, nil); err != nil || s.head.Version == s.storedVersion {
		return err
	}

	// Mark the stream as unindexed before writing its head. If the load is interrupted and repeated, it skips a stream
	// whose head is up to date, so the mark would be missing.
	if indexes := s.l.store.Indexes; indexes != nil && indexes(event.StreamKey(s.id)) {
		s.scratch = appendKey(s.scratch[:0], kindUnindexed, s.id)
		s.value = binary.AppendVarint(s.value[:0], int64(s.storedVersion))
		if err := s.to.Set(s.scratch, s.value, nil); err != nil {
			return err
		}
	}

	if limit := s.l.store.SnapshotEvents; limit > 0 && s.head.Version-s.head.Snapshot >= limit {
		s.scratch = appendKey(s.scratch[:0], kindLong, s.id)
		if err := s.to.Set(s.scratch, nil, nil); err != nil {
			return err
		}
	}

	s.scratch = appendKey(s.scratch[:0], kindHead, s.id)
	s.value = s.head.append(s.value[:0])
	return s.to.Set(s.scratch, s.value, nil)
}

// batchWriter writes entries in batches of about loadBatch bytes. If a restore is interrupted between two batches, the
// next restore finds the written events and skips them.
type batchWriter struct {
	db    *pebble.DB
	batch *pebble.Batch
}

// Set adds an entry.
func (b *batchWriter) Set(key, value []byte, o *pebble.WriteOptions) error {
	if b.batch != nil && b.batch.Len() > loadBatch {
		if err := b.commit(); err != nil {
			return err
		}
	}

	if b.batch == nil {
		b.batch = b.db.NewBatch()
	}

	return b.batch.Set(key, value, o)
}

// commit writes the current batch, if there is one.
func (b *batchWriter) commit() error {
	batch := b.batch
	b.batch = nil
	if batch == nil {
		return nil
	}

	return errors.Join(batch.Commit(pebble.NoSync), batch.Close())
}
