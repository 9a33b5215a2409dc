package history

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
)

// expiryBatch is the number of rows that one statement deletes. It keeps transactions and their locks short.
const expiryBatch = 5000

// DeleteExpired deletes the outcomes without events that are older than retention, in all tenants. Unless retention is
// positive, it does nothing. Several processes can call it at the same time.
func DeleteExpired(ctx context.Context, store *postgres.Store, retention time.Duration) error {
	if retention <= 0 {
		return nil
	}

	versions, err := servedVersions(ctx, store)
	if err != nil {
		return err
	}

	for _, version := range versions {
		if err := deleteExpiredOf(ctx, store, version, retention); err != nil {
			return fmt.Errorf("delete the expired outcomes of version %d of the history: %w", version, err)
		}
	}

	return nil
}

// servedVersions returns the numbers of the history's versions that have ever been active. The others have no readers,
// and may lack their tables or indexes.
func servedVersions(ctx context.Context, store *postgres.Store) (numbers []int, err error) {
	catalog, err := store.Versions(Model{})
	if err != nil {
		return nil, err
	}

	versions, err := catalog.Versions(ctx)
	if err != nil {
		return nil, err
	}

	for _, version := range versions {
		if !version.Switched.IsZero() {
			numbers = append(numbers, version.Number)
		}
	}

	return numbers, nil
}

func deleteExpiredOf(ctx context.Context, store *postgres.Store, version int, retention time.Duration) error {
	table := pgx.Identifier{store.Version(Model{}.Name(), version), "eventless"}.Sanitize()
	// The earlier of two clocks counts, so that one wrong clock deletes nothing too early.
	statement := `DELETE FROM ` + table + ` WHERE ctid = ANY (ARRAY(
		SELECT ctid FROM ` + table + `
		WHERE recorded_time < least(now(), $1::timestamptz) - make_interval(secs => $2)
		ORDER BY recorded_time LIMIT $3 FOR UPDATE SKIP LOCKED))`
	for {
		deleted, err := store.Pool().Exec(ctx, statement, time.Now(), retention.Seconds(), expiryBatch)
		if err != nil || deleted.RowsAffected() < expiryBatch {
			return err
		}
	}
}
