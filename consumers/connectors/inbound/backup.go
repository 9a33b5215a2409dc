package inbound

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/engine"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

func namesOf(settings *config.Settings) pg.Names {
	return pg.Names{Prefix: settings.General.Prefix}
}

// save implements program.Backup.Save.
func save(ctx context.Context, system program.BackupSystem, write func(any) error) error {
	conn, err := system.Settings.Postgres.Database().Connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()

	names := namesOf(system.Settings)
	exists, err := store.Exists(ctx, conn, names)
	if err != nil {
		return err
	}

	if exists {
		if err := store.Save(ctx, conn, names, write); err != nil {
			return err
		}
	}

	return saveDoubts(ctx, system, write)
}

// saveDoubts saves why inbounds wait for an operator. The evidence is in Kafka, so a restored system would lack it.
func saveDoubts(ctx context.Context, system program.BackupSystem, write func(any) error) error {
	pool, err := newPool(ctx, system.Settings)
	if err != nil {
		return err
	}
	defer pool.Close()

	for _, spec := range program.Items[Spec](system.Program) {
		doubts, err := newInspector(system, pool, spec).Doubts(ctx)
		if err != nil {
			return err
		}
		if len(doubts) == 0 {
			continue
		}

		reason := "it was waiting when the backup was taken, so choose offsets or a time: " + strings.Join(doubts, "; ")
		if err := store.SaveDoubt(spec.Name, reason, write); err != nil {
			return err
		}
	}

	return nil
}

// restore implements program.Backup.Restore.
func restore(
	ctx context.Context, system program.BackupSystem, values iter.Seq2[json.RawMessage, error],
) ([]string, error) {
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

	stamp, err := engine.StampForRestore(ctx, system.Client, system.Settings.General.Prefix)
	if err != nil {
		return nil, err
	}

	restored, err := store.Restore(ctx, conn, names, values, system.WithoutTenants, stamp)
	if err != nil {
		return nil, err
	}

	pool, err := newPool(ctx, system.Settings)
	if err != nil {
		return nil, err
	}
	defer pool.Close()

	var notes []string
	for _, spec := range program.Items[Spec](system.Program) {
		var own *store.Restored
		if i := slices.IndexFunc(restored, func(r *store.Restored) bool { return r.Name == spec.Name }); i >= 0 {
			own = restored[i]
			restored = slices.Delete(restored, i, i+1)
		}

		further, err := finishRestore(ctx, system, pool, spec, own)
		if err != nil {
			return nil, err
		}

		notes = append(notes, further...)
	}

	for _, unknown := range restored {
		notes = append(notes, fmt.Sprintf("Warning: this program has no inbound %s. Its progress, its %d waiting "+
			"records and its %d dead letters are restored, but not used. A new inbound for the same topic waits for "+
			"`consumer seek`.", unknown.Name, unknown.Waiting, unknown.Dead))
	}

	return notes, nil
}

// finishRestore adapts a restored inbound to the evidence in Kafka, and tells the operator how it will continue.
// restored is nil if the backup has no progress of the inbound.
func finishRestore(
	ctx context.Context, system program.BackupSystem, pool *pgxpool.Pool, spec Spec, restored *store.Restored,
) ([]string, error) {
	inspector := newInspector(system, pool, spec)
	if restored != nil {
		if err := inspector.MarkStarted(ctx); err != nil {
			return nil, err
		}
	}

	inbound := storeIn(pool, system.Settings, spec)
	state, err := inbound.State(ctx)
	if err != nil {
		return nil, err
	}

	doubts, err := inspector.Doubts(ctx)
	switch {
	case err != nil:
		return nil, err
	case state.Doubt != "":
		note := fmt.Sprintf("Warning: the inbound %s waits for `consumer seek`: %s.", spec.Name, state.Doubt)
		return []string{note}, nil
	case restored != nil:
		return notesOnProgress(ctx, system, spec, restored), inspector.CopyProgress(ctx)
	case len(doubts) > 0:
		const reason = "the restored backup lacks this inbound, so the log may lack the effects of the records that " +
			"it has read: do not choose committed"
		return []string{noteWithoutProgress(spec)}, inbound.SetDoubt(ctx, reason)
	}

	return []string{noteWithoutProgress(spec)}, nil
}

func noteWithoutProgress(spec Spec) string {
	consequence := "If it has run before, these are repeats."
	if spec.BeginAt == consumers.End {
		consequence = "If it has run before, it misses the records since the backup."
	}

	return fmt.Sprintf("Warning: the backup has no progress of the inbound %s, which will read %s from its %s, "+
		"or wait for `consumer seek` if Kafka shows that it has run before. %s",
		spec.Name, spec.Topic, spec.BeginAt, consequence)
}

// notesOnProgress tells the operator how a restored inbound will continue.
func notesOnProgress(ctx context.Context, system program.BackupSystem, spec Spec, restored *store.Restored) []string {
	notes := []string{fmt.Sprintf("The inbound %s continues in %s where the backup began, with %d waiting records "+
		"and %d dead letters.", spec.Name, spec.Topic, restored.Waiting, restored.Dead)}
	warn := func(format string, args ...any) { notes = append(notes, "Warning: "+fmt.Sprintf(format, args...)) }

	if len(system.WithoutTenants) > 0 {
		warn("%s reads the records of the excluded tenants again, unless its handler skips them. The tenant of %d of "+
			"its restored records is not known.", spec.Name, restored.WithoutTenant)
	}

	extent, err := engine.ExtentOf(ctx, system.Client, spec.Topic)
	var gaps map[int]engine.Gap
	if err == nil {
		gaps, err = extent.Gaps(ctx, system.Client, restored.Progress)
	}

	switch {
	case system.Local && errors.Is(err, event.ErrConfig):
		warn("dev creates %s as a new, empty topic, so %s waits for `consumer seek %s --to start`.",
			spec.Topic, spec.Name, spec.Name)
	case err != nil:
		warn("%s cannot read its topic now. If the topic is created anew, `consumer seek %s` is needed: %v.",
			spec.Name, spec.Name, err)
	case len(gaps) > 0:
		warn("%s is not the topic of the backup, or lacks records since. %s waits for `consumer seek %s`.",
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
