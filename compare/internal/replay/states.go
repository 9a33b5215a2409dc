package replay

import (
	"bytes"
	"container/list"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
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
	metrics int
	limit   int
	used    int
	entries map[event.StreamKey]*list.Element
	order   list.List // front: most recently used

	dir     string
	db      *pebble.DB
	scratch []byte
}

// entryOverhead is the approximate memory of an entry without its states.
const entryOverhead = 400

func newStates(t *aggregates.Type, metrics int, limit int64) *states {
	return &states{typ: t, metrics: metrics, limit: int(limit), entries: map[event.StreamKey]*list.Element{}}
}

// get returns the entry of a stream, or a new one if there is none.
func (s *states) get(id event.StreamKey) (*entry, error) {
	if el, ok := s.entries[id]; ok {
		s.order.MoveToFront(el)
		return el.Value.(*entry), nil
	}

	e := &entry{stream: id, typ: s.typ.Member(id.In(s.typ.Name).Aggregate)}
	found, err := s.load(e)
	if err != nil {
		return nil, fmt.Errorf("state of %s/%s: %w", s.typ.Name, id, err)
	}

	if e.typ == nil {
		e.broken = "its aggregate type is not registered"
	} else if !found {
		e.snapshots[0] = e.typ.EmptySnapshot()
	}

	s.entries[e.stream] = s.order.PushFront(e)
	s.used += e.bytes + entryOverhead
	return e, nil
}

// load fills e from the temporary database, and reports whether the stream was stored there.
func (s *states) load(e *entry) (found bool, err error) {
	if s.db == nil {
		return false, nil
	}

	value, closer, err := s.db.Get([]byte(e.stream))
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	decodeErr := s.decode(bytes.Clone(value), e) // value is valid only until closer is closed
	return true, errors.Join(decodeErr, closer.Close())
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

// spill writes an entry to the temporary database, which it creates on first use.
func (s *states) spill(e *entry) (err error) {
	if s.db == nil {
		if s.dir, err = tempDir(); err != nil {
			return err
		}

		// There is one database for each partition, so its buffers are small.
		cache := pebble.NewCache(4 << 20)
		defer cache.Unref()
		opts := &pebble.Options{Cache: cache, DisableWAL: true, MemTableSize: 2 << 20, Logger: silentLogger{}}
		for i := range opts.Levels {
			opts.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
		}

		if s.db, err = pebble.Open(s.dir, opts); err != nil {
			return err
		}
	}

	if s.scratch, err = s.encode(s.scratch[:0], e); err != nil {
		return err
	}

	return s.db.Set([]byte(e.stream), s.scratch, pebble.NoSync)
}

// The flags in the first byte of an encoded entry.
const (
	flagSplit byte = 1 << iota
	flagSums
	flagBroken
	flagDiffersFromLive
)

// encode appends an entry to buf: first the flags, then the version, recorded time and state of each snapshot in use,
// and then the sums. A broken entry consists of the flags and the reason.
func (s *states) encode(buf []byte, e *entry) ([]byte, error) {
	var flags byte
	if e.split {
		flags |= flagSplit
	}
	if e.sums != nil {
		flags |= flagSums
	}
	if e.differsFromLive {
		flags |= flagDiffersFromLive
	}

	if e.broken != "" {
		buf = append(buf, flags|flagBroken)
		return append(buf, e.broken...), nil
	}

	buf = append(buf, flags)
	for i := range e.snapshotCount() {
		snap := &e.snapshots[i]
		buf = binary.AppendUvarint(buf, uint64(snap.Version))
		buf = binary.AppendVarint(buf, snap.RecordedTime.UnixMicro())
		data, err := e.typ.Codec.EncodeState(nil, snap.State)
		if err != nil {
			return buf, err
		}

		buf = binary.AppendUvarint(buf, uint64(len(data)))
		buf = append(buf, data...)
	}

	for i := range e.sums {
		for _, v := range e.sums[i] {
			buf = binary.LittleEndian.AppendUint64(buf, math.Float64bits(v))
		}
	}

	return buf, nil
}

func (s *states) decode(buf []byte, e *entry) error {
	flags := buf[0]
	buf = buf[1:]
	if flags&flagBroken != 0 {
		e.broken = string(buf)
		return nil
	}

	e.differsFromLive = flags&flagDiffersFromLive != 0
	e.split = flags&flagSplit != 0
	for i := range e.snapshotCount() {
		version, n := binary.Uvarint(buf)
		buf = buf[n:]
		micros, n := binary.Varint(buf)
		buf = buf[n:]
		size, n := binary.Uvarint(buf)
		buf = buf[n:]

		state, err := e.typ.Codec.DecodeState(buf[:size:size])
		if err != nil {
			return err
		}

		e.snapshots[i] = aggregates.Snapshot{State: state, Version: event.Version(version)}
		if version > 0 {
			e.snapshots[i].RecordedTime = time.UnixMicro(micros).UTC()
		}

		e.bytes += decodedSizeFactor * int(size)
		buf = buf[size:]
	}

	if flags&flagSums != 0 {
		e.sums = make([]sums, s.metrics)
		for i := range e.sums {
			for k := range e.sums[i] {
				e.sums[i][k] = math.Float64frombits(binary.LittleEndian.Uint64(buf))
				buf = buf[8:]
			}
		}
	}

	return nil
}

func (s *states) close() error {
	if s.db == nil {
		if s.dir != "" {
			return os.RemoveAll(s.dir)
		}

		return nil
	}

	return errors.Join(s.db.Close(), os.RemoveAll(s.dir))
}

// silentLogger is a logger for Pebble that ignores everything but fatal errors.
type silentLogger struct{}

func (silentLogger) Infof(string, ...any)  {}
func (silentLogger) Errorf(string, ...any) {}
func (silentLogger) Fatalf(format string, args ...any) {
	panic("temporary states: " + fmt.Sprintf(format, args...))
}
