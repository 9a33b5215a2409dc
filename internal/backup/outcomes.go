package backup

import (
	"context"
	"iter"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// outcomes iterates over the partition's outcomes between two offsets.
func (c *copier) outcomes(ctx context.Context, from, to int64) iter.Seq2[wire.Outcome, error] {
	return func(yield func(wire.Outcome, error) bool) {
		var names record.Names
		span := partitionlog.Span{Topic: c.topics(c.Log).Outcomes, Partition: c.Partition, From: from, To: to}
		_, err := partitionlog.Find(ctx, c.client, span, func(r *kgo.Record) bool {
			// A record that cannot be parsed was not written by a processor, so it is skipped.
			outcome, err := record.ParseOutcome(r, c.Log, &names)
			return err == nil && !yield(outcome, nil)
		})
		if err != nil {
			yield(wire.Outcome{}, err)
		}
	}
}

// outcomeJoin reads a partition's outcomes in step with its events: both are in the order of their commands. The
// outcomes contain the data that the deduplication window needs besides events: the digests of commands,
// and the commands that were accepted without events.
type outcomeJoin struct {
	copier *copier
	pull   func() (wire.Outcome, error, bool)
	// ahead is an outcome that has been read, but not consumed yet, because it belongs to a later command. It is nil if
	// there is none.
	ahead *wire.Outcome
}

// advanceTo consumes the outcomes up to and including the command at offset. On the way, it copies the commands that
// were accepted without events. It returns the outcome of the command at offset, or nil if that outcome no longer
// exists.
func (j *outcomeJoin) advanceTo(offset int64) (found *wire.Outcome, err error) {
	for {
		if j.ahead == nil {
			outcome, err, more := j.pull()
			if !more || err != nil {
				return found, err
			}

			j.ahead = &outcome
		}

		outcome := j.ahead
		if outcome.CommandOffset > offset {
			return found, nil
		}

		j.ahead = nil
		j.copier.NextOutcome = outcome.Offset + 1
		if outcome.CommandOffset == offset {
			found = outcome
		}

		if outcome.Kind == event.Accepted && !outcome.Replayed && len(outcome.Events) == 0 {
			if err := j.copier.write(eventlessCommand(outcome)); err != nil {
				return nil, err
			}
		}
	}
}

// eventlessCommand returns the command of an outcome without events.
func eventlessCommand(outcome *wire.Outcome) *command {
	return &command{
		digest: outcome.Digest,
		events: []event.Envelope{
			{
				Tenant:        outcome.Tenant,
				Aggregate:     outcome.Aggregate,
				Stream:        outcome.Stream,
				Version:       outcome.Version,
				Type:          record.OutcomeType,
				RecordedTime:  outcome.RecordedTime,
				CausationID:   outcome.CommandID,
				CorrelationID: outcome.CorrelationID,
				Principal:     outcome.Principal,
				Origin:        outcome.Origin,
				Partition:     outcome.Partition,
				CommandOffset: outcome.CommandOffset,
			},
		},
	}
}
