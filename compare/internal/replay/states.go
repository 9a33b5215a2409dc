package replay

import (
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

// entry is a stream, with its state under each version and its sums of the metrics. Both versions have the same state
// until they diverge.
type entry struct {
	stream event.StreamKey
	typ    *aggregates.Type
	snaps  [2]aggregates.Snapshot
	split  bool
	// apart reports that the control's state differs from the live one, with Diverge.
	apart bool
	// broken is the reason why the events cannot be folded. The commands of such a stream are skipped.
	broken string
	// sums has the sums of each metric; nil if no command of the stream has been compared.
	sums []sums
	// bytes is the estimated memory of the states. busy reports that the entry is part of the current batch.
	bytes int
	busy  bool
}

// under returns the state under a version.
func (e *entry) under(which int) aggregates.Snapshot {
	if e.split {
		return e.snaps[which]
	}

	return e.snaps[0]
}

// states has the streams of a partition. The most recently used are in memory, up to limit bytes; the others are
// encoded in a Pebble database in a temporary folder. It is not safe for concurrent use.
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
	found := false
	if s.db != nil {
		v, closer, err := s.db.Get([]byte(id))
		if err == nil {
			err = errors.Join(s.decode(append([]byte(nil), v...), e), closer.Close())
			found = true
		}

		if err != nil && !errors.Is(err, pebble.ErrNotFound) {
			return nil, fmt.Errorf("state of %s/%s: %w", s.typ.Name, id, err)
		}
	}

	if e.typ == nil {
		e.broken = "this program does not have its aggregate type"
	} else if !found {
		e.snaps[0] = e.typ.EmptySnapshot()
	}

	s.entries[e.stream] = s.order.PushFront(e)
	s.used += e.bytes + entryOverhead
	return e, nil
}

// decodedSize is how many times its encoded size an event takes in a state, measured with the orders of the sample
// shop.
const decodedSize = 4

// grow records that an event of n bytes was added to a stream.
func (s *states) grow(e *entry, n int) {
	e.bytes += decodedSize * n
	s.used += decodedSize * n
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

func (s *states) spill(e *entry) (err error) {
	if s.db == nil {
		if s.dir, err = tempDir(); err != nil {
			return err
		}

		// There is one database for each partition, so its buffers are small.
		cache := pebble.NewCache(4 << 20)
		defer cache.Unref()
		opts := &pebble.Options{Cache: cache, DisableWAL: true, MemTableSize: 2 << 20, Logger: silent{}}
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

// encode writes flags, the version, recorded time and state of each different snapshot, and the sums.
func (s *states) encode(b []byte, e *entry) ([]byte, error) {
	var flags byte
	n := 1
	if e.split {
		flags, n = flags|1, 2
	}
	if e.sums != nil {
		flags |= 2
	}
	if e.apart {
		flags |= 8
	}

	if e.broken != "" {
		flags |= 4
		return append(append(b, flags), e.broken...), nil
	}

	b = append(b, flags)
	for i := range n {
		snap := &e.snaps[i]
		b = binary.AppendUvarint(b, uint64(snap.Version))
		b = binary.AppendVarint(b, snap.RecordedTime.UnixMicro())
		data, err := e.typ.Codec.EncodeState(nil, snap.State)
		if err != nil {
			return b, err
		}

		b = append(binary.AppendUvarint(b, uint64(len(data))), data...)
	}

	for i := range e.sums {
		for _, v := range e.sums[i] {
			b = binary.LittleEndian.AppendUint64(b, math.Float64bits(v))
		}
	}

	return b, nil
}

func (s *states) decode(b []byte, e *entry) error {
	flags := b[0]
	b = b[1:]
	if flags&4 != 0 {
		e.broken = string(b)
		return nil
	}

	e.apart = flags&8 != 0
	n := 1
	if flags&1 != 0 {
		e.split, n = true, 2
	}

	for i := range n {
		version, k := binary.Uvarint(b)
		micros, l := binary.Varint(b[k:])
		size, m := binary.Uvarint(b[k+l:])
		b = b[k+l+m:]
		state, err := e.typ.Codec.DecodeState(b[:size:size])
		if err != nil {
			return err
		}

		e.snaps[i] = aggregates.Snapshot{State: state, Version: event.Version(version)}
		if version > 0 {
			e.snaps[i].RecordedTime = time.UnixMicro(micros).UTC()
		}

		e.bytes += decodedSize * int(size)
		b = b[size:]
	}

	if flags&2 != 0 {
		e.sums = make([]sums, s.metrics)
		for i := range e.sums {
			for k := range e.sums[i] {
				e.sums[i][k] = math.Float64frombits(binary.LittleEndian.Uint64(b))
				b = b[8:]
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

// silent is a logger for Pebble that ignores everything but fatal errors.
type silent struct{}

func (silent) Infof(string, ...any)  {}
func (silent) Errorf(string, ...any) {}
func (silent) Fatalf(format string, args ...any) {
	panic("temporary states: " + fmt.Sprintf(format, args...))
}
