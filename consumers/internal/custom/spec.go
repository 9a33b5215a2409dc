// Package custom runs the custom projections of package projection as read models.
package custom

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
)

// CheckSpec verifies that the fields of a spec fit together. Errors wrap event.ErrConfig.
func CheckSpec(spec projection.Spec) error {
	isOrdinary := func(h projection.Handler) bool { return !isRemoval(h.Event) }
	if spec.Apply != nil && slices.ContainsFunc(spec.On, isOrdinary) {
		return fmt.Errorf("%w: projection %s has both On and Apply; beside Apply, On may only handle "+
			"*decider.Forgotten and *decider.Deleted", event.ErrConfig, spec.Name)
	}

	if spec.Raw && len(spec.On) > 0 && spec.Apply != nil {
		return fmt.Errorf("%w: projection %s has both On and Raw, but handlers need decoded events",
			event.ErrConfig, spec.Name)
	}

	selectsInput := len(spec.Aggregates) > 0 || spec.Outcomes || spec.Raw
	if spec.Apply == nil && selectsInput {
		return fmt.Errorf("%w: projection %s sets Aggregates, Outcomes or Raw, which need Apply; with On, the "+
			"handlers select the events", event.ErrConfig, spec.Name)
	}

	return checkRelations(spec)
}

func checkRelations(spec projection.Spec) error {
	views := FromSpec(spec).Views()
	for _, view := range slices.Sorted(maps.Keys(spec.Relations)) {
		if views[view] == "" {
			return fmt.Errorf("%w: projection %s has Relations for the view %q, but its views are %s", event.ErrConfig,
				spec.Name, view, strings.Join(slices.Sorted(maps.Keys(views)), ", "))
		}

		for _, name := range slices.Sorted(maps.Keys(spec.Relations[view])) {
			condition := spec.Relations[view][name]
			if !sqlviews.NamesUser(condition) && condition != "true" && condition != "false" {
				return fmt.Errorf(`%w: projection %s: the condition of the view %s for the relation %q must contain `+
					`$user, as in %q, or be "true" or "false"`, event.ErrConfig, spec.Name, view, name, name+" = $user")
			}
		}
	}

	return nil
}

// handlerBatchRecords limits the batches of a projection with handlers, which often change one row for each event, such
// as a counter. Each such change reads all versions of the row that the open transactions have left, so the cost of a
// batch grows with the square of its size.
const handlerBatchRecords = 500

// ProjectionOf returns the projection of a spec. If the spec has no Apply, the caller must set Wants and Aggregates.
func ProjectionOf(spec projection.Spec) readmodel.Projection {
	p := readmodel.Projection{Model: FromSpec(spec), Aggregates: spec.Aggregates, Filter: spec.Filter, Raw: spec.Raw}
	if spec.Apply == nil {
		p.BatchRecords = handlerBatchRecords
	}
	if spec.Apply != nil && spec.Filter != nil {
		p.Filter = func(e *event.Envelope) bool { return handles(spec, e.Type) || spec.Filter(e) }
	}
	if spec.Outcomes {
		p.Sources = []readmodel.Source{readmodel.Events, readmodel.Outcomes}
		p.WantsOutcome = func(o *wire.Outcome) bool { return !o.TenantUnverified }
	}

	return p
}

// FromSpec returns the read model of a spec.
func FromSpec(spec projection.Spec) readmodel.ReadModel {
	if spec.SQLViews == nil {
		spec.SQLViews = map[string]string{spec.Name: spec.Name}
	}

	if spec.Apply != nil || spec.Durable { // shared transactions are not durable
		return specModel{spec}
	}

	return queuedSpec{specModel{spec}}
}

// specModel implements all optional interfaces except Queued, because they have no effect if their methods return zero
// values.
type specModel struct{ spec projection.Spec }

// queuedSpec is a specModel that is also Queued.
type queuedSpec struct{ specModel }

var (
	_ readmodel.Indexed  = specModel{}
	_ readmodel.Typed    = specModel{}
	_ readmodel.Related  = specModel{}
	_ readmodel.Declared = specModel{}
	_ readmodel.Retained = specModel{}
	_ readmodel.Volatile = specModel{}
	_ readmodel.Durable  = specModel{}
	_ readmodel.Parallel = specModel{}
	_ readmodel.Queued   = queuedSpec{}
)

func (m specModel) Name() string               { return m.spec.Name }
func (m specModel) SchemaVersion() int         { return m.spec.SchemaVersion }
func (m specModel) Migrations() fs.FS          { return m.spec.Migrations }
func (m specModel) Views() map[string]string   { return m.spec.SQLViews }
func (m specModel) Indexes() map[string]string { return m.spec.Indexes }
func (m specModel) Columns() []string          { return m.spec.ViewColumns }
func (m specModel) RetainedTables() []string   { return m.spec.RetainedTables }
func (m specModel) VolatileColumns() []string  { return m.spec.VolatileColumns }
func (m specModel) Parallel() bool             { return m.spec.Parallel }
func (m specModel) Durable() bool              { return m.spec.Durable }

func (m specModel) Relations() sqlviews.Relations { return m.spec.Relations }

// ErasesBesideApply is for readmodel.ErasesBesideApply.
func (m specModel) ErasesBesideApply() bool {
	return m.spec.Apply != nil && handles(m.spec, personal.ForgottenType)
}

// Declares returns the empty string, so that the migrations are compared instead (see Declared).
func (specModel) Declares() string { return "" }

func (m specModel) Inherit(ctx context.Context, tx pgx.Tx, from string) error {
	if m.spec.CopyRetained == nil {
		return nil
	}

	return m.spec.CopyRetained(ctx, tx, from)
}

func (m specModel) Apply(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
	if m.spec.Apply != nil {
		return applyWithRemovals(ctx, tx, m.spec, b)
	}

	return runHandlers(ctx, tx, m.spec, b.Events)
}

// runHandlers executes the statements of the handlers in spec.On.
func runHandlers(ctx context.Context, tx pgx.Tx, spec projection.Spec, events []event.Recorded) error {
	var statements pgx.Batch
	spec.Queue(&statements, events)
	if statements.Len() == 0 {
		return nil
	}

	return tx.SendBatch(ctx, &statements).Close()
}

func (m queuedSpec) Queue(_ context.Context, q *pgx.Batch, b *readmodel.Batch, _ readmodel.Tables) error {
	m.spec.Queue(q, b.Events)
	return nil
}
