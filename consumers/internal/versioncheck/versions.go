package versioncheck

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// modelVersion is a version of a read model in the database.
type modelVersion struct {
	Model                 string
	Number, SchemaVersion int
	State                 operator.VersionState
	// ID is never reused, unlike the number, which begins at 1 again after `consumer forget`.
	ID string
}

// modelVersions are the versions of all read models, the latest first.
type modelVersions []modelVersion

func readVersions(ctx context.Context, db pg.DB) (modelVersions, error) {
	rows, _ := db.Query(ctx, `SELECT consumer, version, schema_version, state, id || '/' || version
		FROM {meta}.versions JOIN {meta}.consumers USING (consumer) WHERE state <> 'verifying' ORDER BY version DESC`)
	return pgx.CollectRows(rows, pgx.RowToStructByPos[modelVersion])
}

func (all modelVersions) active(model string) (modelVersion, bool) {
	i := slices.IndexFunc(all, func(v modelVersion) bool {
		return v.Model == model && v.State == operator.VersionActive
	})
	if i < 0 {
		return modelVersion{}, false
	}

	return all[i], true
}

// continuedBy returns the versions whose data a release with a schema version would keep. It returns to a retired
// version only if it has no other one.
func (all modelVersions) continuedBy(model string, schemaVersion int) modelVersions {
	own := slices.DeleteFunc(slices.Clone(all), func(v modelVersion) bool {
		return v.Model != model || v.SchemaVersion != schemaVersion
	})
	isRetired := func(v modelVersion) bool { return v.State == operator.VersionRetired }
	if inUse := slices.DeleteFunc(slices.Clone(own), isRetired); len(inUse) > 0 {
		return inUse
	}

	return own[:min(1, len(own))]
}
