package keybackup

import (
	"cmp"
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keyfile"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// Target is the system into which a restore writes.
type Target struct {
	program.BackupSystem
	// Wrapper is nil if the settings have no wrapping key yet.
	Wrapper *keystore.Wrapper
	// OpenStore returns the key store that the settings describe.
	OpenStore func(*config.Settings) (*keystore.Store, error)
}

// restorer implements program.KeyRestorer.
type restorer struct {
	Target
	// keys has no file if the restore has no key file.
	keys      source
	migration *migration
	// lost is the number of keys that are missing, and will be recorded as lost.
	lost int64
	// store is nil before Import.
	store *keystore.Store
	// from is the input of the restore, and later indexes its field LaterErasures.
	from  program.KeySource
	later laterErasures
	// forgotten describes the restored events.
	forgotten lastErasures
}

// Restore implements program.KeyBackup.Restore.
func Restore(ctx context.Context, target Target, from program.KeySource) (_ program.KeyRestorer, err error) {
	r := &restorer{Target: target, keys: source{place: from.Place}, migration: newMigration(target.BackupSystem)}
	r.from = from
	r.later = newLaterErasures(from.LaterErasures)
	if from.Path != "" {
		if r.keys.File, err = keyfile.Open(from.Path); err != nil {
			return nil, err
		}
	}

	if err := r.check(ctx, from); err != nil {
		r.Close()
		return nil, err
	}

	return r, nil
}

// check checks the wrapping keys, the key file and the events, in this order.
func (r *restorer) check(ctx context.Context, from program.KeySource) (err error) {
	var missing missingKeys
	defer missing.inFile.Close()
	if r.Settings.Has("postgres.url") {
		if missing.table, err = newReader(ctx, r.BackupSystem); err != nil {
			return err
		}
		defer missing.table.Close(ctx)

		if err := r.checkExistingKeys(ctx, missing.table); err != nil {
			return err
		}
	}

	if r.keys.File != nil {
		if err := r.keys.check(ctx, r.Wrapper, missing.addToFile); err != nil {
			return err
		}
	}

	err = from.Events(func(e *event.Envelope) error {
		if err := missing.add(ctx, e); err != nil {
			return err
		}

		if e.Type == personal.ForgottenType {
			r.forgotten.add(e)
		}

		return r.migration.check(e)
	})
	if err := cmp.Or(err, r.forgotten.Err()); err != nil {
		return err
	}

	if err := missing.flush(ctx); err != nil {
		return err
	}

	r.lost = missing.count
	if missing.count == 0 || from.AcceptLost {
		return nil
	}

	places := "there is no key file, and PostgreSQL lacks"
	if from.Path != "" {
		places = "the key file " + from.Path + " and PostgreSQL lack"
	}

	return fmt.Errorf("%w: nothing was restored, because %s %s: name the latest key file with --key-file; if these "+
		"keys are lost, add --accept-lost-keys, and their personal fields read as empty",
		event.ErrConfig, places, &missing)
}

// checkExistingKeys checks the wrapping keys against the keys that PostgreSQL has kept from a former system.
func (r *restorer) checkExistingKeys(ctx context.Context, table *keystore.Reader) error {
	if !table.HasTables() || r.Wrapper == nil {
		return nil
	}

	store, err := r.OpenStore(r.Settings)
	if err != nil {
		return err
	}
	defer store.Close()
	return store.CheckWrappingKeys(ctx)
}

// Summary implements program.KeyRestorer.
func (r *restorer) Summary() (encrypted int64, notes []string) {
	if r.lost > 0 {
		notes = append(notes, fmt.Sprintf("Warning: %d keys of personal data were missing. They are recorded as lost, "+
			"and their fields read as empty.", r.lost))
	}

	return r.migration.events, append(notes, r.migration.warnings()...)
}

// Import implements program.KeyRestorer.
func (r *restorer) Import(ctx context.Context) (notes []string, err error) {
	if r.store, err = r.OpenStore(r.Settings); err != nil {
		return nil, err
	}

	if err := prepareTables(ctx, r.BackupSystem, r.store); err != nil {
		return nil, err
	}

	if r.keys.File != nil {
		if _, err := r.keys.importInto(ctx, r.BackupSystem, r.store); err != nil {
			return nil, err
		}
	}

	if r.from.Taken.IsZero() {
		return nil, nil
	}

	return recordLostErasures(ctx, r.BackupSystem, r.from.Taken, r.from.LaterErasures, &r.forgotten)
}

// Prepare implements program.KeyRestorer.
func (r *restorer) Prepare(ctx context.Context, events []*event.Envelope) error {
	var rows []keystore.Row
	var erasures keystore.Erasures
	for _, e := range events {
		if e.Type == personal.ForgottenType {
			if err := erasures.Add(e); err != nil {
				return err
			}
		}

		body, err := parseBody(e)
		if err != nil {
			return err
		}

		for _, ciphertext := range body.Subjects {
			rows = append(rows, keystore.LostRow(ciphertext.KeyID, ciphertext.Subject, e))
		}
	}

	// A row is missing only if the operator has accepted lost keys, because check would have failed otherwise.
	if err := r.store.Reindex(ctx, rows); err != nil {
		return err
	}

	if err := r.migration.encrypt(ctx, r.store, events); err != nil {
		return err
	}

	if err := r.later.addTo(&erasures, events); err != nil {
		return err
	}

	// The read model would do this, too, but other readers could then get erased data while it catches up.
	return r.store.DestroyCovered(ctx, &erasures)
}

// Close implements program.KeyRestorer.
func (r *restorer) Close() {
	r.forgotten.Close()
	if r.keys.File != nil {
		r.keys.Close()
	}
	if r.store != nil {
		r.store.Close()
	}
}
