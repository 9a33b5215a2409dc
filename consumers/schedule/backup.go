package schedule

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/schedule/internal/scheduler"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// saveProgress implements app.Backup.Save.
func saveProgress(ctx context.Context, system app.BackupSystem, write func(any) error) error {
	conn, err := system.Settings.Postgres.Database().Connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()

	all, err := scheduler.ReadProgress(ctx, conn, pgschema.Names{Prefix: system.Settings.General.Prefix})
	if err != nil {
		return err
	}

	// If PostgreSQL has lost progress, and no process has noticed that yet, Kafka has the later progress.
	journal := journalOf(system.Program, system.Settings, system.Client)
	for _, spec := range app.Items[Spec](system.Program) {
		doneUntil, err := journal.Read(ctx, spec.Name)
		if err != nil {
			return err
		}

		i := slices.IndexFunc(all, func(p scheduler.Progress) bool { return p.Name == spec.Name })
		if i < 0 && !doneUntil.IsZero() {
			all = append(all, scheduler.Progress{Name: spec.Name, DoneUntil: doneUntil})
		} else if i >= 0 && doneUntil.After(all[i].DoneUntil) {
			all[i].DoneUntil = doneUntil
		}
	}

	for _, progress := range all {
		if err := write(progress); err != nil {
			return err
		}
	}

	return nil
}

// restoreProgress implements app.Backup.Restore.
func restoreProgress(
	ctx context.Context,
	system app.BackupSystem,
	values iter.Seq2[json.RawMessage, error],
) (notes []string, err error) {
	var all []scheduler.Progress
	for value, err := range values {
		if err != nil {
			return nil, err
		}

		var progress scheduler.Progress
		if err := json.Unmarshal(value, &progress); err != nil {
			return nil, fmt.Errorf("%w: the progress of a schedule: %w", event.ErrMalformed, err)
		}

		all = append(all, progress)
	}

	database := system.Settings.Postgres.Database()
	names := pgschema.Names{Prefix: system.Settings.General.Prefix}
	if err := scheduler.Migrate(ctx, database, names); err != nil {
		return nil, err
	}

	conn, err := database.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close(ctx) }()

	if err := scheduler.ReplaceProgress(ctx, conn, names, all); err != nil {
		return nil, err
	}

	// PostgreSQL may be lost before a process has copied the progress to Kafka.
	journal := journalOf(system.Program, system.Settings, system.Client)
	for _, spec := range app.Items[Spec](system.Program) {
		var doneUntil time.Time
		if i := slices.IndexFunc(all, func(p scheduler.Progress) bool { return p.Name == spec.Name }); i >= 0 {
			doneUntil = all[i].DoneUntil
		}

		if err := journal.Write(ctx, spec.Name, doneUntil); err != nil {
			return nil, err
		}

		notes = append(notes, restoreNote(spec.Name, all))
	}

	return notes, nil
}

// restoreNote tells the operator where a schedule continues.
func restoreNote(name string, restored []scheduler.Progress) string {
	i := slices.IndexFunc(restored, func(p scheduler.Progress) bool { return p.Name == name })
	if i < 0 {
		return fmt.Sprintf("The schedule %s is not in the backup, so it starts with the first process.", name)
	}

	return fmt.Sprintf("The schedule %s runs every occurrence after %s, even those that have run since the backup.",
		name, restored[i].DoneUntil.UTC().Format(time.RFC3339))
}
