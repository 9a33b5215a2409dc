package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// recordSources records the sources of a version of a readmodel.SearchIndex. They are stored, because the process that
// switches a source may belong to a release that lacks the mirror.
func (v *Versions) recordSources(ctx context.Context, version int) error {
	mirror, ok := v.model.(readmodel.SearchIndex)
	if !ok {
		return nil
	}

	_, err := v.store.pool.Exec(ctx,
		`UPDATE {meta}.versions SET sources = $3, own_schema_version = $4 WHERE consumer = $1 AND version = $2`,
		mirror.Name(), version, mirror.Sources(), mirror.OwnSchemaVersion())
	return v.wrapError("record the sources", err)
}

// checkSameSources returns an error if a search index has other sources than its active version, but the same own
// schema version. With fewer sources, its schema version is lower, which would be mistaken for a rollback.
func (s catalog) checkSameSources(ctx context.Context, conn *pgx.Conn, model readmodel.ReadModel) error {
	index, ok := model.(readmodel.SearchIndex)
	if !ok {
		return nil
	}

	var hasChanged bool
	err := conn.QueryRow(ctx, s.SQL(`SELECT EXISTS (SELECT FROM {meta}.versions
		WHERE consumer = $1 AND state = 'active' AND own_schema_version = $2
			AND NOT (sources @> $3 AND sources <@ $3))`),
		index.Name(), index.OwnSchemaVersion(), index.Sources()).Scan(&hasChanged)
	switch {
	case err != nil:
		return fmt.Errorf("sources of %s: %w", index.Name(), err)
	case hasChanged:
		return fmt.Errorf("%w: the index %s was built from other lists or events than this program uses; raise its "+
			"Version to rebuild it", event.ErrConfig, index.Name())
	default:
		return nil
	}
}

// renewMirrors requests a new version of each search index that mirrors this read model.
func (v *Versions) renewMirrors(ctx context.Context, tx pgx.Tx, newVersion int) error {
	// Two sources of a mirror can switch at the same time. The lock needs its own statement, because a statement that
	// has waited for a lock does not see the versions that the other switch has committed.
	rows, _ := tx.Query(ctx, v.store.SQL(`SELECT consumer FROM {meta}.consumers
		WHERE consumer IN (SELECT consumer FROM {meta}.versions WHERE $1 = ANY(sources) AND state <> 'retired')
		ORDER BY consumer FOR UPDATE`), v.model.Name())
	mirrors, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return err
	}

	// m is the mirror's active version. It has no sources if an earlier release has built it.
	rows, _ = tx.Query(ctx, v.store.SQL(`SELECT p.consumer, coalesce(
			m.own_schema_version + (SELECT sum(schema_version)::bigint FROM {meta}.versions
				WHERE consumer = ANY(m.sources) AND state = 'active'),
			m.schema_version)
		FROM {meta}.consumers p
		JOIN {meta}.versions m ON m.consumer = p.consumer AND m.version = p.active_version
		WHERE p.consumer = ANY($1)`), mirrors)
	type renewal struct {
		Mirror        string
		SchemaVersion int
	}
	renewals, err := pgx.CollectRows(rows, pgx.RowToStructByPos[renewal])
	if err != nil {
		return err
	}

	for _, r := range renewals {
		if err := v.renewMirror(ctx, tx, r.Mirror, r.SchemaVersion, newVersion); err != nil {
			return err
		}
	}

	return nil
}

// renewMirror requests a new version of a mirror. A new version that is already being built is kept if it was requested
// after newVersion. Such a version has waited for newVersion, so it contains no outdated rows. A version without
// own_schema_version has not been prepared by any process. It may stand for a combination of sources that no release
// has. A prepared version that does not read this list is kept, too.
func (v *Versions) renewMirror(ctx context.Context, tx pgx.Tx, mirror string, schemaVersion, newVersion int) error {
	type mirrorVersion struct {
		Version int
		IsKept  bool
	}
	rows, _ := tx.Query(ctx,
		v.store.SQL(`SELECT m.version, m.state = 'building' AND m.switched_at IS NULL AND CASE
				WHEN m.own_schema_version IS NULL THEN m.began_at >= n.began_at AND m.schema_version = $4
				ELSE m.began_at >= n.began_at OR $2 <> ALL(m.sources) END
		FROM {meta}.versions m, {meta}.versions n
		WHERE m.consumer = $1 AND m.state IN ('building', 'retired') AND n.consumer = $2 AND n.version = $3`),
		mirror, v.model.Name(), newVersion, schemaVersion)
	others, err := pgx.CollectRows(rows, pgx.RowToStructByPos[mirrorVersion])
	if err != nil {
		return err
	}
	if slices.ContainsFunc(others, func(m mirrorVersion) bool { return m.IsKept }) {
		return nil
	}

	for _, other := range others {
		if err := v.store.drop(ctx, tx, mirror, other.Version); err != nil {
			return err
		}
	}

	_, err = v.store.insertVersion(ctx, tx, mirror, schemaVersion, operator.VersionBuilding)
	return err
}
