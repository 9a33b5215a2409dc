package replay

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"os"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
)

// tempDB is a Pebble database in a temporary folder, which is created with the first value.
type tempDB struct {
	// parent contains the folder. The default is the system's temporary folder.
	parent string
	// bufferBytes is the size of the buffer for new values. The cache has twice that size, and the filter half.
	bufferBytes int64

	dir string
	db  *pebble.DB
	// filter is a Bloom filter of the keys. Most keys that are looked up are new, and the filters of a large database
	// do not fit into its cache.
	filter []uint64
	seed   maphash.Seed
}

// bitsOf returns the word of the filter for a key, and the key's bits in it.
func (t *tempDB) bitsOf(key []byte) (word *uint64, bits uint64) {
	const bitsPerKey, wordBits = 4, 64
	hash := maphash.Bytes(t.seed, key)
	for range bitsPerKey {
		bits |= 1 << (hash % wordBits)
		hash /= wordBits
	}

	return &t.filter[hash%uint64(len(t.filter))], bits
}

// get returns the value of a key, or nil.
func (t *tempDB) get(key []byte) ([]byte, error) {
	if t.db == nil {
		return nil, nil
	}

	if word, bits := t.bitsOf(key); *word&bits != bits {
		return nil, nil
	}

	value, closer, err := t.db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	value = bytes.Clone(value) // It is valid only until closer is closed.
	return value, closer.Close()
}

func (t *tempDB) set(key, value []byte) error {
	if t.db == nil {
		if err := t.open(); err != nil {
			return err
		}
	}

	word, bits := t.bitsOf(key)
	*word |= bits
	return t.db.Set(key, value, pebble.NoSync)
}

func (t *tempDB) open() (err error) {
	if t.dir, err = os.MkdirTemp(t.parent, "cqrsflow-compare-"); err != nil {
		return err
	}

	const wordBytes, bloomBitsPerKey = 8, 10
	t.filter = make([]uint64, t.bufferBytes/2/wordBytes)
	t.seed = maphash.MakeSeed()
	cache := pebble.NewCache(2 * t.bufferBytes)
	defer cache.Unref()
	opts := &pebble.Options{Cache: cache, DisableWAL: true, MemTableSize: uint64(t.bufferBytes), Logger: silentLogger{}}
	for i := range opts.Levels {
		opts.Levels[i].FilterPolicy = bloom.FilterPolicy(bloomBitsPerKey)
	}

	t.db, err = pebble.Open(t.dir, opts)
	return err
}

// scan visits all keys in order. The arguments of visit are valid only during the call.
func (t *tempDB) scan(visit func(key, value []byte) error) error {
	if t.db == nil {
		return nil
	}

	keys, err := t.db.NewIter(nil)
	if err != nil {
		return err
	}

	for keys.First(); keys.Valid() && err == nil; keys.Next() {
		err = visit(keys.Key(), keys.Value())
	}

	return errors.Join(err, keys.Close())
}

// close closes the database, and deletes its folder.
func (t *tempDB) close() error {
	if t.db == nil {
		return os.RemoveAll(t.dir) // does nothing if there is no folder
	}

	return errors.Join(t.db.Close(), os.RemoveAll(t.dir))
}

// silentLogger is a logger for Pebble that ignores everything but fatal errors.
type silentLogger struct{}

func (silentLogger) Infof(string, ...any)  {}
func (silentLogger) Errorf(string, ...any) {}
func (silentLogger) Fatalf(format string, args ...any) {
	panic("temporary states: " + fmt.Sprintf(format, args...))
}
