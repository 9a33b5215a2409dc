package store

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cqrsflow/cqrsflow/event"
)

// Batch changes the store atomically. Its methods return no errors. Instead, Commit returns the first error that
// occurred.
type Batch struct {
	// Checkpoint is written with the changes.
	Checkpoint Checkpoint

	store      *Store
	batch      *pebble.Batch
	permanent  permanentWriter
	epoch      int64  // the deduplication window's epoch before the batch
	key, value []byte // reusable buffers
	err        error  // the first error
}

// NewBatch returns a batch for the changes after the checkpoint cp. It must be closed.
func (s *Store) NewBatch(cp Checkpoint) *Batch {
	return &Batch{Checkpoint: cp, store: s, batch: s.db.NewBatch(), epoch: cp.Epoch}
}

// keepFirstError records err for Commit, unless an earlier operation has failed.
func (b *Batch) keepFirstError(err error) {
	if b.err == nil {
		b.err = err
	}
}

func (b *Batch) set(key, value []byte) {
	b.key = key // reuse the buffer for the next key
	b.keepFirstError(b.batch.Set(key, value, nil))
}

func (b *Batch) delete(key []byte) {
	b.key = key // reuse the buffer for the next key
	b.keepFirstError(b.batch.Delete(key, nil))
}

// PutHead sets a stream's metadata.
func (b *Batch) PutHead(id event.StreamKey, h *Head) {
	b.value = h.append(b.value[:0])
	b.set(appendKey(b.key[:0], kindHead, id), b.value)
}

// PutEvent adds an event that is newer than its stream's snapshot.
func (b *Batch) PutEvent(id event.StreamKey, e *event.Envelope) {
	b.value = appendStored(b.value[:0], e)
	b.set(appendEventKey(b.key[:0], id, e.Version), b.value)
}

// DeleteEvents deletes a stream's events with versions in (after, through].
func (b *Batch) DeleteEvents(id event.StreamKey, after, through event.Version) {
	for v := after + 1; v <= through; v++ {
		b.delete(appendEventKey(b.key[:0], id, v))
	}
}

// PutSnapshot sets a stream's snapshot to an encoded state.
func (b *Batch) PutSnapshot(id event.StreamKey, state []byte) {
	b.set(appendKey(b.key[:0], kindSnapshot, id), state)
}

// DeleteSnapshot deletes a stream's snapshot.
func (b *Batch) DeleteSnapshot(id event.StreamKey) { b.delete(appendKey(b.key[:0], kindSnapshot, id)) }

// Mark marks a stream as changed since the last snapshot round began (see Checkpoint.Round).
func (b *Batch) Mark(id event.StreamKey) { b.set(appendMark(b.key[:0], b.Checkpoint.Round, id), nil) }

// Unmark deletes the marks of changed streams in the range [from, to), except for those listed in keep.
func (b *Batch) Unmark(from, to Cursor, keep []Mark) {
	if !bytes.Equal(from, to) {
		b.keepFirstError(b.batch.DeleteRange(from, to, nil))
	}

	for _, mark := range keep {
		b.set(append(b.key[:0], mark...), nil)
	}
}

// Remember adds a command to the deduplication window.
func (b *Batch) Remember(key CommandKey, accepted *Accepted) {
	epoch := b.Checkpoint.assignEpoch(b.store.window, accepted)
	b.value = accepted.append(b.value[:0])
	b.set(appendAcceptedKey(b.key[:0], epoch, key), b.value)
	b.store.filter.add(key, epoch)
}

// SetNote sets the value of a Note.
func (b *Batch) SetNote(n Note, value []byte) { b.set(append(b.key[:0], byte(n)), value) }

// Commit applies the changes. They reach the disk later, see Store.FlushDue.
func (b *Batch) Commit() error {
	if b.Checkpoint.Epoch != b.epoch {
		// A new epoch has begun, so the oldest commands leave the deduplication window.
		b.keepFirstError(expire(b.batch, b.Checkpoint.Epoch))
	}

	b.keepFirstError(b.permanent.flush())
	b.set(append(b.key[:0], kindCheckpoint), b.Checkpoint.append(b.value[:0]))
	if b.err != nil {
		return b.err
	}

	b.store.markDirty()
	return b.batch.Commit(pebble.NoSync)
}

// Close releases the batch's memory.
func (b *Batch) Close() error { return b.batch.Close() }
