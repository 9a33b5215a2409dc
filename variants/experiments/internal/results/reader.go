package results

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Reader queries experiments and their results in PostgreSQL.
type Reader struct{ pool pg.DB }

// NewReader returns a Reader that reads through the pool.
func NewReader(pool pg.DB) Reader { return Reader{pool} }

// selectExperiments selects the rows of experiments. The last column reports whether the stream is dead-lettered.
var selectExperiments = "SELECT e.id, e.version, e.document::text, e.defined_at, " +
	fmt.Sprintf(readstore.DeadLetteredSQL, "'"+Name+"'", "e.id", "'"+Aggregate+"'") + " FROM {views}.experiments e"

// List returns a page of experiments, latest first. If status is not empty, it returns only experiments with that
// status. If the cursor comes from another query, the error is readstore.ErrBadCursor.
func (q Reader) List(ctx context.Context, status, cursor string, limit int) (readstore.Page[readstore.State], error) {
	return latestFirst("? IN ('', e.status)", status).Page(ctx, q.pool, cursor, limit)
}

// Get returns a slice with one experiment. The error wraps event.ErrNotFound if there is no such experiment.
func (q Reader) Get(ctx context.Context, id event.StreamID) ([]readstore.State, error) {
	found, err := latestFirst("e.id = ?", string(id)).Page(ctx, q.pool, "", 1)
	if err != nil {
		return found.Items, err
	}
	if len(found.Items) == 0 {
		return found.Items, fmt.Errorf("experiment %s: %w", id, event.ErrNotFound)
	}

	return found.Items, nil
}

// latestFirst returns the query for the experiments that match a condition, latest first. The condition contains one
// placeholder, for the value.
func latestFirst(where, value string) readstore.Latest[readstore.State] {
	return readstore.Latest[readstore.State]{
		Select: selectExperiments,
		Time:   "e.defined_at",
		ID:     "e.id",
		Where:  where,
		Args:   []any{value},
		Key:    func(s readstore.State) (time.Time, string) { return s.Created, s.ID },
		Scan: func(row pgx.CollectableRow) (s readstore.State, err error) {
			var document string
			err = row.Scan(&s.ID, &s.Version, &document, &s.Created, &s.DeadLettered)
			s.JSON = []byte(document)
			return s, err
		},
	}
}
