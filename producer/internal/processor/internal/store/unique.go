package store

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cqrsflow/cqrsflow/event"
)

// The unique index lists the streams that may have a value. An entry is only a hint, which the processor checks against
// the stream's state. So an entry that an interrupted restore leaves behind does no harm.

// ValueKey identifies a value of a unique field within its tenant and aggregate type. It is 128 bits of SHA-256.
type ValueKey [16]byte

// Claim is a value that a stream has in a unique field. Field is the field's path, which is only used to report
// duplicates.
type Claim struct {
	Value ValueKey
	Field string
	// Released means that the stream no longer has the value.
	Released bool
}

// appendClaim appends the key of an entry of the unique index.
func appendClaim[ID ~string | ~[]byte](b []byte, v ValueKey, id ID) []byte {
	return append(append(append(b, kindClaim), v[:]...), id...)
}

// Claim adds an entry to the unique index: the stream now has the value.
func (b *Batch) Claim(v ValueKey, id event.StreamKey) { b.set(appendClaim(b.key[:0], v, id), nil) }

// Release deletes an entry from the unique index: the stream no longer has the value.
func (b *Batch) Release(v ValueKey, id event.StreamKey) { b.delete(appendClaim(b.key[:0], v, id)) }

// Claimants returns the streams that may have a value. Call it within WithRandomReads.
func (s *Store) Claimants(v ValueKey) (ids []event.StreamKey, err error) {
	s.buf = appendClaim(s.buf[:0], v, "")
	it := s.heads
	for valid := it.SeekGE(s.buf); valid && bytes.HasPrefix(it.Key(), s.buf); valid = it.Next() {
		ids = append(ids, event.StreamKey(it.Key()[len(s.buf):]))
	}

	return ids, it.Error()
}

// Reindex updates the unique index for the streams that loaders have written since the last call.
//
// The claimsOf function returns the unique values of a stream, and those that it has released since a version. It
// returns false if the stream cannot be read at present. Such a stream is tried again in the next call of Reindex. The
// onDuplicate function is called for each stream that has the same value as the previous stream in the index.
//
// The entries are sorted first, because they arrive in the order of the streams, which is a random order of index keys.
func (s *Store) Reindex(
	ctx context.Context,
	claimsOf func(id event.StreamKey, since event.Version) ([]Claim, bool, error),
	onDuplicate func(field string, first, second event.StreamKey),
) error {
	dir, remove, err := s.workspace()
	if err != nil {
		return err
	}
	defer remove()
	sorted := newSorter(dir, streamSortBytes)
	defer sorted.close()
	var unreadable []event.StreamKey
	var scanErr error
	var key []byte
	anyUnindexed := false
	err = s.WithOrderedReads(func() error {
		return s.scan([]byte{kindUnindexed}, []byte{kindUnindexed + 1}, func(mark, value []byte) bool {
			id := event.StreamKey(mark[1:])
			since, _ := binary.Varint(value) // 0 if the value is empty
			streamClaims, ok, err := claimsOf(id, event.Version(since))
			anyUnindexed = true
			if !ok {
				unreadable = append(unreadable, id)
			}

			for _, c := range streamClaims {
				key = appendClaim(key[:0], c.Value, id)
				if c.Released {
					err = errors.Join(err, s.db.Delete(key, pebble.NoSync))
				} else {
					err = errors.Join(err, sorted.add(key, []byte(c.Field)))
				}
			}

			scanErr = errors.Join(err, ctx.Err())
			return scanErr == nil
		})
	})
	err = errors.Join(err, scanErr)
	if err != nil || !anyUnindexed {
		return err
	}

	const prefixLen = 1 + len(ValueKey{})
	key = key[:0]
	large := len(sorted.runs) > 0
	const replaceContents = false
	err = s.write(ctx, dir, large, replaceContents, func(to entryWriter) error {
		return sorted.each(func(nextKey, field []byte) error {
			if len(key) > 0 && bytes.Equal(key[:prefixLen], nextKey[:prefixLen]) {
				onDuplicate(string(field), event.StreamKey(key[prefixLen:]), event.StreamKey(nextKey[prefixLen:]))
			}

			key = append(key[:0], nextKey...)
			return to.Set(nextKey, nil, nil)
		})
	})
	if err != nil {
		return err
	}

	// Delete the marks of all unindexed streams, except for the streams that could not be read.
	batch := s.db.NewBatch()
	err = batch.DeleteRange([]byte{kindUnindexed}, []byte{kindUnindexed + 1}, nil)
	for _, id := range unreadable {
		err = errors.Join(err, batch.Set(appendKey(nil, kindUnindexed, id), nil, nil))
	}

	s.markDirty()
	if err != nil {
		return errors.Join(err, batch.Close())
	}

	err = batch.Commit(pebble.NoSync)
	return errors.Join(err, batch.Close())
}
