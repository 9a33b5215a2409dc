package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// Copy is a version of a read model that has read certain logs.
type Copy struct {
	Projection    string
	Version       int
	SchemaVersion int
	State         operator.VersionState
	// UnusedSince is when the version was retired, or when its verification began. It is zero in the other states.
	UnusedSince time.Time
}

// unusedSince computes Copy.UnusedSince for the version v. A version was retired when the next version became active,
// or when a rollback to it was canceled, which sets began_at.
const unusedSince = `CASE v.state
	WHEN 'verifying' THEN v.began_at
	WHEN 'retired' THEN greatest(v.began_at, (SELECT min(n.switched_at) FROM {meta}.versions n
		WHERE n.consumer = v.consumer AND n.switched_at > coalesce(v.switched_at, v.began_at)))
	END`

// CopiesOf returns the versions of all read models that have read one of the logs, ordered by name and number. They
// include the read models that were removed from the program.
func (s *Store) CopiesOf(ctx context.Context, logs []string) ([]Copy, error) {
	rows, _ := s.pool.Query(ctx, `SELECT consumer, version, schema_version, state,
			coalesce(`+unusedSince+`, '0001-01-01 00:00:00Z')
		FROM {meta}.versions v
		WHERE EXISTS (SELECT FROM {meta}.checkpoints c
			WHERE c.consumer = v.consumer AND c.version = v.version AND c.aggregate = ANY($1))
		ORDER BY 1, 2`, logs)
	copies, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Copy])
	return copies, s.wrapError("list the versions of read models", err)
}

// DropUnused drops a version if its Copy.UnusedSince is before cutoff, and reports whether it has done so. It leaves a
// version that a rollback has requested in the meantime. Several processes may call it concurrently.
func (s *Store) DropUnused(ctx context.Context, projection string, version int, cutoff time.Time) (bool, error) {
	var isUnused bool
	err := s.withViews(ctx, "drop an unused version of", projection, func(tx pgx.Tx, _ []view) error {
		err := tx.QueryRow(ctx, s.SQL(`SELECT EXISTS (SELECT FROM {meta}.versions v
			WHERE v.consumer = $1 AND v.version = $2 AND `+unusedSince+` < $3)`),
			projection, version, cutoff).Scan(&isUnused)
		if err != nil || !isUnused {
			return err
		}

		return s.drop(ctx, tx, projection, version)
	})
	return isUnused && err == nil, err
}

// Logs returns the sorted names of all logs that any version has read, including logs that the program no longer has.
func (s *Store) Logs(ctx context.Context) ([]string, error) {
	rows, _ := s.pool.Query(ctx, `SELECT DISTINCT aggregate FROM {meta}.checkpoints ORDER BY 1`)
	logs, err := pgx.CollectRows(rows, pgx.RowTo[string])
	return logs, s.wrapError("list the logs of read models", err)
}
