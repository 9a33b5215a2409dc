package query

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/pgschema"
)

// ExperimentsModel is the read model of Experiments. To wait for it, use ExperimentsOf, which has the aggregate types.
var ExperimentsModel = Model{Name: "experiments"}

// ExperimentsOf returns ExperimentsModel for a program with these open aggregate types. It reads them all, because the
// variants of each can be tried.
func ExperimentsOf(types []*aggregates.Type) Model {
	m := ExperimentsModel
	for _, t := range types {
		m.Aggregates = append(m.Aggregates, t.Name)
	}
	return m
}

// Experiment is a row of the read model experiments.
type Experiment struct {
	ID      string
	Version event.Version
	// Document is the state in JSON, as the aggregate's codec renders it.
	Document []byte
	// DefinedAt is when it was defined first.
	DefinedAt time.Time
	// Parked reports whether the stream is parked, so that the row is stale.
	Parked bool
}

// Experiments reads the read model experiments.
type Experiments struct{ pool pgschema.DB }

// NewExperiments returns an Experiments that reads through the pool.
func NewExperiments(pool pgschema.DB) *Experiments { return &Experiments{pool: pool} }

// ExperimentFilter selects the experiments to list.
type ExperimentFilter struct {
	// Status is defined, running or stopped; empty means any.
	Status string
	Limit  int
	Cursor string
}

var experimentsSelect = "SELECT e.id, e.version, e.document::text, e.defined_at, " +
	fmt.Sprintf(parkedIn, "'experiments'", "e.id", "'experiment'") + " FROM {views}.experiments e "

// Get returns an experiment, or event.ErrNotFound.
func (q *Experiments) Get(ctx context.Context, id event.StreamID) (Experiment, error) {
	list, err := q.read(ctx, experimentsSelect+`WHERE e.id = $1`, string(id))
	switch {
	case err != nil:
		return Experiment{}, fmt.Errorf("experiment %s: %w", id, err)
	case len(list) == 0:
		return Experiment{}, fmt.Errorf("experiment %s: %w", id, event.ErrNotFound)
	}
	return list[0], nil
}

// List returns a page of experiments, latest first. A cursor from another query is ErrBadCursor.
func (q *Experiments) List(ctx context.Context, f ExperimentFilter) (Page[Experiment], error) {
	by := order{key: sortKey{column: "e.defined_at", cast: "timestamptz"}, desc: true}
	hash := fingerprint("experiments", f.Status)
	var w where
	if f.Status != "" {
		w.add("e.status = ?", f.Status)
	}
	if f.Cursor != "" {
		c, err := parseCursor(f.Cursor, hash, by.key)
		if err != nil {
			return Page[Experiment]{}, err
		}
		by.after(c, "e.id", &w)
	}
	list, err := q.read(ctx, fmt.Sprintf("%s %s ORDER BY %s LIMIT %s", experimentsSelect, &w, by.by("e.id"), w.arg(f.Limit+1)), w.args...)
	if err != nil {
		return Page[Experiment]{}, fmt.Errorf("list experiments: %w", err)
	}
	return page(list, f.Limit, hash, func(e Experiment) (string, string) { return e.DefinedAt.UTC().Format(time.RFC3339Nano), e.ID }), nil
}

func (q *Experiments) read(ctx context.Context, sql string, args ...any) ([]Experiment, error) {
	rows, _ := q.pool.Query(ctx, sql, args...) // its error comes back from CollectRows
	out, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (Experiment, error) {
		var e Experiment
		var document string
		err := row.Scan(&e.ID, &e.Version, &document, &e.DefinedAt, &e.Parked)
		e.Document = []byte(document)
		return e, err
	})
	return out, storeError(ctx, "read experiments", err)
}
