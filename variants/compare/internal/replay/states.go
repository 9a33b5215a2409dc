package replay

import (
	"container/list"
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// entry is a stream, with its state under each variant and its sums of the metrics. Both variants have the same state
// until they diverge.
type entry struct {
	stream    event.StreamKey
	typ       *aggregates.Type
	snapshots [2]aggregates.Snapshot
	// split reports that the variants have diverged. Until then, only the first snapshot is used.
	split bool
	// differsFromLive reports that the control's state differs from the live state, with Diverge.
	differsFromLive bool
	// assigned reports that the stream has been assigned to a variant of an experiment.
	assigned bool
	// broken is the reason why the events cannot be folded. The commands of such a stream are skipped.
	broken string
	// sums contains the sums of each metric. It is nil if no command of the stream has been compared.
	sums []sums
	// bytes is the estimated memory of the states. inBatch reports that the entry is part of the current batch.
	bytes   int
	inBatch bool
}

// snapshot returns the state under the variant on the given side.
func (e *entry) snapshot(side int) aggregates.Snapshot {
	if e.split {
		return e.snapshots[side]
	}

	return e.snapshots[control]
}

// snapshotCount returns the number of snapshots in use.
func (e *entry) snapshotCount() int {
	if e.split {
		return 2
	}

	return 1
}

// states stores the streams of a partition. The most recently used streams are in memory, up to limit bytes. The others
// are encoded in a Pebble database in a temporary folder. It is not safe for concurrent use.
type states struct {
	typ     *aggregates.Type
	metrics int // the number of metrics
	limit   int // the memory limit, in bytes
	used    int // the estimated memory of the entries, in bytes
	entries map[event.StreamKey]*list.Element
	order   list.List // front: most recently used

	tempDB
	scratch []byte // a buffer that is reused for encoding
}

// entryOverhead is the approximate memory of an entry without its states.
const entryOverhead = 400

func newStates(t *aggregates.Type, metrics int, limit int64) *states {
	const bufferBytes = 2 << 20 // There is one database for each partition.
	return &states{
		typ: t, metrics: metrics, limit: int(limit), entries: map[event.StreamKey]*list.Element{},
		tempDB: tempDB{bufferBytes: bufferBytes},
	}
}

// get returns the entry of a stream, or a new one if there is none.
func (s *states) get(id event.StreamKey) (*entry, error) {
	if element, ok := s.entries[id]; ok {
		s.order.MoveToFront(element)
		return element.Value.(*entry), nil
	}

	stream := &entry{stream: id, typ: s.typ.Member(id.In(s.typ.Name).Aggregate)}
	found, err := s.load(stream)
	if err != nil {
		return nil, fmt.Errorf("state of %s/%s: %w", s.typ.Name, id, err)
	}

	if stream.typ == nil {
		stream.broken = "its aggregate type is not registered"
	} else if !found {
		stream.snapshots[control] = stream.typ.EmptySnapshot()
	}

	s.entries[stream.stream] = s.order.PushFront(stream)
	s.used += stream.bytes + entryOverhead
	return stream, nil
}

// load fills e from the temporary database, and reports whether the stream was stored there.
func (s *states) load(e *entry) (found bool, err error) {
	value, err := s.tempDB.get([]byte(e.stream))
	if value == nil || err != nil {
		return false, err
	}

	return true, s.decode(value, e)
}

// decodedSizeFactor is the ratio of the memory that an event takes in a state to its encoded size. It was measured
// with the orders of the sample shop.
const decodedSizeFactor = 4

// grow records that an event of n bytes was added to a stream.
func (s *states) grow(e *entry, n int) {
	e.bytes += decodedSizeFactor * n
	s.used += decodedSizeFactor * n
}

// trim moves the least recently used entries out of memory until the rest fit. It must only be called between
// batches, because tasks refer to entries.
func (s *states) trim() error {
	for s.used > s.limit && s.order.Len() > 0 {
		el := s.order.Back()
		e := el.Value.(*entry)
		if err := s.spill(e); err != nil {
			return fmt.Errorf("state of %s/%s: %w", s.typ.Name, e.stream, err)
		}

		s.order.Remove(el)
		delete(s.entries, e.stream)
		s.used -= e.bytes + entryOverhead
	}

	return nil
}

// spill writes an entry to the temporary database.
func (s *states) spill(stream *entry) (err error) {
	if s.scratch, err = s.encode(s.scratch[:0], stream); err != nil {
		return err
	}

	return s.set([]byte(stream.stream), s.scratch)
}

// The flags in the first byte of an encoded entry.
const (
	flagSplit byte = 1 << iota
	flagSums
	flagBroken
	flagDiffersFromLive
	flagAssigned
)

// encode appends an entry to buf: first the flags, then the version, recorded time and state of each snapshot in use,
// and then the sums. A broken entry consists of the flags and the reason.
func (s *states) encode(buf []byte, stream *entry) ([]byte, error) {
	var flags byte
	if stream.split {
		flags |= flagSplit
	}
	if stream.sums != nil {
		flags |= flagSums
	}
	if stream.differsFromLive {
		flags |= flagDiffersFromLive
	}
	if stream.assigned {
		flags |= flagAssigned
	}

	if stream.broken != "" {
		buf = append(buf, flags|flagBroken)
		return append(buf, stream.broken...), nil
	}

	buf = append(buf, flags)
	for i := range stream.snapshotCount() {
		snap := &stream.snapshots[i]
		data, err := stream.typ.Codec.EncodeState(nil, snap.State)
		if err != nil {
			return buf, err
		}

		buf = appendSnapshot(buf, *snap, data)
	}

	for i := range stream.sums {
		for _, v := range stream.sums[i] {
			buf = binary.LittleEndian.AppendUint64(buf, math.Float64bits(v))
		}
	}

	return buf, nil
}

// decode fills an entry from the bytes that encode has written.
func (s *states) decode(buf []byte, stream *entry) error {
	flags := buf[0]
	buf = buf[1:]
	if flags&flagBroken != 0 {
		stream.broken = string(buf)
		return nil
	}

	stream.differsFromLive = flags&flagDiffersFromLive != 0
	stream.assigned = flags&flagAssigned != 0
	stream.split = flags&flagSplit != 0
	for i := range stream.snapshotCount() {
		var state []byte
		var err error
		stream.snapshots[i], state, buf = cutSnapshot(buf)
		if stream.snapshots[i].State, err = stream.typ.Codec.DecodeState(state); err != nil {
			return err
		}

		stream.bytes += decodedSizeFactor * len(state)
	}

	if flags&flagSums != 0 {
		stream.sums = make([]sums, s.metrics)
		for i := range stream.sums {
			for k := range stream.sums[i] {
				stream.sums[i][k] = math.Float64frombits(binary.LittleEndian.Uint64(buf))
				buf = buf[8:]
			}
		}
	}

	return nil
}

// appendSnapshot appends the version and the recorded time of a snapshot, and an encoded state.
func appendSnapshot(buf []byte, snapshot aggregates.Snapshot, state []byte) []byte {
	buf = binary.AppendUvarint(buf, uint64(snapshot.Version))
	buf = binary.AppendVarint(buf, snapshot.RecordedTime.UnixMicro())
	buf = binary.AppendUvarint(buf, uint64(len(state)))
	return append(buf, state...)
}

// cutSnapshot reverses appendSnapshot. The snapshot has no State.
func cutSnapshot(buf []byte) (snapshot aggregates.Snapshot, state, rest []byte) {
	version, n := binary.Uvarint(buf)
	buf = buf[n:]
	micros, n := binary.Varint(buf)
	buf = buf[n:]
	size, n := binary.Uvarint(buf)
	buf = buf[n:]

	snapshot.Version = event.Version(version)
	if version > 0 {
		snapshot.RecordedTime = time.UnixMicro(micros).UTC()
	}

	return snapshot, buf[:size:size], buf[size:]
}
