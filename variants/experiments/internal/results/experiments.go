// Package results is the projection of experiments on live traffic. Its tables contain the experiments, the variants in
// which each unit was seen, and the values that were measured for each unit.
//
// Measuring does not need the plan. The assignment of an event contains its experiment, variant and unit, and every
// number in the event is added up for that unit. The plan is used only when results are read. The order in which
// partitions are read therefore makes no difference, and a rebuild gives the same result.
package results

import (
	"context"
	"embed"
	"io/fs"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

//go:embed migrations
var migrations embed.FS

// Name is the name of the projection.
const Name = "experiments"

// Aggregate is the aggregate type of experiments.
const Aggregate = "experiment"

// Model writes the tables of the projection. The rows of units and their values store no stream version, so they cannot
// detect a repeated event. Only the checkpoint ensures that each event counts once. If these rows are wrong, the
// projection must be rebuilt.
type Model struct {
	// Type is the aggregate type of experiments, which folds their states. If its Evolve changes, SchemaVersion must be
	// raised.
	Type *aggregates.Type
}

var _ readmodel.ReadModel = Model{}

// Projection returns the projection. It reads the events of experiments, and the events of the other aggregate types
// that were decided under an experiment.
func Projection(experiment *aggregates.Type, others ...string) readmodel.Projection {
	return readmodel.Projection{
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
	return readmodel.MigrationsIn(migrations, "migrations/experiments_v2")
}

// Views returns the views through which queries read the tables. Each view has the name of its table.
func (Model) Views() map[string]string {
	return map[string]string{
		"experiments":         "experiments",
		"experiment_units":    "experiment_units",
		"experiment_measures": "experiment_measures",
	}
}

// Apply folds the experiments in the batch, and adds the units and values in its events.
func (m Model) Apply(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
	byPartition := map[readmodel.Partition]*readmodel.Batch{}
	for _, e := range b.Events {
		partition := readmodel.Partition{Aggregate: e.Aggregate, Number: e.Partition}
		if byPartition[partition] == nil {
			byPartition[partition] = &readmodel.Batch{Partition: partition, Gaps: b.Gaps}
		}

		byPartition[partition].Events = append(byPartition[partition].Events, e)
	}

	for _, batch := range byPartition {
		if err := m.applyPartition(ctx, tx, batch); err != nil {
			return err
		}
	}

	return nil
}

// applyPartition is Apply for the events of one partition.
func (m Model) applyPartition(ctx context.Context, tx pgx.Tx, batch *readmodel.Batch) error {
	if batch.Partition.Aggregate == Aggregate {
		if err := m.fold(ctx, tx, batch); err != nil {
			return err
		}
	}

	var sums sums
	for i := range batch.Events {
		recorded := &batch.Events[i]
		if outcome, ok := recorded.Body.(*experimentv1.OutcomeRecorded); ok {
			sums.addOutcome(recorded, outcome)
		}

		if assignment, ok := wire.ParseAssignment(recorded.Variant); ok {
			sums.addEvent(assignment, recorded)
		}
	}

	return sums.store(ctx, tx, batch.Partition)
}

// Parallel implements readmodel.Parallel: each partition has its own rows of sums.
func (Model) Parallel() bool { return true }
