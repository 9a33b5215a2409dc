package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/topology"
)

// ReadPosition is the checkpoint of a consumer in a partition.
type ReadPosition struct {
	Consumer string
	// IsActive is true if the checkpoint belongs to the version that readers see.
	IsActive bool
	topology.ReadPosition
}

// ReadPositions returns the checkpoints of all versions of all consumers. prefix is that of the topics.
func (s *Store) ReadPositions(ctx context.Context, prefix string) ([]ReadPosition, error) {
	rows, _ := s.pool.Query(ctx, `SELECT consumer, v.state = 'active', c.aggregate, c.source, c.partition, c.topic_id,
			c.next_offset, c.leader_epoch
		FROM {meta}.checkpoints c JOIN {meta}.versions v USING (consumer, version)`)
	positions, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (p ReadPosition, err error) {
		var source readmodel.Source
		err = row.Scan(&p.Consumer, &p.IsActive, &p.Aggregate, &source, &p.Partition, &p.LogID, &p.At, &p.LeaderEpoch)
		topics := topology.TopicsOf(prefix, p.Aggregate)
		p.Topic = topics.Events
		if source == readmodel.Outcomes {
			p.Topic = topics.Outcomes
		}

		return p, err
	})
	if err != nil {
		return nil, s.wrapError("read the checkpoints", err)
	}

	return positions, nil
}
