package keybackup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keyfile"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// Save implements program.KeyBackup.Save.
func Save(
	ctx context.Context, system program.BackupSystem, path string, eventsSince func(time.Time) program.Events,
) (program.KeyFile, error) {
	header, err := identify(ctx, system)
	if err != nil {
		return program.KeyFile{}, err
	}

	// The increments from before the old file were checked when that file was written, and it contains their erasures.
	var since time.Time
	old, err := openOld(path, header)
	if err != nil {
		return program.KeyFile{}, err
	}
	if old != nil {
		since = old.Taken
		old.Close()
	}

	table, err := newReader(ctx, system)
	if err != nil {
		return program.KeyFile{}, err
	}
	defer table.Close(ctx)

	header.Taken = time.Now().UTC()
	next := &successor{header: header, described: program.KeyFile{Path: path}}
	if err := next.checkEvents(ctx, table, eventsSince(since)); err != nil {
		return program.KeyFile{}, err
	}

	err = table.WithSnapshot(ctx, next.write)
	return next.described, err
}

// openOld opens the file that a backup replaces. It returns nil if there is none.
func openOld(path string, system keyfile.Header) (*keyfile.File, error) {
	old, err := keyfile.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w; it is not replaced, so move it away or choose another path", err)
	}

	if !isSameSystem(old.Header, system) {
		old.Close()
		return nil, fmt.Errorf("%w: the key file %s belongs to another system, with the prefix %s, or to this one "+
			"before a restore: choose another path; if that system no longer exists, delete its key file after this "+
			"backup, because erasures no longer reach it", event.ErrConfig, path, old.Prefix)
	}

	return old, nil
}

// successor creates the next version of a key file.
type successor struct {
	header    keyfile.Header
	described program.KeyFile
	// covered contains the keys that a Forgotten event of the backup covers, but that the read model has not destroyed
	// yet. They are saved as erased, because the backup would otherwise record an erasure and still keep its keys.
	covered map[encryption.KeyID]bool
}

// checkEvents fails if the table lacks a key of the events. It also sets s.covered.
func (s *successor) checkEvents(ctx context.Context, table *keystore.Reader, events program.Events) error {
	s.covered = map[encryption.KeyID]bool{}
	missing := missingKeys{table: table}
	var erasures keystore.Erasures
	findCovered := func() error {
		defer func() { erasures = keystore.Erasures{} }()
		return table.FindCovered(ctx, &erasures, s.covered)
	}
	err := events(func(e *event.Envelope) error {
		if e.Type != personal.ForgottenType {
			return missing.add(ctx, e)
		}

		if err := erasures.Add(e); err != nil || erasures.Len() < batchSize {
			return err
		}

		return findCovered()
	})
	if err != nil {
		return err
	}

	if err := errors.Join(findCovered(), missing.flush(ctx)); err != nil {
		return err
	}
	if missing.count > 0 {
		return fmt.Errorf("%w: PostgreSQL lacks %s, so the backup could not be restored: check that postgres.url is "+
			"the system's primary database; if that database was restored to an earlier time, run `cqrsflow "+
			"personal-data import-keys %s` (docs/runbook/missing-keys.md)",
			event.ErrCorrupt, &missing, s.described.Path)
	}

	return nil
}

// write replaces the key file.
func (s *successor) write(snapshot keystore.Snapshot) error {
	// Open the old file again, because another backup may have replaced it before the snapshot excluded other backups.
	old, err := openOld(s.described.Path, s.header)
	if err != nil {
		return err
	}

	oldRows := func(func(keystore.Row, error) bool) {}
	if old != nil {
		defer old.Close()
		oldRows = old.Rows
	}

	s.header.Fingerprints = snapshot.Fingerprints
	s.described.Withheld = snapshot.Retained
	return keyfile.Replace(s.described.Path, s.header, func(yield func(keystore.Row, error) bool) {
		if err := s.merge(snapshot.Rows, oldRows, func(row keystore.Row) bool { return yield(row, nil) }); err != nil {
			yield(keystore.Row{}, err)
		}
	})
}

// merge calls visit with the rows of the new file, until visit returns false. These are the rows of the table, in which
// all keys that are known to be erased are erased. merge fails if the old file has a key that the table lacks. Both
// sequences must be in the order of the IDs.
func (s *successor) merge(table, oldFile iter.Seq2[keystore.Row, error], visit func(keystore.Row) bool) error {
	old := newCursor(oldFile)
	defer old.stop()

	var lacking int64
	for row, err := range table {
		if err != nil {
			return err
		}

		for old.valid && bytes.Compare(old.row.ID[:], row.ID[:]) < 0 {
			lacking++
			old.advance()
		}

		var before keystore.Row
		if old.valid && old.row.ID == row.ID {
			before = old.row
			old.advance()
		}

		isLiveInTable := row.IsLive()
		switch {
		case row.IsErased():
		case before.IsErased():
			row.Erase(before.ErasedAt)
		case s.covered[row.ID]:
			row.Erase(s.header.Taken)
		case before.IsLive() && !row.IsLive():
			lacking++
		}

		if len(row.ReadableIn) == 0 && before.ReadableIn != nil { // a restored database can lack the findings
			row.ReadableIn = before.ReadableIn
		}

		if isLiveInTable && row.IsErased() {
			s.described.Withheld[row.Address] = append(s.described.Withheld[row.Address], row.Version)
		}

		count(&s.described, &row)
		if !visit(row) {
			return nil
		}
	}

	for ; old.valid; old.advance() {
		lacking++
	}

	switch path := s.described.Path; {
	case old.err != nil:
		return fmt.Errorf("%w; it is not replaced, so move it away, repeat the backup, and then delete it", old.err)
	case lacking > 0:
		return fmt.Errorf("%w: the key file %s has %d keys that PostgreSQL lacks or has recorded as lost, so the "+
			"database was probably restored to an earlier time, and the file is not replaced: run `cqrsflow "+
			"personal-data import-keys %s`, and repeat the backup; if these keys are to stay lost, delete the file",
			event.ErrCorrupt, path, lacking, path)
	}

	return nil
}

// cursor reads a sequence of rows one by one.
type cursor struct {
	// row is the current row, if valid is true. Otherwise the sequence has ended, with err or without an error.
	row   keystore.Row
	valid bool
	err   error

	next func() (keystore.Row, error, bool)
	stop func()
}

// newCursor returns a cursor at the first row. The caller must call its function stop.
func newCursor(rows iter.Seq2[keystore.Row, error]) *cursor {
	c := &cursor{}
	c.next, c.stop = iter.Pull2(rows)
	c.advance()
	return c
}

func (c *cursor) advance() {
	row, err, more := c.next()
	c.row = row
	c.err = err
	c.valid = more && err == nil
}
