package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// Progress is how far a version of a projection has processed a partition. Next is the next offset to read. For a
// version that has processed nothing yet, there is a single Progress whose Aggregate is empty.
type Progress struct {
	Consumer      string
	Version       int
	SchemaVersion int
	State         operator.VersionState
	Aggregate     string
	Source        readmodel.Source
	Partition     int32
	Next          int64
}

// Progress returns the progress of all projections, in the versions that are active or being built.
func (s *Store) Progress(ctx context.Context) ([]Progress, error) {
	rows, _ := s.pool.Query(ctx,
		`SELECT v.consumer, v.version, v.schema_version, v.state, coalesce(c.aggregate, ''), coalesce(c.source, ''),
			coalesce(c.partition, 0), coalesce(c.next_offset, 0)
		FROM {meta}.versions v LEFT JOIN {meta}.checkpoints c ON c.consumer = v.consumer AND c.version = v.version
		WHERE v.state IN ('active', 'building')`)
	out, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Progress])
	return out, s.wrapError("read the progress of projections", err)
}
