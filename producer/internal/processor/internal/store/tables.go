package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableWriter writes sorted tables (SSTs), which Pebble ingests unchanged. That costs a fraction of writing the same
// entries through memtables and compactions. The first byte of a key is its kind. The entries between two calls of cut
// form a run. Within a run, the entries of each kind must arrive in key order, but kinds may alternate.
type tableWriter struct {
	store *Store
	dir   string
	// open contains the table that is being written for each kind, or nil.
	open [256]*sstable.Writer
	// written is the uncompressed size in bytes of the open table of each kind.
	written [256]int
	// runs contains the paths of the tables of each finished run. An entry of a later run replaces an entry of an
	// earlier run.
	runs [][]string
	// paths are the paths of the tables since the last cut. count is the total number of tables.
	paths []string
	count int
}

// tableBytes is the uncompressed size at which a table ends and the next table begins. A compaction rewrites each
// table that it overlaps as a whole.
const tableBytes = 16 << 20

// Set adds an entry. The options are ignored.
func (t *tableWriter) Set(key, value []byte, _ *pebble.WriteOptions) error {
	kind := key[0]
	if w := t.open[kind]; w != nil && t.written[kind] > tableBytes {
		t.open[kind] = nil
		if err := w.Close(); err != nil {
			return fmt.Errorf("write a table: %w", err)
		}
	}

	if t.open[kind] == nil {
		path := filepath.Join(t.dir, strconv.Itoa(t.count)+".sst")
		t.count++
		file, err := t.store.disk.FS.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return fmt.Errorf("write a table: %w", err)
		}

		t.paths = append(t.paths, path)
		t.written[kind] = 0
		lowestLevel := len(t.store.opts.Levels) - 1
		t.open[kind] = sstable.NewWriter(objstorageprovider.NewFileWritable(file),
			t.store.opts.MakeWriterOptions(lowestLevel, t.store.db.TableFormat()))
	}

	t.written[kind] += len(key) + len(value)
	if err := t.open[kind].Set(key, value); err != nil {
		return fmt.Errorf("write a table: %w", err)
	}

	return nil
}

// cut ends a run. The next entries can have any keys.
func (t *tableWriter) cut() error {
	if err := t.close(); err != nil {
		return fmt.Errorf("write a table: %w", err)
	}

	if len(t.paths) > 0 {
		t.runs = append(t.runs, t.paths)
		t.paths = nil
	}

	return nil
}

// ingest moves all entries into the store, one run after the other. If the replace argument is true, the store's
// earlier contents are deleted.
func (t *tableWriter) ingest(ctx context.Context, replace bool) error {
	if err := t.cut(); err != nil {
		return err
	}

	for i, paths := range t.runs {
		// The last run contains the checkpoint, so everything else must be on disk first.
		if i > 0 && i == len(t.runs)-1 {
			if err := t.store.db.Flush(); err != nil {
				return fmt.Errorf("add tables to the store: %w", err)
			}
		}

		var err error
		if replace {
			_, err = t.store.db.IngestAndExcise(ctx, paths, nil, nil, pebble.KeyRange{
				Start: []byte{0},
				End:   []byte{0xff},
			})
		} else {
			err = t.store.db.Ingest(ctx, paths)
		}

		if err != nil {
			return fmt.Errorf("add tables to the store: %w", err)
		}

		replace = false // later runs must not delete the first run
	}

	return nil
}

// close finishes the open tables. Tables that were not ingested remain in the directory.
func (t *tableWriter) close() (err error) {
	for kind, w := range t.open {
		if w != nil {
			err = errors.Join(err, w.Close())
			t.open[kind] = nil
		}
	}

	return err
}

// workspace creates an empty directory beside the store, on the same disk. The returned function deletes the directory.
// If the store's parent directory has been deleted, it fails, so that the store does not count as up to date.
func (s *Store) workspace() (dir string, remove func(), err error) {
	dir = s.dir + ".restore"
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return "", nil, fmt.Errorf("create a folder for restoring: %w", err)
	}

	return dir, func() { _ = os.RemoveAll(dir) }, nil // if this fails, the next restore removes the directory
}
