package results

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

// sums collects the units and values of a batch. SQL adds them up as decimals, so the result does not depend on the
// order of partitions.
type sums struct {
	// seen contains the columns of experiment_units, and measured contains the columns of experiment_measures.
	seen     struct{ experiments, units, variants []string }
	measured struct{ experiments, sources, fields, units, totals []string }
}

// addEvent adds an event that was decided by a variant. It ignores assignments without a valid experiment or unit,
// because they do not come from an experiment.
func (s *sums) addEvent(assignment wire.Assignment, e *event.Recorded) {
	if event.CheckStreamID(event.StreamID(assignment.Experiment)) != nil {
		return
	}
	if !isUnit(assignment.Unit) {
		return
	}

	seen := &s.seen
	seen.experiments = append(seen.experiments, assignment.Experiment)
	seen.units = append(seen.units, assignment.Unit)
	seen.variants = append(seen.variants, assignment.Variant)

	message, ok := e.Body.(proto.Message)
	if !ok {
		s.addMeasure(assignment.Experiment, e.Type, "", assignment.Unit, "1")
		return
	}

	// Plans name the current type of an event. The body has that type, but e.Type may be an old type that was upcast.
	typ := string(message.ProtoReflect().Descriptor().FullName())
	s.addMeasure(assignment.Experiment, typ, "", assignment.Unit, "1")
	forEachNumber(message.ProtoReflect(), "", func(field, number string) {
		s.addMeasure(assignment.Experiment, typ, field, assignment.Unit, number)
	})
}

// isUnit reports whether s is a valid unit: an ID such as "ada", or a tenant and an ID such as "acme/ada".
func isUnit(s string) bool {
	tenant, id, hasTenant := strings.Cut(s, "/")
	if !hasTenant {
		return event.CheckStreamID(s) == nil
	}

	return event.CheckTenant(tenant) == nil && event.CheckStreamID(id) == nil
}

// addOutcome adds a posted value. It counts only if the unit is also seen in events.
func (s *sums) addOutcome(e *event.Recorded, o *experimentv1.OutcomeRecorded) {
	s.addMeasure(string(e.Stream), "", o.GetMetric(), o.GetUnit(), formatDecimal(o.GetValue()))
}

// addMeasure adds a number to a unit's total. source is the event type, or empty for a posted value. field is the path
// of the event's field, the metric's name for a posted value, or empty to count events.
func (s *sums) addMeasure(experiment, source, field, unit, number string) {
	measured := &s.measured
	measured.experiments = append(measured.experiments, experiment)
	measured.sources = append(measured.sources, source)
	measured.fields = append(measured.fields, field)
	measured.units = append(measured.units, unit)
	measured.totals = append(measured.totals, number)
}

const insertUnits = `INSERT INTO experiment_units (experiment, unit, variant, aggregate, partition)
	SELECT DISTINCT experiment, unit, variant, $1, $2::integer
	FROM unnest($3::text[], $4::text[], $5::text[]) AS u (experiment, unit, variant)
	ON CONFLICT DO NOTHING`

const addMeasures = `INSERT INTO experiment_measures AS t (experiment, source, field, unit, aggregate, partition, total)
	SELECT experiment, source, field, unit, $1, $2, sum(total)
	FROM unnest($3::text[], $4::text[], $5::text[], $6::text[], $7::numeric[])
		AS u (experiment, source, field, unit, total)
	GROUP BY experiment, source, field, unit
	ON CONFLICT (experiment, source, field, unit, aggregate, partition) DO UPDATE SET total = t.total + excluded.total`

// store adds the sums to the tables.
func (s *sums) store(ctx context.Context, tx pgx.Tx, partition readmodel.Partition) error {
	if seen := &s.seen; len(seen.units) > 0 {
		_, err := tx.Exec(ctx, insertUnits, partition.Aggregate, partition.Number,
			seen.experiments, seen.units, seen.variants)
		if err != nil {
			return fmt.Errorf("add units of experiments: %w", err)
		}
	}

	if measured := &s.measured; len(measured.units) > 0 {
		_, err := tx.Exec(ctx, addMeasures, partition.Aggregate, partition.Number,
			measured.experiments, measured.sources, measured.fields, measured.units, measured.totals)
		if err != nil {
			return fmt.Errorf("add measures of experiments: %w", err)
		}
	}

	return nil
}
