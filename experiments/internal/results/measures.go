package results

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/experiments/internal/experiment"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// Results judges an experiment by what has been measured so far. If there is no such experiment, the error is
// event.ErrNotFound.
func (q Reader) Results(ctx context.Context, id event.StreamID) (*experiment.Report, error) {
	var report *experiment.Report
	// All queries use one snapshot, so that a new unit is in all numbers or in none.
	err := pgx.BeginTxFunc(ctx, q.pool, pgx.TxOptions{
		IsoLevel:   pgx.RepeatableRead,
		AccessMode: pgx.ReadOnly,
	}, func(tx pgx.Tx) error {
		var document string
		if err := tx.QueryRow(ctx, q.pool.SQL(`SELECT document::text FROM {views}.experiments WHERE id = $1`),
			string(id)).Scan(&document); err != nil {
			return err
		}

		s, err := experiment.ParseState([]byte(document))
		if err != nil {
			return err
		}

		var crossed int64
		var measured [][2]experiment.Sample
		for _, m := range s.Plan.Metrics() {
			both, others, err := q.samples(ctx, tx, id, &s.Plan, m)
			if err != nil {
				return fmt.Errorf("metric %s: %w", m.Name, err)
			}

			measured, crossed = append(measured, both), others
		}

		report = experiment.NewReport(string(id), s, crossed, measured)
		return nil
	})
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, fmt.Errorf("results of experiment %s: %w", id, event.ErrNotFound)
	case err != nil:
		return nil, readstore.StoreError(ctx, "results of experiment "+string(id), err)
	}

	return report, nil
}

// measuredUnits summarises the units of each variant. Units that were seen in several variants have none. Sums are
// decimals, so the result does not depend on the order of rows. It uses a union and not a join, because PostgreSQL has
// no statistics for tables that have just been filled, and would choose a bad plan.
const measuredUnits = `SELECT variant, count(*), count(total), avg(value)::float8, coalesce(var_samp(value), 0)::float8, count(*) FILTER (WHERE abs(total) > $5)
	FROM (
		SELECT CASE WHEN min(variant) = max(variant) THEN min(variant) ELSE '' END AS variant, sum(total) AS total,
			CASE WHEN $4 THEN (coalesce(sum(total), 0) > 0)::integer ELSE greatest(least(coalesce(sum(total), 0), $5), -$5) END AS value
		FROM (
			SELECT unit, variant, NULL::numeric AS total FROM {views}.experiment_units WHERE experiment = $1
			UNION ALL SELECT unit, NULL, total FROM {views}.experiment_measures WHERE experiment = $1 AND source = $2 AND field = $3
		) AS parts
		GROUP BY unit HAVING count(variant) > 0
	) AS units
	GROUP BY variant`

// samples returns the samples of the control and the candidate, and the number of units that were seen in both or in
// another variant.
func (q Reader) samples(
	ctx context.Context,
	tx pgx.Tx,
	id event.StreamID,
	p *experiment.Plan,
	m experiment.Metric,
) (both [2]experiment.Sample, crossed int64, err error) {
	field := m.Field
	if m.Event == "" {
		field = m.Name
	}

	// its error comes back from ForEachRow
	rows, _ := tx.Query(ctx, q.pool.SQL(measuredUnits), string(id), m.Event, field, m.Kind == experiment.Conversion,
		int64(experiment.MaxValue))
	var variant string
	var s experiment.Sample
	_, err = pgx.ForEachRow(rows, []any{&variant, &s.Units, &s.Measured, &s.Mean, &s.Variance, &s.TooLarge},
		func() error {
			switch variant {
			case p.Control:
				both[0] = s
			case p.Candidate:
				both[1] = s
			default:
				crossed += s.Units
			}

			return nil
		})
	return both, crossed, err
}
