package keybackup

import (
	"bytes"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keyfile"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Imported is the result of an import.
type Imported struct {
	// Read is the number of keys that were taken from the file. Changed counts those that were added to the table, or
	// changed their state there.
	Read    int64 `json:"read"`
	Changed int64 `json:"changed"`
	// ErasedAgain counts the imported keys that were destroyed, because the log has erasures that the file lacks.
	ErasedAgain int64 `json:"erasedAgain"`
}

// source is a key file that is to be imported.
type source struct {
	*keyfile.File
	// place is program.KeySource.Place.
	place func(event.Address) (event.Address, bool)
}

// eachRow calls visit for the rows to import, with their new addresses.
func (s source) eachRow(ctx context.Context, visit func(keystore.Row) error) error {
	for row, err := range s.Rows {
		if err != nil {
			return err
		}

		if err := ctx.Err(); err != nil {
			return err
		}

		var restored bool
		if row.Address, restored = s.place(row.Address); !restored {
			continue
		}

		if err := visit(row); err != nil {
			return err
		}
	}

	return nil
}

// check reads the whole file, and checks that the wrapping keys open all keys to import. It calls visit with the IDs
// of these keys. wrapper is nil if no wrapping key is configured.
func (s source) check(ctx context.Context, wrapper *keystore.Wrapper, visit func(encryption.KeyID)) error {
	// A damaged file is reported as such, so the first problem with a key is kept until the checksum has been read.
	var problem error
	err := s.eachRow(ctx, func(row keystore.Row) error {
		visit(row.ID)
		if problem == nil && row.IsLive() {
			problem = s.checkKey(&row, wrapper)
		}

		return nil
	})
	if err != nil {
		return err
	}

	return problem
}

// checkKey checks that a live key can be unwrapped.
func (s source) checkKey(row *keystore.Row, wrapper *keystore.Wrapper) error {
	if wrapper == nil || wrapper.Fingerprint(row.WrappingKey) == nil {
		return fmt.Errorf("%w: the key file %s needs the wrapping key %q, which is not in the setting %s: add that "+
			"key of the former system%s",
			event.ErrConfig, s.Path(), row.WrappingKey, keystore.KeysSetting, devHint(row))
	}

	if !bytes.Equal(wrapper.Fingerprint(row.WrappingKey), s.Fingerprints[row.WrappingKey]) {
		return fmt.Errorf("%w: the key %q in the setting %s is not the wrapping key of that ID that the key file %s "+
			"needs: configure the key of the former system%s",
			event.ErrConfig, row.WrappingKey, keystore.KeysSetting, s.Path(), devHint(row))
	}

	if _, err := wrapper.Unwrap(row.ID, row.WrappingKey, row.Wrapped); err != nil {
		return fmt.Errorf("%w: the data key %x in %s: %w", event.ErrCorrupt, row.ID, s.Path(), err)
	}

	return nil
}

// devHint explains where a wrapping key is if `cqrsflow dev` has generated it.
func devHint(row *keystore.Row) string {
	if row.WrappingKey != "dev" {
		return ""
	}

	return ". dev keeps it in its data directory, in identity/personal-data-keys, where --reset deletes it: copy " +
		"that file to another place, and name the copy with --personal-data-keys-file"
}

// prepareTables creates the tables if necessary, and records the wrapping keys.
func prepareTables(ctx context.Context, system program.BackupSystem, store *keystore.Store) error {
	if err := keystore.Migrate(ctx, system.Settings.Postgres.Database(), namesOf(system)); err != nil {
		return err
	}

	return store.RegisterWrappingKeys(ctx)
}

// importInto merges a checked file into the table, and applies the recorded erasures to its keys. It uses one
// transaction, so no reader ever sees an imported key that is to be destroyed.
func (s source) importInto(ctx context.Context, system program.BackupSystem, store *keystore.Store) (Imported, error) {
	var result Imported
	applyErasures := func(tx pgx.Tx) error {
		destroyed, err := erasure.ApplyAgain(ctx, tx, namesOf(system))
		result.ErasedAgain += destroyed
		return readstore.StoreError(ctx, "apply the recorded erasures again", err)
	}
	err := store.InTransaction(ctx, func(tx pgx.Tx) error {
		// This first call pauses the read model before any key is locked. Otherwise the two could deadlock.
		if err := applyErasures(tx); err != nil {
			return err
		}

		if err := s.mergeRows(ctx, store, tx, &result); err != nil {
			return err
		}

		return applyErasures(tx)
	})
	return result, err
}

// mergeRows imports the rows in batches, and counts them in result.
func (s source) mergeRows(ctx context.Context, store *keystore.Store, tx pgx.Tx, result *Imported) error {
	batch := make([]keystore.Row, 0, batchSize)
	flush := func() error {
		changed, err := store.Import(ctx, tx, batch)
		result.Read += int64(len(batch))
		result.Changed += changed
		batch = batch[:0]
		return err
	}
	err := s.eachRow(ctx, func(row keystore.Row) error {
		batch = append(batch, row)
		if len(batch) < batchSize {
			return nil
		}

		return flush()
	})
	if err != nil {
		return err
	}

	return flush()
}

// Import merges a key file into the table of a system, which may be running. It changes either everything or nothing.
// Unless otherSystem is true, the file must have been written by a backup of the same system.
func Import(
	ctx context.Context, system program.BackupSystem, store *keystore.Store, path string, otherSystem bool,
) (Imported, error) {
	file, err := keyfile.Open(path)
	if err != nil {
		return Imported{}, err
	}
	defer file.Close()

	if !otherSystem {
		if err := checkSameSystem(ctx, system, file); err != nil {
			return Imported{}, err
		}
	}

	keys := source{File: file, place: func(a event.Address) (event.Address, bool) { return a, true }}
	if err := keys.check(ctx, store.Wrapper(), func(encryption.KeyID) {}); err != nil {
		return Imported{}, err
	}

	if err := prepareTables(ctx, system, store); err != nil {
		return Imported{}, err
	}

	return keys.importInto(ctx, system, store)
}

// checkSameSystem fails if a file is not from a backup of the system.
func checkSameSystem(ctx context.Context, system program.BackupSystem, file *keyfile.File) error {
	header, err := identify(ctx, system)
	if err != nil || isSameSystem(file.Header, header) {
		return err
	}

	return fmt.Errorf("%w: the key file %s belongs to another system, with the prefix %s, or to this one before a "+
		"restore, and its erasures would destroy keys here: use this system's latest key file; if the system was "+
		"restored from this file, with the same tenants, add --other-system", event.ErrConfig, file.Path(), file.Prefix)
}
