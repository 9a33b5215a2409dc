package personaldata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// recentOffsets is the number of offsets at the end of each partition whose keys `cqrsflow doctor` looks up. A database
// that was restored, or that has failed over to a lagging standby, lacks the most recent keys.
const recentOffsets = 1000

// doctor implements program.CommandLineHooks.Doctor.
func doctor(ctx context.Context, prog *program.Program, settings *config.Settings) (program.Diagnosis, error) {
	// The general checks report missing settings.
	isConfigured := settings.Has("postgres.url") && settings.Has(keystore.KeysSetting)
	if !isConfigured || !process.HasRole(settings, keyRoles...) {
		return program.Diagnosis{}, nil
	}

	hints, problems := checkKeys(ctx, prog, settings)
	return program.Diagnosis{Subject: "keys of personal data", Notes: hints}, problems
}

// checkKeys returns hints about the keys, and their problems.
func checkKeys(ctx context.Context, prog *program.Program, settings *config.Settings) ([]string, error) {
	store, err := openStore(settings)
	if err != nil {
		return nil, err
	}
	defer store.Close()

	server, err := store.Server(ctx)
	if err != nil {
		return nil, err
	}

	hints := durabilityHints(server)
	if !server.HasTables {
		hints = append(hints, "the tables do not exist yet; the first process creates them")
		allAreMissing := func(_ context.Context, keys []keystore.Reference) ([]keystore.Reference, error) {
			return keys, nil
		}
		return hints, checkRecentEvents(ctx, prog, settings, allAreMissing)
	}

	problems := errors.Join(store.CheckWrappingKeys(ctx), checkRecentEvents(ctx, prog, settings, store.FindMissing))
	hints = append(hints, rotationHints(ctx, store)...)
	return hints, problems
}

// durabilityHints describes how the server could lose keys that it has confirmed.
func durabilityHints(server keystore.Server) (hints []string) {
	if !server.Fsync {
		hints = append(hints, "PostgreSQL runs with fsync=off, so a power failure can destroy keys, and with them "+
			"personal data")
	}

	return hints
}

// rotationHints describes the old wrapping keys that data keys still need. Counting them takes long in a large table,
// so a failure is only a hint.
func rotationHints(ctx context.Context, store *keystore.Store) (hints []string) {
	status, err := store.Status(ctx)
	if err != nil {
		const hint = "the keys could not be counted; `cqrsflow personal-data status` has no time limit: "
		return []string{hint + err.Error()}
	}

	for _, key := range status.WrappingKeys {
		if key.Configured && !key.Current && key.Keys > 0 {
			hints = append(hints, fmt.Sprintf("%d data keys still need the wrapping key %q; "+
				"`cqrsflow personal-data rotate` wraps them with the current key", key.Keys, key.ID))
		}
	}

	return hints
}

// checkRecentEvents returns an error if keys of recent events are missing.
func checkRecentEvents(
	ctx context.Context,
	prog *program.Program,
	settings *config.Settings,
	findMissing func(context.Context, []keystore.Reference) ([]keystore.Reference, error),
) error {
	if !settings.Has("kafka.brokers") {
		return nil
	}

	client, err := settings.Kafka.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()

	hasNoMarks := func(t *aggregates.Type) bool { return !t.Personal }
	found, err := keystore.Scan(ctx, keystore.ScanConfig{
		Client:      client,
		Prefix:      settings.General.Prefix,
		Logs:        slices.DeleteFunc(slices.Clone(prog.Logs), hasNoMarks),
		LastOffsets: recentOffsets,
		FindMissing: findMissing,
	})
	if err != nil || found.Missing == 0 {
		return err
	}

	return fmt.Errorf("PostgreSQL lacks %d of the %d keys that recent events need, from %s to %s: it is the wrong "+
		"database, or it has lost data; see docs/runbook/missing-keys.md",
		found.Missing, found.Needed, found.From.Format(time.RFC3339), found.To.Format(time.RFC3339))
}
