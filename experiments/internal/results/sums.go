package results

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

// sums has the units and values of a batch. SQL adds them up as decimals, so the result does not depend on the order
// of partitions.
type sums struct {
	// seen has columns of experiment_units, and measured those of experiment_measures.
	seen     struct{ experiments, units, variants []string }
	measured struct{ experiments, sources, fields, units, totals []string }
}

// event adds an event that was decided by a variant. It ignores assignments without a valid experiment or unit, because
// they do not come from an experiment.
func (s *sums) event(a event.Assignment, e *event.Recorded) {
	if event.CheckStreamID(event.StreamID(a.Experiment)) != nil || event.CheckStreamID(event.StreamID(a.Unit)) != nil {
		return
	}

	c := &s.seen
	c.experiments = append(c.experiments, a.Experiment)
	c.units = append(c.units, a.Unit)
	c.variants = append(c.variants, a.Variant)
	m, ok := e.Body.(proto.Message)
	if !ok {
		s.measure(a.Experiment, e.Type, "", a.Unit, "1")
		return
	}

	// Plans use the current types of events.
	typ := string(m.ProtoReflect().Descriptor().FullName())
	s.measure(a.Experiment, typ, "", a.Unit, "1")
	numbers(m.ProtoReflect(), "", func(field, number string) { s.measure(a.Experiment, typ, field, a.Unit, number) })
}

// outcome adds a posted value. It counts only if the unit is also seen in events.
func (s *sums) outcome(e *event.Recorded, o *experimentv1.OutcomeRecorded) {
	s.measure(string(e.Stream), "", o.GetMetric(), o.GetUnit(), decimal(o.GetValue()))
}

func (s *sums) measure(experiment, source, field, unit, number string) {
	c := &s.measured
	c.experiments = append(c.experiments, experiment)
	c.sources = append(c.sources, source)
	c.fields = append(c.fields, field)
	c.units = append(c.units, unit)
	c.totals = append(c.totals, number)
}

// store adds the sums to the tables.
func (s *sums) store(ctx context.Context, tx pgx.Tx, p runner.Partition) error {
	if c := &s.seen; len(c.units) > 0 {
		if _, err := tx.Exec(ctx, `INSERT INTO experiment_units (experiment, unit, variant, aggregate, partition)
			SELECT DISTINCT experiment, unit, variant, $1, $2::integer FROM unnest($3::text[], $4::text[], $5::text[]) AS u (experiment, unit, variant)
			ON CONFLICT DO NOTHING`, p.Aggregate, p.Number, c.experiments, c.units, c.variants); err != nil {
			return fmt.Errorf("add units of experiments: %w", err)
		}
	}

	if c := &s.measured; len(c.units) > 0 {
		if _, err := tx.Exec(ctx,
			`INSERT INTO experiment_measures AS t (experiment, source, field, unit, aggregate, partition, total)
			SELECT experiment, source, field, unit, $1, $2, sum(total)
			FROM unnest($3::text[], $4::text[], $5::text[], $6::text[], $7::numeric[]) AS u (experiment, source, field, unit, total)
			GROUP BY experiment, source, field, unit
			ON CONFLICT (experiment, source, field, unit, aggregate, partition) DO UPDATE SET total = t.total + excluded.total`,
			p.Aggregate, p.Number, c.experiments, c.sources, c.fields, c.units, c.totals); err != nil {
			return fmt.Errorf("add measures of experiments: %w", err)
		}
	}

	return nil
}
