package pgstore

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/engine/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/engine/rebuild"
)

// recordSources records the sources of a version of a pgmodel.Mirror. They are stored, because the process that switches
// a source may belong to a release that lacks the mirror.
func (v *Versions) recordSources(ctx context.Context, version int) error {
	mirror, ok := v.model.(pgmodel.Mirror)
	if !ok {
		return nil
	}

	_, err := v.store.pool.Exec(ctx, `UPDATE {meta}.versions SET sources = $3 WHERE consumer = $1 AND version = $2`,
		mirror.Name(), version, mirror.Sources())
	return v.wrapError("record the sources", err)
}

// renewMirrors requests a new version of each pgmodel.Mirror of this read model.
func (v *Versions) renewMirrors(ctx context.Context, tx pgx.Tx, oldVersion, newVersion int) error {
	// A mirror's schema version changes by the same amount as that of its source. In the query, m is the mirror's active
	// version, o is the old version, and n is the new version.
	rows, _ := tx.Query(ctx, v.store.SQL(`SELECT p.consumer,
			m.schema_version + CASE WHEN $1 = ANY(m.sources) THEN n.schema_version - o.schema_version ELSE 0 END
		FROM {meta}.consumers p
		JOIN {meta}.versions m ON m.consumer = p.consumer AND m.version = p.active_version
		JOIN {meta}.versions o ON o.consumer = $1 AND o.version = $2
		JOIN {meta}.versions n ON n.consumer = $1 AND n.version = $3
		WHERE p.consumer IN (SELECT consumer FROM {meta}.versions WHERE $1 = ANY(sources) AND state <> 'retired')
		ORDER BY p.consumer FOR UPDATE OF p`), v.model.Name(), oldVersion, newVersion)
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
// after newVersion. Such a version has waited for newVersion, so it contains no outdated rows.
func (v *Versions) renewMirror(ctx context.Context, tx pgx.Tx, mirror string, schemaVersion, newVersion int) error {
	type mirrorVersion struct {
		Version int
		Waited  bool // whether it is being built, and was requested after newVersion
	}
	rows, _ := tx.Query(ctx,
		v.store.SQL(`SELECT m.version, m.state = 'building' AND m.switched_at IS NULL AND m.began_at >= n.began_at
		FROM {meta}.versions m, {meta}.versions n
		WHERE m.consumer = $1 AND m.state IN ('building', 'retired') AND n.consumer = $2 AND n.version = $3`),
		mirror, v.model.Name(), newVersion)
	others, err := pgx.CollectRows(rows, pgx.RowToStructByPos[mirrorVersion])
	if err != nil {
		return err
	}
	if slices.ContainsFunc(others, func(m mirrorVersion) bool { return m.Waited }) {
		return nil
	}

	for _, other := range others {
		if err := v.store.drop(ctx, tx, mirror, other.Version); err != nil {
			return err
		}
	}

	_, err = v.store.insertVersion(ctx, tx, mirror, schemaVersion, rebuild.Building)
	return err
}
