package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
)

// StoredVersion is a version of a projection in the database, regardless of which application created it.
type StoredVersion struct {
	Consumer string
	Version  int
	State    operator.VersionState
	// Withdrawn reports whether Withdraw was called for the projection.
	Withdrawn bool
	// IsSubscriber reports whether the version has no tables of its own.
	IsSubscriber bool
	// IsSearchIndex reports whether the version belongs to a readmodel.SearchIndex.
	IsSearchIndex bool
}

// OtherVersions returns the versions of all projections whose names are not in known, ordered by name and number.
func (s *Store) OtherVersions(ctx context.Context, known []string) ([]StoredVersion, error) {
	rows, _ := s.pool.Query(ctx,
		`SELECT consumer, version, state, withdrawn, NOT EXISTS (
				SELECT FROM pg_tables WHERE schemaname = format('%s_v%s', $2::text || consumer, version)
					AND tablename <> 'migrations'),
			own_schema_version IS NOT NULL
		FROM {meta}.versions JOIN {meta}.consumers USING (consumer)
		WHERE consumer <> ALL($1) ORDER BY 1, 2`, append([]string{}, known...), s.Of(""))
	out, err := pgx.CollectRows(rows, pgx.RowToStructByPos[StoredVersion])
	return out, s.wrapError("list the projections", err)
}

// Withdraw makes the views of a projection that is no longer updated fail with an explanatory error, instead of showing
// stale rows. The projection's tables remain, as do the privileges on the views and any user-defined views that depend
// on them. An application that contains the projection restores the views when the projection has caught up.
func (s *Store) Withdraw(ctx context.Context, projection string) error {
	return s.withViews(ctx, "withdraw", projection, func(tx pgx.Tx, views []view) error {
		tag, err := tx.Exec(ctx,
			s.SQL(`UPDATE {meta}.consumers SET withdrawn = true WHERE consumer = $1 AND NOT withdrawn`), projection)
		if err != nil {
			return err
		}
		if tag.RowsAffected() == 0 {
			return nil // already withdrawn
		}

		for _, v := range views {
			// The projection's name needs no escaping, because readmodel.CheckModel allows only identifiers.
			statement := fmt.Sprintf(
				"CREATE OR REPLACE VIEW %s AS SELECT * FROM (%s) AS stale WHERE %s.withdrawn('%s')",
				v.Name, strings.TrimSuffix(v.Definition, ";"), quote(s.Meta()), projection)
			if _, err := tx.Exec(ctx, statement); err != nil {
				return err
			}
		}

		return sqlviews.DropFilters(ctx, tx, s.Names, projection)
	})
}

// Remove drops a projection with all its views and versions. If a database object that cqrsflow did not create depends
// on them, nothing is dropped.
func (s *Store) Remove(ctx context.Context, projection string) error {
	return s.withViews(ctx, "drop", projection, func(tx pgx.Tx, _ []view) error {
		rows, _ := tx.Query(ctx, s.SQL(`SELECT version FROM {meta}.versions WHERE consumer = $1`), projection)
		versions, err := pgx.CollectRows(rows, pgx.RowTo[int])
		if err != nil {
			return err
		}

		if err := sqlviews.DropFilters(ctx, tx, s.Names, projection); err != nil {
			return err
		}

		// Dropping the tables also drops the views.
		for _, version := range versions {
			if err := s.drop(ctx, tx, projection, version); err != nil {
				return err
			}
		}

		_, err = tx.Exec(ctx, s.SQL(`DELETE FROM {meta}.consumers WHERE consumer = $1`), projection)
		return err
	})
}

// view is a view for readers, with its quoted name.
type view struct{ Name, Definition string }

// withViews begins a transaction, locks the projection's row, and calls change with the projection's views. operation
// is a verb for the error message.
func (s *Store) withViews(ctx context.Context, operation, projection string, change func(pgx.Tx, []view) error) error {
	err := pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		if err := setLockTimeout(ctx, tx, dropTimeout); err != nil {
			return err
		}

		if _, err := tx.Exec(ctx, s.SQL(`SELECT FROM {meta}.consumers WHERE consumer = $1 FOR UPDATE`),
			projection); err != nil {
			return err
		}

		rows, _ := tx.Query(ctx, `SELECT oid::regclass::text, pg_get_viewdef(oid) FROM pg_class
			WHERE relnamespace = to_regnamespace(quote_ident($1)) AND relkind = 'v'
				AND obj_description(oid, 'pg_class') = $2`, s.Views(), s.MarkOf(projection))
		views, err := pgx.CollectRows(rows, pgx.RowToStructByPos[view])
		if err != nil {
			return err
		}

		return change(tx, views)
	})
	return s.wrapError(operation+" the read model "+projection, err)
}

// Topics returns the IDs of the events topics from which the active versions were filled, by aggregate type.
func (s *Store) Topics(ctx context.Context) (map[string][][16]byte, error) {
	rows, _ := s.pool.Query(ctx,
		`SELECT DISTINCT aggregate, topic_id FROM {meta}.checkpoints c JOIN {meta}.consumers p USING (consumer)
		WHERE c.version = p.active_version AND source = 'events'`)
	out := map[string][][16]byte{}
	var aggregate string
	var id [16]byte
	_, err := pgx.ForEachRow(rows, []any{&aggregate, &id}, func() error {
		out[aggregate] = append(out[aggregate], id)
		return nil
	})
	if err != nil {
		return nil, s.wrapError("read the checkpoints", err)
	}

	return out, nil
}
