package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/logtail"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// refuseTorn returns an error if the recovery of a log would discard the aborted events of a torn transaction, although
// the operator has not accepted a loss of events in that partition. A new generation is never repaired from an old one.
func (s *survey) refuseTorn(ctx context.Context, losses []topology.Loss) error {
	log := losses[0].Aggregate
	topics := s.topics(log)
	recoveries, err := topology.ReadRecoveries(ctx, s.Client, s.Settings.General.Prefix)
	if err != nil {
		return err
	}

	_, ends, err := partitionlog.Bounds(ctx, s.admin, topics.Events)
	if err != nil {
		return err
	}

	for number := range ends[topics.Events] {
		affects := func(loss topology.Loss) bool { return loss.Affects(number) }
		affectsEvents := func(loss topology.Loss) bool { return affects(loss) && loss.Topic == topics.Events }
		if !slices.ContainsFunc(losses, affects) || slices.ContainsFunc(losses, affectsEvents) {
			continue
		}

		source := logtail.Partition{Client: s.Client, Log: log, Topics: topics, Number: number}
		source.Recovery = recoveries.Of(log, number)
		tail, err := source.ReadCurrent(ctx)
		if err != nil {
			return err
		}

		if len(tail.Events) > 0 {
			return fmt.Errorf("%w: Kafka has aborted the events of the accepted commands %s; run the role command "+
				"until it has repaired them, or accept their loss with --lost %s/%d",
				event.ErrInvalid, record.DescribeCommands(tail.Events), topics.Events, number)
		}
	}

	return nil
}
