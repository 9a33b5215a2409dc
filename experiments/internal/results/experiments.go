// Package results is the read model of experiments on live traffic. It has the experiments, the variants that
// each unit was seen in, and the values that were measured for each unit.
//
// Measuring does not need the plan. The assignment of an event names its experiment, variant and unit, and every
// number in the event is added up for that unit. The plan only matters when results are read. So the order in which
// partitions are read makes no difference, and a rebuild gives the same result.
package results

import (
	"context"
	"embed"
	"io/fs"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

//go:embed migrations
var migrations embed.FS

// Name is the name of the projection.
const Name = "experiments"

// Aggregate is the aggregate type of experiments.
const Aggregate = "experiment"

// Model is the read model experiments. The rows of units and their values have no version. The checkpoint ensures
// that each event counts once, and only a rebuild can repair these rows.
type Model struct {
	// Type is the aggregate type of experiments, which folds their states. If its Evolve changes, SchemaVersion must be
	// raised.
	Type *aggregates.Type
}

var _ pgmodel.ReadModel = Model{}

// Projection returns the projection for the aggregate type of experiments and the others, whose variants can be tried.
func Projection(experiment *aggregates.Type, others ...string) pgmodel.Projection {
	return pgmodel.Projection{
		Model: Model{Type: experiment}, Aggregates: append([]string{Aggregate}, others...),
		Filter: func(e *event.Envelope) bool { return e.Aggregate == Aggregate || e.Variant != "" },
	}
}

// Name returns "experiments".
func (Model) Name() string { return Name }

// SchemaVersion returns 2.
func (Model) SchemaVersion() int { return 2 }

// Migrations returns the migrations that create the tables.
func (Model) Migrations() fs.FS {
	sub, err := fs.Sub(migrations, "migrations/experiments_v2")
	if err != nil {
		panic(err) // the name is a constant of this package
	}

	return sub
}

// Views returns the tables.
func (Model) Views() map[string]string {
	return map[string]string{
		"experiments":         "experiments",
		"experiment_units":    "experiment_units",
		"experiment_measures": "experiment_measures",
	}
}

// Apply folds the experiments in the batch, and adds the units and values in its events.
func (m Model) Apply(ctx context.Context, tx pgx.Tx, b *runner.Batch) error {
	parts := map[runner.Partition]*runner.Batch{}
	for _, e := range b.Events {
		p := runner.Partition{Aggregate: e.Aggregate, Number: e.Partition}
		if parts[p] == nil {
			parts[p] = &runner.Batch{Partition: p, Gaps: b.Gaps}
		}

		parts[p].Events = append(parts[p].Events, e)
	}

	for _, part := range parts {
		if err := m.apply(ctx, tx, part); err != nil {
			return err
		}
	}

	return nil
}

// apply is Apply for the events of one partition.
func (m Model) apply(ctx context.Context, tx pgx.Tx, b *runner.Batch) error {
	if b.Partition.Aggregate == Aggregate {
		if err := m.fold(ctx, tx, b); err != nil {
			return err
		}
	}

	var sums sums
	for i := range b.Events {
		e := &b.Events[i]
		if o, ok := e.Body.(*experimentv1.OutcomeRecorded); ok {
			sums.outcome(e, o)
		}

		if a, ok := event.ParseAssignment(e.Variant); ok {
			sums.event(a, e)
		}
	}

	return sums.store(ctx, tx, b.Partition)
}

// Parallel implements pgmodel.Parallel: each partition has its own rows of sums.
func (Model) Parallel() {}
