package store

import (
	"bytes"
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cqrsflow/cqrsflow/event"
)

// The unique index lists the streams that may have a value. An entry is only a hint, which the processor checks against
// the stream's state. So a restore only has to add entries, and does not need the values that a stream had before the
// restored events.

// ValueKey identifies a value of a unique field within its tenant and aggregate type. It is 128 bits of SHA-256.
type ValueKey [16]byte

// Claim is an entry of the unique index. Field is only for reports.
type Claim struct {
	Value ValueKey
	Field string
}

func appendClaim[ID ~string | ~[]byte](b []byte, v ValueKey, id ID) []byte {
	return append(append(append(b, kClaim), v[:]...), id...)
}

// Claim adds an entry.
func (b *Batch) Claim(v ValueKey, id event.StreamKey) { b.set(appendClaim(b.key[:0], v, id), nil) }

// Release deletes an entry.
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

// Reindex adds the entries of the streams that loaders have written since the last call. claims returns the entries of
// a stream, or false if the stream cannot be read at present. Such a stream is tried again in the next call. duplicate
// is called for each stream that has the same value as the previous stream in the index.
//
// The entries are sorted first, because they arrive in the order of the streams, which is a random order of index keys.
func (s *Store) Reindex(
	ctx context.Context,
	claims func(event.StreamKey) ([]Claim, bool, error),
	duplicate func(field string, a, batch event.StreamKey),
) error {
	dir, remove, err := s.workspace()
	if err != nil {
		return err
	}
	defer remove()
	sorted := newSorter(dir, streamSortBytes)
	defer sorted.close()
	var unread []event.StreamKey
	var failed error
	var key []byte
	found := false
	err = s.WithOrderedReads(func() error {
		return s.scan([]byte{kUnindexed}, []byte{kUnindexed + 1}, func(mark, _ []byte) bool {
			id := event.StreamKey(mark[1:])
			all, ok, err := claims(id)
			found = true
			if !ok {
				unread = append(unread, id)
			}

			for _, c := range all {
				key = appendClaim(key[:0], c.Value, id)
				err = errors.Join(err, sorted.add(key, []byte(c.Field)))
			}

			failed = errors.Join(err, ctx.Err())
			return failed == nil
		})
	})
	err = errors.Join(err, failed)
	if err != nil || !found {
		return err
	}

	const prefixLen = 1 + len(ValueKey{})
	key = key[:0]
	err = s.write(ctx, dir, len(sorted.runs) > 0, false, func(to entryWriter) error {
		return sorted.each(func(next, field []byte) error {
			if len(key) > 0 && bytes.Equal(key[:prefixLen], next[:prefixLen]) {
				duplicate(string(field), event.StreamKey(key[prefixLen:]), event.StreamKey(next[prefixLen:]))
			}

			key = append(key[:0], next...)
			return to.Set(next, nil, nil)
		})
	})
	if err != nil {
		return err
	}

	batch := s.db.NewBatch()
	err = batch.DeleteRange([]byte{kUnindexed}, []byte{kUnindexed + 1}, nil)
	for _, id := range unread {
		err = errors.Join(err, batch.Set(appendKey(nil, kUnindexed, id), nil, nil))
	}

	s.markDirty()
	if err != nil {
		return errors.Join(err, batch.Close())
	}

	err = batch.Commit(pebble.NoSync)
	return errors.Join(err, batch.Close())
}
