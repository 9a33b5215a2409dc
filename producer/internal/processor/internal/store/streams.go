package store

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/cqrsflow/cqrsflow/event"
)

// Head is the metadata of a stream, which is available without replaying its events.
type Head struct {
	// Version is the stream's version. Snapshot is the version of its snapshot, or 0 if it has no snapshot.
	Version, Snapshot event.Version
	// Offset is the last event's offset in its topic.
	Offset int64
	// RecordedTime is the recorded time of the last event, and EffectiveMax is the latest effective time of any event.
	// Both are in nanoseconds since 1970.
	RecordedTime, EffectiveMax int64
	// Assignment is the last wire.StreamAssignment of the stream's events that is not empty.
	Assignment string
	// Inline is the encoded state at Version, if it is small. The stream then takes one read to load, and has neither a
	// snapshot nor events in the store.
	Inline []byte
}

// The flags of an encoded head, which indicate its optional fields.
const (
	hasInline = 1 << iota
	hasAssignment
)

// append appends the encoded head to b: the numbers, one byte of flags, the assignment and the inline state.
func (h *Head) append(b []byte) []byte {
	for _, n := range [...]int64{int64(h.Version), int64(h.Snapshot), h.Offset, h.RecordedTime, h.EffectiveMax} {
		b = binary.AppendVarint(b, n)
	}

	var flags byte
	if h.Inline != nil {
		flags = hasInline
	}

	if h.Assignment == "" {
		b = append(b, flags)
	} else {
		b = appendText(append(b, flags|hasAssignment), h.Assignment)
	}

	return append(b, h.Inline...)
}

// errUndecodableHead is the error of parseHead.
var errUndecodableHead = fmt.Errorf("%w: a local head", event.ErrUndecodable)

// parseHead reverses Head.append. The Inline field of the result shares its memory with data.
func parseHead(data []byte) (Head, error) {
	var head Head
	fields := [...]*int64{
		(*int64)(&head.Version), (*int64)(&head.Snapshot), &head.Offset, &head.RecordedTime,
		&head.EffectiveMax,
	}
	for _, field := range fields {
		value, size := binary.Varint(data)
		if size <= 0 {
			return head, errUndecodableHead
		}

		*field = value
		data = data[size:]
	}

	if len(data) == 0 || data[0]&^(hasInline|hasAssignment) != 0 {
		return head, errUndecodableHead
	}

	flags := data[0]
	data = data[1:]
	if flags&hasAssignment != 0 {
		assignment, rest, ok := cutText(data)
		if !ok {
			return head, errUndecodableHead
		}

		head.Assignment = string(assignment)
		data = rest
	}

	if flags&hasInline != 0 {
		head.Inline = data
	} else if len(data) > 0 {
		return head, errUndecodableHead
	}

	return head, nil
}

// cutText reverses appendText, and also returns the bytes after the text. Both results share their memory with data.
func cutText(data []byte) (text, rest []byte, ok bool) {
	text, size := protowire.ConsumeBytes(data)
	if size < 0 {
		return nil, nil, false
	}

	return text, data[size:], true
}

// orderedIterators reads streams in the order of their IDs, with iterators that stay open. Separate lookups would
// search the index again for each stream. The iterators do not see later writes.
type orderedIterators struct{ heads, events *pebble.Iterator }

// seek moves to a key and reports whether it exists. It tries the current and the next entry first, because in ordered
// reads one of them usually has the key.
func seek(it *pebble.Iterator, key []byte) bool {
	if it.Valid() && (bytes.Equal(it.Key(), key) || it.Next() && bytes.Equal(it.Key(), key)) {
		return true
	}

	return it.SeekGE(key) && bytes.Equal(it.Key(), key)
}

// WithOrderedReads calls f, which should read streams in the order of their IDs.
func (s *Store) WithOrderedReads(f func() error) (err error) {
	var iterators orderedIterators
	defer func() {
		s.ordered = nil
		for _, it := range []*pebble.Iterator{iterators.heads, iterators.events} {
			if it != nil {
				err = errors.Join(err, it.Close())
			}
		}
	}()
	iterators.heads, err = s.newKindIterator(kindHead)
	if err != nil {
		return err
	}

	iterators.events, err = s.newKindIterator(kindEvent)
	if err != nil {
		return err
	}

	s.ordered = &iterators
	return f()
}

// newKindIterator returns an iterator over the keys that begin with the letter kind.
func (s *Store) newKindIterator(kind byte) (*pebble.Iterator, error) {
	return s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{kind}, UpperBound: []byte{kind + 1}})
}

// WithRandomReads calls f, which may read streams in any order and does not see later writes. The reads share an
// iterator, because a separate lookup spends most of its time opening the tables. The iterator does not use the Bloom
// filters of Pebble's last level. Those filters take megabytes. If they did not fit in the cache, they would be read
// from disk again for each stream.
func (s *Store) WithRandomReads(f func() error) (err error) {
	s.heads, err = s.db.NewIter(nil)
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, s.heads.Close())
		s.heads = nil
	}()

	// Permanent entries are in other tables than heads, so one iterator would open a table for each lookup.
	s.permanent, err = s.newKindIterator(kindPermanent)
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, s.permanent.Close())
		s.permanent = nil
	}()
	return f()
}

// Head returns the head of a stream. Call it within WithOrderedReads or WithRandomReads.
func (s *Store) Head(id event.StreamKey) (head Head, ok bool, err error) {
	it := s.heads
	key := s.key(kindHead, id)
	if s.ordered != nil {
		it = s.ordered.heads
		ok = seek(it, key)
	} else {
		ok = it.SeekPrefixGE(key)
	}

	if !ok {
		return head, false, it.Error()
	}

	value, err := it.ValueAndErr()
	if err != nil {
		return head, false, err
	}

	head, err = parseHead(value)
	if err != nil {
		return head, false, err
	}

	head.Inline = bytes.Clone(head.Inline)
	return head, true, nil
}

// appendStored encodes the parts of an event that replaying needs.
func appendStored(b []byte, e *event.Envelope) []byte {
	b = binary.AppendVarint(b, e.RecordedTime.UnixNano())
	// The caller chooses this time. Nanoseconds alone would not cover the years 1 to 9999.
	b = binary.AppendVarint(b, e.Time.Unix())
	b = binary.AppendVarint(b, int64(e.Time.Nanosecond()))
	b = appendText(b, e.Type)
	b = appendText(b, e.ContentType)
	return append(b, e.Data...)
}

// cutTimes decodes the times at the start of an event that appendStored has encoded, and returns the other bytes.
func cutTimes(data []byte, envelope *event.Envelope) (rest []byte, ok bool) {
	var recorded, seconds, nanoseconds int64
	for _, number := range [...]*int64{&recorded, &seconds, &nanoseconds} {
		n, size := binary.Varint(data)
		if size <= 0 {
			return nil, false
		}

		*number = n
		data = data[size:]
	}

	envelope.RecordedTime = time.Unix(0, recorded).UTC()
	envelope.Time = time.Unix(seconds, nanoseconds).UTC()
	return data, true
}

// RaiseEffectiveMax includes the effective time of an event in EffectiveMax, which cannot exceed the year 2262.
func (h *Head) RaiseEffectiveMax(effective time.Time) {
	h.EffectiveMax = max(h.EffectiveMax, effective.Sub(time.Unix(0, 0)).Nanoseconds()) // Sub does not overflow.
}

// parseStored reverses appendStored. The Data field of the envelope shares its memory with data.
func parseStored(data []byte, envelope *event.Envelope) error {
	errUndecodable := fmt.Errorf("%w: a local event of stream %s", event.ErrUndecodable, envelope.Stream)
	data, ok := cutTimes(data, envelope)
	if !ok {
		return errUndecodable
	}

	for _, textField := range [...]*string{&envelope.Type, &envelope.ContentType} {
		text, rest, ok := cutText(data)
		if !ok {
			return errUndecodable
		}

		*textField = string(text)
		data = rest
	}

	envelope.Data = data
	return nil
}

// Events calls visit with the stream's stored events after the given version, oldest first. The envelope is reused.
func (s *Store) Events(id event.StreamKey, after event.Version, visit func(*event.Envelope) error) (err error) {
	lower := appendEventKey(nil, id, after+1)
	var it *pebble.Iterator
	if s.ordered != nil {
		it = s.ordered.events
	} else {
		upper := appendEventKey(nil, id, -1) // all bits set, so after every version
		it, err = s.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, it.Close()) }()
	}

	env := event.Envelope{Stream: id.In("").Stream}
	for valid := seek(it, lower); valid; valid = it.Next() {
		key := it.Key()
		if !bytes.Equal(key[:len(key)-versionLen], lower[:len(lower)-versionLen]) {
			break // the next stream
		}

		env.Version = event.Version(binary.BigEndian.Uint64(key[len(key)-versionLen:]))
		value, err := it.ValueAndErr()
		if err != nil {
			return err
		}

		if err := parseStored(value, &env); err != nil {
			return err
		}

		if err := visit(&env); err != nil {
			return err
		}
	}

	return it.Error()
}

// Snapshot calls f with the encoded state of the stream's snapshot, if it has one. f must not retain it.
func (s *Store) Snapshot(id event.StreamKey, f func([]byte) error) (found bool, err error) {
	return s.get(s.key(kindSnapshot, id), f)
}

// CountEvents returns the sum of the versions of all streams.
func (s *Store) CountEvents(ctx context.Context) (sum int64, err error) {
	err = s.scan([]byte{kindHead}, []byte{kindHead + 1}, func(_, value []byte) bool {
		if h, err := parseHead(value); err == nil {
			sum += int64(h.Version)
		}

		return ctx.Err() == nil
	})
	return sum, errors.Join(err, ctx.Err())
}

// Mark records that a stream has changed since a snapshot round began.
type Mark []byte

// FirstMark is the position before all marks.
func FirstMark() Cursor { return appendMark(nil, 0, "") }

// Stream returns the stream that has changed.
func (m Mark) Stream() event.StreamKey { return event.StreamKey(m[numberedPrefixLen:]) }

// Next returns the position after the mark.
func (m Mark) Next() Cursor { return append(Cursor(slices.Clip(m)), 0) }

// Changed returns at most maxMarks marks, beginning at the start cursor. It returns only marks of snapshot rounds that
// began before roundOffset, which is an offset in the events topic.
func (s *Store) Changed(start Cursor, roundOffset int64, maxMarks int) (marks []Mark, err error) {
	err = s.scan(start, appendMark(nil, roundOffset, ""), func(mark, _ []byte) bool {
		marks = append(marks, bytes.Clone(mark))
		return len(marks) < maxMarks
	})
	return marks, err
}

// MarksFrom is the position of the first mark of the streams that have changed since an offset in the events topic.
func MarksFrom(round int64) Cursor { return appendMark(nil, round, "") }

// Long is like Forgotten, for the streams that have at least SnapshotEvents events after their snapshot.
func (s *Store) Long(after event.StreamKey, limit int) ([]event.StreamKey, error) {
	return s.marked(kindLong, after, limit)
}

// UnmarkLong removes a stream from the results of Store.Long.
func (b *Batch) UnmarkLong(id event.StreamKey) { b.delete(appendKey(b.key[:0], kindLong, id)) }

// marked returns up to limit streams that have a key of the given kind, beginning after a stream.
func (s *Store) marked(kind byte, after event.StreamKey, limit int) (ids []event.StreamKey, err error) {
	lower := append(appendKey(nil, kind, after), 0)
	err = s.scan(lower, []byte{kind + 1}, func(mark, _ []byte) bool {
		ids = append(ids, event.StreamKey(mark[1:]))
		return len(ids) < limit
	})
	return ids, err
}
