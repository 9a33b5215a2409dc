package postgres

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// NewDeadLetters returns the number of records that have failed in the version of a read model that is being built, but
// not in the active version. Readers would lose their effects by a switch. The result is 0 during a rollback, in which
// an operator has chosen a known version.
func (s *Store) NewDeadLetters(ctx context.Context, projection string) (count int, err error) {
	err = s.pool.QueryRow(ctx, `SELECT count(*) FROM {meta}.dead_letters l
		JOIN {meta}.versions USING (consumer, version) JOIN {meta}.consumers USING (consumer)
		WHERE consumer = $1 AND state = 'building' AND switched_at IS NULL AND attempts > 0 AND NOT dependent
			AND NOT EXISTS (SELECT FROM {meta}.dead_letters WHERE (`+eventColumns+`) =
				(l.consumer, active_version, l.aggregate, l.source, l.partition, l."offset"))`, projection).Scan(&count)
	return count, s.wrapError("count the new dead letters of "+projection, err)
}

func (v *Versions) checkDeadLetters(ctx context.Context) error {
	count, err := v.store.NewDeadLetters(ctx, v.model.Name())
	if err != nil || count == 0 {
		return err
	}

	return operator.ExplainNewDeadLetters(v.model.Name(), count)
}
