package keybackup

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keyfile"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// missingKeys counts the keys that events need, but that are neither in a key file nor in PostgreSQL. An erased or lost
// key is not missing.
type missingKeys struct {
	// inFile contains the IDs of the key file. Whoever fills it must close it.
	inFile spill.Map[encryption.KeyID]
	// table is nil if PostgreSQL is not searched.
	table *keystore.Reader
	// pending contains the keys that are not in the file, and have not been looked up in PostgreSQL yet.
	pending []keystore.Row

	// count and first are complete after flush.
	count int64
	first keystore.Row
}

// addToFile notes that the key file has a key.
func (m *missingKeys) addToFile(id encryption.KeyID) { m.inFile.Set(id, spill.Value{}) }

// add looks for the keys of an event.
func (m *missingKeys) add(ctx context.Context, e *event.Envelope) error {
	body, err := parseBody(e)
	if err != nil {
		return err
	}

	for _, ciphertext := range body.Subjects {
		if !m.inFile.Has(ciphertext.KeyID) {
			m.pending = append(m.pending, keystore.LostRow(ciphertext.KeyID, ciphertext.Subject, e))
		}
	}

	if len(m.pending) < batchSize {
		return nil
	}

	return m.flush(ctx)
}

// flush looks up the pending keys. Call it after the last event.
func (m *missingKeys) flush(ctx context.Context) (err error) {
	if err := m.inFile.Err(); err != nil {
		return err
	}

	var known map[encryption.KeyID]bool
	if m.table != nil {
		if known, err = m.table.Known(ctx, idsOf(m.pending)); err != nil {
			return err
		}
	}

	for _, key := range m.pending {
		if known[key.ID] {
			continue
		}

		m.count++
		if m.count == 1 {
			m.first = key
		}
	}

	m.pending = m.pending[:0]
	return nil
}

// String describes the missing keys.
func (m *missingKeys) String() string {
	return fmt.Sprintf("%d of the keys that the events need, such as that of version %d of %s",
		m.count, m.first.Version, m.first.Address)
}

func idsOf(rows []keystore.Row) []encryption.KeyID {
	ids := make([]encryption.KeyID, len(rows))
	for i := range rows {
		ids[i] = rows[i].ID
	}

	return ids
}

// parseBody returns the parts of an event's body. A body that is not encrypted has no subjects, and is all public.
func parseBody(e *event.Envelope) (encryption.Body, error) {
	if !personal.IsEncrypted(e.Data) {
		return encryption.Body{Public: e.Data}, nil
	}

	body, err := encryption.Parse(e.Data)
	hasInvalidSubject := slices.ContainsFunc(body.Subjects, func(c encryption.Ciphertext) bool {
		return personal.CheckSubject(c.Subject) != nil
	})
	if err != nil || hasInvalidSubject {
		return body, alteredError(e)
	}

	return body, nil
}

func alteredError(e *event.Envelope) error {
	return fmt.Errorf("%w: version %d of %s: %w", event.ErrCorrupt, e.Version, e.Address(), encryption.ErrAltered)
}

// Verify implements program.KeyBackup.Verify.
func Verify(ctx context.Context, path string, events program.Events) (program.KeyFile, error) {
	described := program.KeyFile{Path: path}
	file, err := keyfile.Open(path)
	if err != nil {
		return described, err
	}
	defer file.Close()

	var missing missingKeys
	defer missing.inFile.Close()
	for row, err := range file.Rows {
		if err != nil {
			return described, err
		}

		count(&described, &row)
		missing.addToFile(row.ID)
	}

	if err := events(func(e *event.Envelope) error { return missing.add(ctx, e) }); err != nil {
		return described, err
	}

	if err := missing.flush(ctx); err != nil {
		return described, err
	}
	if missing.count > 0 {
		return described, fmt.Errorf("%w: the key file %s lacks %s: it is older than the backup, or of another system",
			event.ErrCorrupt, path, &missing)
	}

	return described, nil
}
