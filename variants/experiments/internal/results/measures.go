package results

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
)

// Results returns the report of an experiment, based on the values that have been measured so far. If there is no such
// experiment, the error wraps event.ErrNotFound.
func (q Reader) Results(ctx context.Context, id event.StreamID) (*experiment.Report, error) {
	// All queries use one snapshot, so that a new unit is included in all numbers or in none.
	options := pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}
	var report *experiment.Report
	err := pgx.BeginTxFunc(ctx, q.pool, options, func(tx pgx.Tx) (err error) {
		report, err = q.readReport(ctx, tx, id)
		return err
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, fmt.Errorf("results of experiment %s: %w", id, event.ErrNotFound)
	}
	if err != nil {
		return nil, readstore.StoreError(ctx, "results of experiment "+string(id), err)
	}

	return report, nil
}

// readReport reads the plan and the samples of each metric. It returns pgx.ErrNoRows for an unknown experiment.
func (q Reader) readReport(ctx context.Context, tx pgx.Tx, id event.StreamID) (*experiment.Report, error) {
	query := q.pool.SQL(`SELECT document::text FROM {views}.experiments WHERE id = $1`)
	var document string
	if err := tx.QueryRow(ctx, query, string(id)).Scan(&document); err != nil {
		return nil, err
	}

	state, err := experiment.ParseState([]byte(document))
	if err != nil {
		return nil, err
	}

	var crossed int64 // the same for every metric
	var measured [][2]experiment.Sample
	for _, metric := range state.Plan.Metrics() {
		var samples [2]experiment.Sample
		samples, crossed, err = q.samples(ctx, tx, id, &state.Plan, metric)
		if err != nil {
			return nil, fmt.Errorf("metric %s: %w", metric.Name, err)
		}

		measured = append(measured, samples)
	}

	return experiment.NewReport(string(id), state, crossed, measured), nil
}

// selectSamples summarises the units of each variant. Units that were seen in several variants get an empty variant.
// Sums are decimals, so the result does not depend on the order of rows. The query uses a union instead of a join,
// because PostgreSQL has no statistics for tables that have just been filled, and would choose a bad plan.
//
// $1 is the experiment, $2 the event type, and $3 the field. $4 is true for a conversion metric. $5 is the metric's
// cap, or else MaxValue.
const selectSamples = `SELECT variant, count(*), count(total), avg(value)::float8,
		coalesce(var_samp(value), 0)::float8, count(*) FILTER (WHERE value < 0),
		count(*) FILTER (WHERE abs(total) > $5::numeric)
	FROM (
		SELECT CASE WHEN min(variant) = max(variant) THEN min(variant) ELSE '' END AS variant, sum(total) AS total,
			CASE WHEN $4 THEN (coalesce(sum(total), 0) > 0)::integer
				ELSE greatest(least(coalesce(sum(total), 0), $5::numeric), -$5::numeric) END AS value
		FROM (
			SELECT unit, variant, NULL::numeric AS total FROM {views}.experiment_units WHERE experiment = $1
			UNION ALL
			SELECT unit, NULL, total FROM {views}.experiment_measures
			WHERE experiment = $1 AND source = $2 AND field = $3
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
	plan *experiment.Plan,
	metric experiment.Metric,
) (both [2]experiment.Sample, crossed int64, err error) {
	field := metric.Field
	if metric.Event == "" { // posted values are stored under the metric's name
		field = metric.Name
	}

	isConversion := metric.Kind == experiment.Conversion
	limit := formatDecimal(cmp.Or(metric.Cap, experiment.MaxValue))
	// ForEachRow returns the error of Query.
	rows, _ := tx.Query(ctx, q.pool.SQL(selectSamples), string(id), metric.Event, field, isConversion, limit)
	var variant string
	var sample experiment.Sample
	columns := []any{
		&variant, &sample.Units, &sample.Measured, &sample.Mean, &sample.Variance, &sample.Negative, &sample.Capped,
	}
	_, err = pgx.ForEachRow(rows, columns, func() error {
		switch variant {
		case plan.Control:
			both[0] = sample
		case plan.Candidate:
			both[1] = sample
		default:
			crossed += sample.Units
		}

		return nil
	})
	return both, crossed, err
}
