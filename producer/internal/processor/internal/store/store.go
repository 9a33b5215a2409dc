package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cqrsflow/cqrsflow/event"
)

// Pool holds the resources that the stores of a process share: the block cache, and the throttle for their background
// work. It is safe for concurrent use.
type Pool struct {
	// FS is the file system of the stores. OnDiskFull is called if a store finds it full. It must not block, and must
	// cause that store to be closed soon. Both fields can be changed before the first store is opened.
	FS         vfs.FS
	OnDiskFull func(error)

	cache    *pebble.Cache
	throttle throttle
	window   time.Duration
	log      pebbleLog
}

// NewPool returns a pool with a block cache of cacheBytes bytes. The stores remember a command for at least the
// duration window. Close the pool after its stores.
func NewPool(cacheBytes int64, window time.Duration, log *slog.Logger) *Pool {
	return &Pool{
		FS:         vfs.Default,
		OnDiskFull: func(error) {},
		cache:      pebble.NewCache(cacheBytes),
		window:     window,
		log:        pebbleLog{log},
	}
}

// Close releases the block cache.
func (p *Pool) Close() { p.cache.Unref() }

// Store is the local store of one partition. It must be used by one goroutine at a time.
type Store struct {
	// Indexes, if set, reports whether a stream can have entries in the unique index. Loaders mark such streams, so
	// that Reindex adds their values to the index.
	Indexes func(event.StreamKey) bool
	// Personal is true if the streams can contain personal data. See personal.go.
	Personal bool
	// SnapshotEvents, if it is not 0, makes loaders mark the streams that have this number of events after their
	// snapshot. See Long.
	SnapshotEvents event.Version

	db     *pebble.DB
	fs     *throttledFS
	disk   *fallbackFS
	dir    string
	opts   *pebble.Options
	window time.Duration
	// filter contains every command in the deduplication window.
	filter *filter
	// buf is a buffer for keys.
	buf []byte
	// ordered holds the iterators of WithOrderedReads while that method runs.
	ordered *orderedIterators
	// heads and permanent are the iterators of WithRandomReads while that method runs.
	heads, permanent *pebble.Iterator
	// dirtySince is the time of the first change that may be in memory only; zero for none.
	dirtySince time.Time
	// flushed is closed when the last flush has ended.
	flushed <-chan struct{}
	// filling waits for the goroutines of Resume, and cancelFill cancels the latest goroutine.
	filling    sync.WaitGroup
	cancelFill context.CancelFunc
	// purgeRequests wakes the goroutine of Purge, and is nil until that goroutine starts. purging waits for it.
	purgeRequests chan struct{}
	purging       sync.WaitGroup
}

// FlushAfter is how long changes stay only in memory before Pebble begins to write them. If the process is killed, the
// next owner on this host reads these changes from the log again.
const FlushAfter = 10 * time.Second

// markDirty records that the store contains changes that are not on disk yet.
func (s *Store) markDirty() {
	if s.dirtySince.IsZero() {
		s.dirtySince = time.Now()
	}
}

// FlushDue returns how long the changes may remain in memory; 0 if they should be written to disk now.
func (s *Store) FlushDue(now time.Time) time.Duration {
	if s.dirtySince.IsZero() {
		return FlushAfter
	}

	return max(0, s.dirtySince.Add(FlushAfter).Sub(now))
}

// Flush begins to write the changes to disk. It does nothing while the previous flush is still running, which can take
// long on a slow disk. Further flushes would fill Pebble's memory, and Pebble would then block.
func (s *Store) Flush() error {
	if s.flushed != nil {
		select {
		case <-s.flushed:
		default:
			return nil
		}
	}

	s.dirtySince = time.Time{}
	flushed, err := s.db.AsyncFlush()
	s.flushed = flushed
	return err
}

// compactionThreshold is Pebble's L0CompactionThreshold. Pebble compacts a store once half this number of flushes
// overlap. With Pebble's default of 4, a read searches fewer tables, but compactions are twice as frequent.
const compactionThreshold = 8

// memtableBytes is Pebble's MemTableSize: the maximum size of a buffer for data that is not on disk yet. A busy store
// has two such buffers, and up to four while its background writes are behind.
const memtableBytes = 8 << 20

// bloomBitsPerKey is the size of the Bloom filters in Pebble's tables. It gives about 1% false positives.
const bloomBitsPerKey = 10

// Open opens or creates the store in dir. Before using the store, call Resume, or replace its contents with a loader.
func (p *Pool) Open(dir string) (*Store, error) {
	if err := checkUndamaged(dir); err != nil {
		return nil, err
	}

	disk := newFallbackFS(p.FS, p.OnDiskFull)
	fs := newThrottledFS(disk, &p.throttle)
	fs.compensation.cache = p.cache
	opts := &pebble.Options{
		FS:                          fs,
		Cache:                       p.cache,
		FormatMajorVersion:          pebble.FormatNewest, // safe: after a downgrade, the store is rebuilt
		DisableWAL:                  true,
		MemTableSize:                memtableBytes,
		MemTableStopWritesThreshold: 4,
		L0CompactionThreshold:       compactionThreshold,
		L0StopWritesThreshold:       24,
		MaxOpenFiles:                256,
		Logger:                      p.log,
		EventListener:               &pebble.EventListener{DataCorruption: p.onCorruption(dir)},
	}
	for i := range opts.Levels {
		opts.Levels[i].FilterPolicy = bloom.FilterPolicy(bloomBitsPerKey)
	}

	opts.EnsureDefaults()
	// The tables of level 0 are soon compacted, so compressing them would cost more than it saves.
	opts.Levels[0].Compression = func() *sstable.CompressionProfile { return sstable.NoCompression }

	db, err := pebble.Open(dir, opts)
	if err != nil {
		return nil, fmt.Errorf("open the local store %s: %w", dir, err)
	}

	fs.db.Store(db)
	return &Store{
		db:     db,
		fs:     fs,
		disk:   disk,
		dir:    dir,
		opts:   opts,
		window: p.window,
		filter: &filter{},
	}, nil
}

// Close writes all changes to disk, and closes the store.
func (s *Store) Close() error {
	if s.cancelFill != nil {
		s.cancelFill()
	}

	s.filling.Wait()
	s.fs.close()
	s.purging.Wait()
	err := s.db.Flush()
	s.fs.flushed.Store(true)
	err = errors.Join(err, s.db.Close())
	s.fs.compensation.set(0)
	return err
}

// key returns a key of a stream. The result is valid until the next call.
func (s *Store) key(kind byte, id event.StreamKey) []byte {
	s.buf = appendKey(s.buf[:0], kind, id)
	return s.buf
}

// Note returns the value of a note, if the store has it.
func (s *Store) Note(n Note) (value []byte, ok bool, err error) {
	ok, err = s.get([]byte{byte(n)}, func(b []byte) error {
		value = bytes.Clone(b)
		return nil
	})
	return value, ok, err
}

// SetNote sets a note. It is not on disk before the next flush.
func (s *Store) SetNote(n Note, value []byte) error {
	return s.db.Set([]byte{byte(n)}, value, pebble.NoSync)
}

// DeleteNote deletes a note.
func (s *Store) DeleteNote(n Note) error { return s.db.Delete([]byte{byte(n)}, pebble.NoSync) }

// Sync returns when all changes are on disk.
func (s *Store) Sync() error {
	if err := s.db.Flush(); err != nil {
		return err
	}

	return s.disk.err()
}

// get calls f with the value if it exists. f must not retain it.
func (s *Store) get(key []byte, f func([]byte) error) (bool, error) {
	v, closer, err := s.db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	return true, errors.Join(f(v), closer.Close())
}

// scan calls f with the entries whose keys are in [lower, upper), until it returns false. f must not retain them.
func (s *Store) scan(lower, upper []byte, f func(key, value []byte) bool) (err error) {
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
