package replay

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// live follows control and candidate as an index: the stream as the log has it.
const live = 2

// worldStream is a stream under the control, under the candidate, and in the log.
type worldStream struct {
	address   event.Address
	typ       *aggregates.Type
	snapshots [3]aggregates.Snapshot
	// cause identifies the decision from which the difference between the variants follows. It is 0 if there is none.
	cause causeID
	// isErased is true if some of the stream's personal data is.
	isErased bool
}

// differs reports whether the state in a world is another than under the control.
func (s *worldStream) differs(world int) bool {
	return !proto.Equal(s.snapshots[control].State.(proto.Message), s.snapshots[world].State.(proto.Message))
}

// worlds stores the streams of a comparison of the whole application. Those that have not been used recently are in a
// temporary database. It is not safe for concurrent use.
type worlds struct {
	types map[string]*aggregates.Type
	// recent and older contain the streams in memory. used estimates the bytes of the first, and is kept below limit.
	recent, older map[event.Address]*worldStream
	used, limit   int
	// last is the latest result of get, which most calls ask for again.
	last *worldStream

	db  tempDB
	buf []byte
	// err is the first error of the database. The streams are wrong afterwards.
	err error
}

// streamOverhead is the approximate memory of a worldStream with three small states.
const streamOverhead = 1000

func newWorlds(logs []*aggregates.Type, stateBytes int64, dir string) *worlds {
	const bufferBytes = 32 << 20
	w := &worlds{
		types:  map[string]*aggregates.Type{},
		recent: map[event.Address]*worldStream{},
		limit:  int(stateBytes / 2),
		db:     tempDB{parent: dir, bufferBytes: bufferBytes},
	}
	for _, log := range logs {
		for _, typ := range append([]*aggregates.Type{log}, log.Members...) {
			w.types[typ.Name] = typ
		}
	}

	return w
}

// get returns a stream. It is valid until the next call of trim.
func (w *worlds) get(address event.Address) *worldStream {
	if w.last != nil && w.last.address == address {
		return w.last
	}

	stream := w.recent[address]
	if stream == nil {
		stream = w.older[address]
		if stream != nil {
			delete(w.older, address)
		} else {
			stream = w.load(address)
		}

		w.recent[stream.address] = stream
		w.used += streamOverhead
	}

	w.last = stream
	return stream
}

func (w *worlds) load(address event.Address) *worldStream {
	address.Stream = event.StreamID(strings.Clone(string(address.Stream))) // It shares memory with a record.
	stream := &worldStream{address: address, typ: w.types[address.Aggregate]}
	empty := stream.typ.EmptySnapshot()
	stream.snapshots = [3]aggregates.Snapshot{empty, empty, empty}

	w.buf = appendKey(w.buf[:0], address)
	value, err := w.db.get(w.buf)
	if err == nil && value != nil {
		err = stream.decode(value)
		w.grow(len(value))
	}

	w.fail(address, err)
	return stream
}

func (w *worlds) fail(address event.Address, err error) {
	if err != nil && w.err == nil {
		w.err = fmt.Errorf("state of %s: %w", address, err)
	}
}

// grow notes that an event of some bytes has been applied to a state.
func (w *worlds) grow(eventBytes int) { w.used += decodedSizeFactor * eventBytes }

// trim moves the older streams to the database if the recent ones have reached the limit.
func (w *worlds) trim() error {
	if w.used > w.limit {
		w.spill()
	}

	return w.err
}

func (w *worlds) spill() {
	// Sorted keys suit the database, which keeps them in order.
	streams := slices.SortedFunc(maps.Values(w.older), func(a, b *worldStream) int {
		return cmp.Or(strings.Compare(a.typ.Name, b.typ.Name), cmp.Compare(a.address.Stream, b.address.Stream))
	})
	for _, stream := range streams {
		w.buf = appendKey(w.buf[:0], stream.address)
		keyLength := len(w.buf)
		var err error
		if w.buf, err = stream.encode(w.buf); err == nil {
			err = w.db.set(w.buf[:keyLength], w.buf[keyLength:])
		}

		w.fail(stream.address, err)
	}

	w.older = w.recent
	w.recent = make(map[event.Address]*worldStream, len(w.older))
	w.used = 0
	w.last = nil
}

// appendKey appends the aggregate type, the ID and the tenant, between spaces, which none of them can contain.
func appendKey(buf []byte, address event.Address) []byte {
	buf = append(append(buf, address.Aggregate...), ' ')
	buf = append(append(buf, address.Stream...), ' ')
	return append(buf, address.Tenant...)
}

// streamFlags is the first byte of an encoded worldStream.
type streamFlags byte

const (
	candidateDiffers streamFlags = 1 << (iota + candidate)
	liveDiffers
	hasErasure
	hasEvents
)

// encode appends the flags, the cause and the snapshots. It leaves out the states that equal that of the control.
func (s *worldStream) encode(buf []byte) ([]byte, error) {
	start := len(buf)
	buf = binary.AppendUvarint(append(buf, 0), uint64(s.cause))

	var flags streamFlags
	var states [3][]byte
	for world, snapshot := range s.snapshots {
		var err error
		if states[world], err = s.typ.Codec.EncodeState(nil, snapshot.State); err != nil {
			return buf, err
		}

		isOwn := world != control && !bytes.Equal(states[world], states[control]) && s.differs(world)
		if isOwn {
			flags |= 1 << world
		}
		if snapshot.Version > 0 {
			flags |= hasEvents
		}

		if world == control || isOwn {
			buf = appendSnapshot(buf, snapshot, states[world])
		} else {
			buf = appendSnapshot(buf, snapshot, nil)
		}
	}

	if s.isErased {
		flags |= hasErasure
	}

	buf[start] = byte(flags)
	return buf, nil
}

func (s *worldStream) decode(buf []byte) (err error) {
	flags := streamFlags(buf[0])
	s.isErased = flags&hasErasure != 0
	cause, length := binary.Uvarint(buf[1:])
	s.cause = causeID(cause)
	buf = buf[1+length:]
	for world := range s.snapshots {
		var state []byte
		s.snapshots[world], state, buf = cutSnapshot(buf)
		if world != control && flags&(1<<world) == 0 {
			s.snapshots[world].State = s.snapshots[control].State // States are replaced, and never modified.
		} else if s.snapshots[world].State, err = s.typ.Codec.DecodeState(state); err != nil {
			return err
		}
	}

	return nil
}

// each visits all streams that have events in any world, in the order of their types and IDs. decode returns the
// stream.
func (w *worlds) each(visit func(typ *aggregates.Type, flags streamFlags, decode func() *worldStream)) error {
	w.spill() // the older streams
	w.spill() // the recent ones
	err := w.db.scan(func(key, value []byte) error {
		flags := streamFlags(value[0])
		if flags&hasEvents == 0 {
			return nil
		}

		aggregate, rest, _ := bytes.Cut(key, []byte{' '})
		typ := w.types[string(aggregate)]
		visit(typ, flags, func() *worldStream {
			id, tenant, _ := strings.Cut(string(rest), " ")
			stream := &worldStream{address: typ.At(tenant, event.StreamID(id)), typ: typ}
			w.fail(stream.address, stream.decode(bytes.Clone(value)))
			return stream
		})
		return nil
	})
	return errors.Join(err, w.err)
}
