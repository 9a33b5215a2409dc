package replay

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
)

// tempDB is a Pebble database in a temporary folder, which is created with the first value.
type tempDB struct {
	// parent contains the folder. The default is the system's temporary folder.
	parent string
	// bufferBytes is the size of the buffer for new values. The cache has twice that size.
	bufferBytes int64

	dir string
	db  *pebble.DB
}

// get returns the value of a key, or nil.
func (t *tempDB) get(key []byte) ([]byte, error) {
	if t.db == nil {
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

	return t.db.Set(key, value, pebble.NoSync)
}

func (t *tempDB) open() (err error) {
	if t.dir, err = os.MkdirTemp(t.parent, "cqrsflow-compare-"); err != nil {
		return err
	}

	const bloomBitsPerKey = 10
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
