package inbound

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/inbound/internal/engine"
	"github.com/cqrsflow/cqrsflow/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

func namesOf(settings *config.Settings) pgschema.Names {
	return pgschema.Names{Prefix: settings.General.Prefix}
}

// save implements app.Backup.Save.
func save(ctx context.Context, system app.BackupSystem, write func(any) error) error {
	conn, err := system.Settings.Postgres.Database().Connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()

	names := namesOf(system.Settings)
	exists, err := store.Exists(ctx, conn, names)
	if err != nil || !exists {
		return err
	}

	return store.Save(ctx, conn, names, write)
}

// restore implements app.Backup.Restore.
func restore(ctx context.Context, system app.BackupSystem, values iter.Seq2[json.RawMessage, error]) ([]string, error) {
	database := system.Settings.Postgres.Database()
	names := namesOf(system.Settings)
	if err := store.Migrate(ctx, database, names); err != nil {
		return nil, err
	}

	conn, err := database.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close(ctx) }()

	restored, err := store.Restore(ctx, conn, names, values, system.WithoutTenants)
	if err != nil {
		return nil, err
	}

	var notes []string
	for _, spec := range app.Items[Spec](system.Program) {
		i := slices.IndexFunc(restored, func(r *store.Restored) bool { return r.Name == spec.Name })
		if i < 0 {
			notes = append(notes, noteWithoutProgress(spec))
			continue
		}

		notes = append(notes, notesOnProgress(ctx, system, spec, restored[i])...)
		restored = slices.Delete(restored, i, i+1)
	}

	for _, unknown := range restored {
		notes = append(notes, fmt.Sprintf("Warning: this program has no inbound %s. Its progress, its %d waiting "+
			"records and its %d dead letters are restored, but not used. A new inbound for the same topic waits for "+
			"`inbound resume`.", unknown.Name, unknown.Waiting, unknown.Dead))
	}

	return notes, nil
}

func noteWithoutProgress(spec Spec) string {
	consequence := "If it has run before, these are repeats."
	if spec.First == End {
		consequence = "If it has run before, it misses the records since the backup."
	}

	return fmt.Sprintf("Warning: the backup has no progress of the inbound %s, which will read %s from its %s. %s",
		spec.Name, spec.Topic, spec.First, consequence)
}

// notesOnProgress tells the operator how a restored inbound will continue.
func notesOnProgress(ctx context.Context, system app.BackupSystem, spec Spec, restored *store.Restored) []string {
	notes := []string{fmt.Sprintf("The inbound %s continues in %s where the backup began, with %d waiting records "+
		"and %d dead letters.", spec.Name, spec.Topic, restored.Waiting, restored.Dead)}
	warn := func(format string, args ...any) { notes = append(notes, "Warning: "+fmt.Sprintf(format, args...)) }

	if window := system.Settings.Processor.DedupAge; time.Since(restored.Saved) > window {
		warn("the backup is older than the deduplication window of %v. The records that %s processed while the backup "+
			"was taken, and duplicates of earlier records, can have their effect again.", window, spec.Name)
	}

	if len(system.WithoutTenants) > 0 {
		warn("%s reads the records of the excluded tenants again, unless its handler skips them. The tenant of %d of "+
			"its restored records is not known.", spec.Name, restored.WithoutTenant)
	}

	extent, err := engine.ExtentOf(ctx, system.Client, spec.Topic)
	switch {
	case system.Local && errors.Is(err, event.ErrConfig):
		warn("dev creates %s as a new, empty topic, so %s waits for `inbound resume %s --from start`.",
			spec.Topic, spec.Name, spec.Name)
	case err != nil:
		warn("%s cannot read its topic now. If the topic is created anew, `inbound resume %s` is needed: %v.",
			spec.Name, spec.Name, err)
	case !extent.Continues(restored.Progress):
		warn("%s is not the topic of the backup, or lacks records since. %s waits for `inbound resume %s`.",
			spec.Topic, spec.Name, spec.Name)
	default:
		pending := int64(restored.Waiting)
		for partition := range extent.Ends {
			pending += extent.Lag(restored.Progress, partition)
		}

		if pending == 0 {
			break
		}

		notes = append(notes, fmt.Sprintf("The inbound %s will process up to %d records that were not done at the "+
			"backup. If the former system has processed them since, outbound topics and subscribers get their events "+
			"again, as new events.", spec.Name, pending))
	}

	return notes
}
