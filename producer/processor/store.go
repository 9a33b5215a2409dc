package processor

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cqrsflow/cqrsflow/event"
)

// store is the local store of one partition: a cache of the log in its own Pebble database. Because it can be rebuilt
// from the log, it has no write-ahead log. This is safe because each batch contains the data together with the
// checkpoint that covers it, and Pebble writes its memtables to disk in order. After a crash, the checkpoint on disk
// determines where to continue reading the log.
//
// It must be used by one goroutine at a time.
type store struct {
	db   *pebble.DB
	fs   *pacedFS
	dir  string
	opts *pebble.Options
	// buf is a buffer for keys.
	buf []byte
	// ordered is set while streams are read in order.
	ordered *ordered
	// heads is set while streams are read at random.
	heads *pebble.Iterator
	// changed is the time of the first change that may be in memory only; zero for none.
	changed time.Time
	// flushed is closed when the last flush has ended.
	flushed <-chan struct{}
	// filling are the goroutines of fill, and refill ends the last one.
	filling sync.WaitGroup
	refill  context.CancelFunc
}

// flushAfter is how long changes are in memory only, until Pebble begins to write them. If the process is killed, the next
// owner on this host reads them from the log again.
const flushAfter = 10 * time.Second

// settled returns how long the changes may remain in memory; 0 if they should be written to disk now.
func (s *store) settled(now time.Time) time.Duration {
	if s.changed.IsZero() {
		return flushAfter
	}
	return max(0, s.changed.Add(flushAfter).Sub(now))
}

// settle begins to write the changes to disk. While the last attempt has not ended, because the disk is full for example, it
// does nothing, because Pebble would block once its memory is full.
func (s *store) settle() error {
	if s.flushed != nil {
		select {
		case <-s.flushed:
		default:
			return nil
		}
	}
	s.changed = time.Time{}
	flushed, err := s.db.AsyncFlush()
	s.flushed = flushed
	return err
}

// ordered reads streams in the order of their IDs with iterators that stay open. Separate look-ups would find their way
// through the index again for each stream. It does not see what is written meanwhile.
type ordered struct{ heads, events *pebble.Iterator }

// seek moves to a key and reports whether it exists. Mostly it is the next one.
func seek(it *pebble.Iterator, key []byte) bool {
	if it.Valid() && (bytes.Equal(it.Key(), key) || it.Next() && bytes.Equal(it.Key(), key)) {
		return true
	}
	return it.SeekGE(key) && bytes.Equal(it.Key(), key)
}

// inOrder calls f, which should read streams in the order of their IDs.
func (s *store) inOrder(f func() error) (err error) {
	var o ordered
	defer func() {
		s.ordered = nil
		for _, it := range []*pebble.Iterator{o.heads, o.events} {
			if it != nil {
				err = errors.Join(err, it.Close())
			}
		}
	}()
	if o.heads, err = s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{kHead}, UpperBound: []byte{kHead + 1}}); err != nil {
		return err
	}
	if o.events, err = s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{kEvent}, UpperBound: []byte{kEvent + 1}}); err != nil {
		return err
	}
	s.ordered = &o
	return f()
}

// atRandom calls f, which reads streams in any order, and does not see what is written meanwhile. They share an iterator, because
// most of a separate look-up is opening the tables. It does not use the Bloom filters of the last level: they have megabytes, and
// would be read for each stream once the cache is too small for them.
func (s *store) atRandom(f func() error) (err error) {
	if s.heads, err = s.db.NewIter(nil); err != nil {
		return err
	}
	defer func() { err, s.heads = errors.Join(err, s.heads.Close()), nil }()
	return f()
}

// Keys begin with a letter. Stream IDs end with a zero byte, which they cannot contain.
//
//	c                      the checkpoint
//	h <stream>             the head: what load needs to know, in one read
//	s <stream>             the snapshot: the encoded state
//	e <stream> 0 <version> an event after the snapshot
//	d <offset> <stream>    marks a stream that has changed since the checkpoint round that began at an event's offset
//	w <epoch> <hash>       an accepted command, by stream, principal and ID
//	m                      the marker of the last complete checkpoint round
//	b                      marks a store that was built from snapshots, until they have proved complete
//	l                      a loss of the log that was found while this store was in use
//	u                      the last event before a transaction that could not be written
const (
	kCheckpoint = 'c'
	kHead       = 'h'
	kSnapshot   = 's'
	kEvent      = 'e'
	kChanged    = 'd'
	kKnown      = 'w'
	kMarker     = 'm'
	kBaseline   = 'b'
	kLost       = 'l'
	kUnsure     = 'u'
)

// checkpoint records how much of the log the store reflects.
type checkpoint struct {
	// StateVersion is the version of the aggregate type that made the states. If it changes, the store is useless.
	StateVersion uint32
	// EventsID is the events topic's ID.
	EventsID [16]byte
	// NextEvent, NextOutcome and NextCommand are the offsets at which to continue.
	NextEvent, NextOutcome, NextCommand int64
	// LastAppend is the offset of the last command that appended events; -1 before the first.
	LastAppend int64
	// Epoch is the window's current epoch. EpochCount is the number of its entries, EpochBegan the time of the first.
	Epoch, EpochCount, EpochBegan int64
	// Generation is that of the log when the store was built (topology.Recovery); 0 if it had never lost data.
	Generation int64
	// Events is the number of events before NextEvent.
	Events int64
	// Round is the offset of the first event after the last checkpoint round began. A stream is marked with it, for the next
	// round, when it first changes after that.
	Round int64
}

const (
	// storeFormat is the version of the store's format. A store with another one is rebuilt.
	storeFormat   = 5
	checkpointLen = 1 + 4 + 16 + 10*8
)

func (c *checkpoint) numbers() [10]*int64 {
	return [10]*int64{&c.NextEvent, &c.NextOutcome, &c.NextCommand, &c.LastAppend, &c.Epoch, &c.EpochCount, &c.EpochBegan, &c.Generation, &c.Events, &c.Round}
}

func (c *checkpoint) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(append(b, storeFormat), c.StateVersion)
	b = append(b, c.EventsID[:]...)
	for _, n := range c.numbers() {
		b = binary.BigEndian.AppendUint64(b, uint64(*n))
	}
	return b
}

func parseCheckpoint(b []byte) (checkpoint, error) {
	var c checkpoint
	if len(b) != checkpointLen || b[0] != storeFormat {
		return c, fmt.Errorf("%w: a local checkpoint of %d bytes", event.ErrUndecodable, len(b))
	}
	b = b[1:]
	c.StateVersion = binary.BigEndian.Uint32(b)
	copy(c.EventsID[:], b[4:20])
	for i, n := range c.numbers() {
		*n = int64(binary.BigEndian.Uint64(b[20+8*i:]))
	}
	return c, nil
}

// head has what is known about a stream without folding its events.
type head struct {
	// Version is the stream's version, Snapshot that of its snapshot; 0 for none.
	Version, Snapshot event.Version
	// Offset is the last event's offset in its topic.
	Offset int64
	// RecordedTime is that of the last event, EffectiveMax the latest time of any event, in nanoseconds since 1970.
	RecordedTime, EffectiveMax int64
	// Inline is the encoded state at Version, if it is small. The stream then takes one read to load, and has neither a
	// snapshot nor events in the store.
	Inline []byte
}

func (h *head) append(b []byte) []byte {
	for _, n := range [...]int64{int64(h.Version), int64(h.Snapshot), h.Offset, h.RecordedTime, h.EffectiveMax} {
		b = binary.AppendVarint(b, n)
	}
	if h.Inline == nil {
		return append(b, 0)
	}
	return append(append(b, 1), h.Inline...)
}

// parseHead returns a head whose state aliases b.
func parseHead(b []byte) (head, error) {
	var h head
	for _, n := range [...]*int64{(*int64)(&h.Version), (*int64)(&h.Snapshot), &h.Offset, &h.RecordedTime, &h.EffectiveMax} {
		v, size := binary.Varint(b)
		if size <= 0 {
			return h, fmt.Errorf("%w: a local head", event.ErrUndecodable)
		}
		*n, b = v, b[size:]
	}
	if len(b) < 1 || b[0] > 1 || b[0] == 0 && len(b) > 1 {
		return h, fmt.Errorf("%w: a local head", event.ErrUndecodable)
	}
	if b[0] == 1 {
		h.Inline = b[1:]
	}
	return h, nil
}

// compactAt is Pebble's L0CompactionThreshold. It rewrites a store once half as many flushes overlap.
const compactAt = 4

// memtable is Pebble's MemTableSize, the largest size of its buffers for what is not on disk yet. A busy store has two, and up to
// four while it is behind.
const memtable = 8 << 20

// openStore opens or creates the store in dir. All partitions share the cache and the pace.
func openStore(dir string, cache *pebble.Cache, pace *pace, log pebble.Logger) (*store, error) {
	fs := newPacedFS(vfs.Default, pace)
	fs.loan.cache = cache
	opts := &pebble.Options{
		FS:                          fs,
		Cache:                       cache,
		FormatMajorVersion:          pebble.FormatNewest, // an older program rebuilds the store
		DisableWAL:                  true,
		MemTableSize:                memtable,
		MemTableStopWritesThreshold: 4,
		L0CompactionThreshold:       compactAt,
		L0StopWritesThreshold:       24,
		MaxOpenFiles:                256,
		Logger:                      log,
	}
	for i := range opts.Levels {
		opts.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	opts.EnsureDefaults()
	db, err := pebble.Open(dir, opts)
	if err != nil {
		return nil, fmt.Errorf("open the local store %s: %w", dir, err)
	}
	fs.db.Store(db)
	return &store{db: db, fs: fs, dir: dir, opts: opts}, nil
}

func (s *store) close() error {
	if s.refill != nil {
		s.refill()
	}
	s.filling.Wait()
	s.fs.close()
	err := s.db.Flush()
	s.fs.flushed.Store(true)
	err = errors.Join(err, s.db.Close())
	s.fs.loan.set(0)
	return err
}

func (s *store) key(kind byte, id event.StreamID) []byte {
	s.buf = append(append(s.buf[:0], kind), id...)
	return s.buf
}

func appendEventKey(b []byte, id event.StreamID, v event.Version) []byte {
	b = append(append(append(b, kEvent), id...), 0)
	return binary.BigEndian.AppendUint64(b, uint64(v))
}

// get calls f with the value if it exists. f must not retain it.
func (s *store) get(key []byte, f func([]byte) error) (bool, error) {
	v, closer, err := s.db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, errors.Join(f(v), closer.Close())
}

func (s *store) checkpoint() (c checkpoint, ok bool, err error) {
	ok, err = s.get([]byte{kCheckpoint}, func(b []byte) error {
		c, err = parseCheckpoint(b)
		return err
	})
	return c, ok, err
}

// head returns the head of a stream. Call it within inOrder or atRandom.
func (s *store) head(id event.StreamID) (h head, ok bool, err error) {
	it := s.heads
	if key := s.key(kHead, id); s.ordered != nil {
		it = s.ordered.heads
		ok = seek(it, key)
	} else {
		ok = it.SeekPrefixGE(key)
	}
	if !ok {
		return h, false, it.Error()
	}
	value, err := it.ValueAndErr()
	if err == nil {
		h, err = parseHead(value)
	}
	h.Inline = bytes.Clone(h.Inline)
	return h, err == nil, err
}

// appendStored encodes the parts of an event that replaying needs.
func appendStored(b []byte, e *event.Envelope) []byte {
	b = binary.AppendVarint(b, e.RecordedTime.UnixNano())
	b = binary.AppendVarint(b, e.Time.UnixNano())
	b = append(binary.AppendUvarint(b, uint64(len(e.Type))), e.Type...)
	b = append(binary.AppendUvarint(b, uint64(len(e.ContentType))), e.ContentType...)
	return append(b, e.Data...)
}

func parseStored(b []byte, e *event.Envelope) error {
	bad := fmt.Errorf("%w: a local event of stream %s", event.ErrUndecodable, e.Stream)
	for _, t := range [...]*time.Time{&e.RecordedTime, &e.Time} {
		n, size := binary.Varint(b)
		if size <= 0 {
			return bad
		}
		*t, b = time.Unix(0, n).UTC(), b[size:]
	}
	for _, s := range [...]*string{&e.Type, &e.ContentType} {
		n, size := binary.Uvarint(b)
		if size <= 0 || n > uint64(len(b)-size) {
			return bad
		}
		*s, b = string(b[size:size+int(n)]), b[size+int(n):]
	}
	e.Data = b
	return nil
}

// events calls f with the stream's stored events after version v, oldest first. The envelope is reused.
func (s *store) events(id event.StreamID, after event.Version, f func(*event.Envelope) error) (err error) {
	lower := appendEventKey(nil, id, after+1)
	var it *pebble.Iterator
	if s.ordered != nil {
		it = s.ordered.events
	} else {
		upper := appendEventKey(nil, id, -1) // all bits set, so after every version
		if it, err = s.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper}); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, it.Close()) }()
	}
	env := event.Envelope{Stream: id}
	for valid := seek(it, lower); valid; valid = it.Next() {
		key := it.Key()
		if !bytes.Equal(key[:len(key)-8], lower[:len(lower)-8]) {
			break // the next stream
		}
		env.Version = event.Version(binary.BigEndian.Uint64(key[len(key)-8:]))
		v, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		if err := parseStored(v, &env); err != nil {
			return err
		}
		if err := f(&env); err != nil {
			return err
		}
	}
	return it.Error()
}

// scan calls f with the entries whose keys are in [lower, upper), until it returns false. f must not retain them.
func (s *store) scan(lower, upper []byte, f func(key, value []byte) bool) (err error) {
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for valid := it.First(); valid; valid = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		if !f(it.Key(), value) {
			break
		}
	}
	return it.Error()
}
