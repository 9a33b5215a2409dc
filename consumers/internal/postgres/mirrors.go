package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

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

// lockMirrors locks the search indexes of which any version mirrors a read model, and returns their names.
//
// Two sources of a mirror can change at the same time. The lock needs its own statement, because a statement that has
// waited for a lock does not see the versions that the other transaction has committed.
func (s catalog) lockMirrors(ctx context.Context, tx pgx.Tx, source string) ([]string, error) {
	rows, _ := tx.Query(ctx, s.SQL(`SELECT consumer FROM {meta}.consumers
		WHERE consumer IN (SELECT consumer FROM {meta}.versions WHERE $1 = ANY(sources))
		ORDER BY consumer FOR UPDATE`), source)
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// dropInactiveMirrors drops the versions of search indexes that have read a read model, except the active ones. It is
// called when the read model begins again with another schema version. Its former attempt may have been cancelled
// because of wrong rows, and an index that continued would keep their documents.
func (s catalog) dropInactiveMirrors(ctx context.Context, tx pgx.Tx, source string) error {
	mirrors, err := s.lockMirrors(ctx, tx, source)
	if err != nil {
		return err
	}

	type mirrorVersion struct {
		Mirror  string
		Version int
	}
	rows, _ := tx.Query(ctx, s.SQL(`SELECT consumer, version FROM {meta}.versions
		WHERE consumer = ANY($1) AND $2 = ANY(sources) AND state <> 'active'`), mirrors, source)
	inactive, err := pgx.CollectRows(rows, pgx.RowToStructByPos[mirrorVersion])
	if err != nil {
		return err
	}

	for _, version := range inactive {
		if err := s.drop(ctx, tx, version.Mirror, version.Version); err != nil {
			return err
		}
	}

	return nil
}

// renewMirrors requests a new version of each search index that mirrors this read model, after a rebuild with the same
// schema version. The rebuild may have corrected rows without changing their versions.
func (v *Versions) renewMirrors(ctx context.Context, tx pgx.Tx, newVersion int) error {
	mirrors, err := v.store.lockMirrors(ctx, tx, v.model.Name())
	if err != nil {
		return err
	}

	// An index whose join was removed reads this read model only in its retired versions.
	rows, _ := tx.Query(ctx, v.store.SQL(`SELECT DISTINCT consumer FROM {meta}.versions
		WHERE consumer = ANY($1) AND $2 = ANY(sources) AND state <> 'retired'`), mirrors, v.model.Name())
	if mirrors, err = pgx.CollectRows(rows, pgx.RowTo[string]); err != nil {
		return err
	}

	for _, mirror := range mirrors {
		if err := v.renewMirror(ctx, tx, mirror, newVersion); err != nil {
			return err
		}
	}

	return nil
}

// renewMirror requests a new version of a mirror. It gets the schema version of the version that is being built, which
// may belong to the next release, and otherwise that of the active version.
//
// A new version that is already being built is kept if it was requested after newVersion. Such a version has waited for
// newVersion, so it contains no outdated rows. A prepared version that does not read this list is kept, too.
func (v *Versions) renewMirror(ctx context.Context, tx pgx.Tx, mirror string, newVersion int) error {
	type mirrorVersion struct {
		Version, SchemaVersion int
		State                  operator.VersionState
		IsKept                 bool
	}
	rows, _ := tx.Query(ctx,
		v.store.SQL(`SELECT m.version, m.schema_version, m.state, m.state = 'building' AND m.switched_at IS NULL
			AND (m.began_at >= n.began_at OR m.own_schema_version IS NOT NULL AND $2 <> ALL(m.sources))
		FROM {meta}.versions m, {meta}.versions n
		WHERE m.consumer = $1 AND n.consumer = $2 AND n.version = $3
		ORDER BY m.state = 'building' DESC, m.state = 'active' DESC`),
		mirror, v.model.Name(), newVersion)
	versions, err := pgx.CollectRows(rows, pgx.RowToStructByPos[mirrorVersion])
	if err != nil || len(versions) == 0 || versions[0].IsKept {
		return err
	}

	for _, outdated := range versions {
		if outdated.State == operator.VersionActive {
			continue
		}

		if err := v.store.drop(ctx, tx, mirror, outdated.Version); err != nil {
			return err
		}
	}

	_, err = v.store.insertVersion(ctx, tx, mirror, versions[0].SchemaVersion, operator.VersionBuilding)
	return err
}
