package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// isNewDeadLetter is the condition for a row l of the table dead_letters that has failed in the version of the read
// model $1 that is being built, but not in the active version. It is false after `projection rollback`, in which an
// operator has chosen a known version of the same release.
const isNewDeadLetter = `l.consumer = $1 AND l.attempts > 0 AND NOT l.dependent AND EXISTS (
	SELECT FROM {meta}.versions b JOIN {meta}.versions a ON a.consumer = b.consumer AND a.state = 'active'
	WHERE (b.consumer, b.version, b.state) = (l.consumer, l.version, 'building')
		AND (b.switched_at IS NULL OR b.schema_version <> a.schema_version)
		AND NOT EXISTS (SELECT FROM {meta}.dead_letters d
			WHERE (d.consumer, d.version, d.aggregate, d.source, d.partition, d."offset") =
				(l.consumer, a.version, l.aggregate, l.source, l.partition, l."offset")))`

// NewDeadLetters returns the number of records that have failed in the version of a read model that is being built, but
// not in the active version. Readers would lose their effects by a switch.
func (s *Store) NewDeadLetters(ctx context.Context, projection string) (count int, err error) {
	const sql = `SELECT count(*) FROM {meta}.dead_letters l WHERE ` + isNewDeadLetter
	err = s.pool.QueryRow(ctx, sql, projection).Scan(&count)
	return count, s.wrapError("count the new dead letters of "+projection, err)
}

// checkDeadLetters returns an error if new dead letters prevent a switch.
func (v *Versions) checkDeadLetters(ctx context.Context) error {
	count, err := v.store.NewDeadLetters(ctx, v.model.Name())
	if err != nil || count == 0 {
		return err
	}

	return operator.ExplainNewDeadLetters(v.model.Name(), count)
}

// retryNewDeadLetters marks the new dead letters for a retry, because the release may have been corrected since.
func (v *Versions) retryNewDeadLetters(ctx context.Context, tx pgx.Tx) error {
	const sql = `UPDATE {meta}.dead_letters l SET retry = true WHERE ` + isNewDeadLetter
	_, err := tx.Exec(ctx, v.store.SQL(sql), v.model.Name())
	return err
}

// isPassedByActive is the condition for a row l of the table dead_letters whose record the active version has
// processed. The active version may still fail at any other record.
const isPassedByActive = `EXISTS (SELECT FROM {meta}.checkpoints c JOIN {meta}.consumers p USING (consumer)
	WHERE (c.consumer, c.version, c.aggregate, c.source, c.partition) =
		(l.consumer, p.active_version, l.aggregate, l.source, l.partition) AND c.next_offset > l."offset")`

// CheckDeadLetters implements rebuild.Store.
func (v *Versions) CheckDeadLetters(ctx context.Context) error {
	const sql = `SELECT count(*), coalesce(min(l.stream || ': ' || l.reason) FILTER (WHERE NOT l.retry), ''),
			coalesce(bool_or(NOT l.retry AND ` + isPassedByActive + `), false)
		FROM {meta}.dead_letters l WHERE ` + isNewDeadLetter
	var count int
	var example string
	var isAnyPassed bool
	err := v.store.pool.QueryRow(ctx, sql, v.model.Name()).Scan(&count, &example, &isAnyPassed)
	if err != nil || count == 0 {
		return v.wrapError("count the new dead letters", err)
	}
	if example == "" {
		return fmt.Errorf("%w: dead letters are being retried", event.ErrUnavailable)
	}

	err = fmt.Errorf("its new version has dead letters that the active version lacks (%d), such as %s\n"+
		"Correct the read model, and repeat `cqrsflow migrate`, which retries them. To skip these events instead, "+
		"find them with `cqrsflow jobs list --consumer %s`, and drop them", count, example, v.model.Name())
	if isAnyPassed {
		return err
	}

	return fmt.Errorf("%w\nHowever, %w. If it would fail at them, too, just repeat `cqrsflow migrate` when it has "+
		"caught up", err, rebuild.ErrActiveIsBehind)
}
