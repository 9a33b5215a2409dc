package backup

import (
	"context"
	"errors"
	"iter"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// outcomes iterates over the partition's outcomes between two offsets.
func (c *copier) outcomes(ctx context.Context, from, to int64) iter.Seq2[event.Outcome, error] {
	return func(yield func(event.Outcome, error) bool) {
		var names record.Names
		err := partitionlog.Read(ctx, c.kafka, partitionlog.Span{
			Topic:     c.topics(c.Log).Outcomes,
			Partition: c.Partition,
			From:      from,
			To:        to,
		}, nil, func(r *kgo.Record) error {
			// others are not the processor's
			if o, err := record.ParseOutcome(r, c.Log, &names); err == nil && !yield(o, nil) {
				return errEnough
			}

			return nil
		})
		if err != nil && !errors.Is(err, errEnough) {
			yield(event.Outcome{}, err)
		}
	}
}

// outcomeJoin reads a partition's outcomes in step with its events: both are in the order of their commands. The
// outcomes have what the deduplication window needs besides events: the digests of commands, and the commands that were
// accepted without events.
type outcomeJoin struct {
	to   *copier
	pull func() (event.Outcome, error, bool)
	// ahead has been read, but is of a later command than was asked for.
	ahead *event.Outcome
}

// through copies the commands without events up to a command's offset, and returns the digest of that command; nil if
// it has no outcome any more.
func (j *outcomeJoin) through(offset int64) (digest []byte, err error) {
	for ; ; j.ahead = nil {
		if j.ahead == nil {
			o, err, more := j.pull()
			if !more || err != nil {
				return digest, err
			}

			j.ahead = &o
		}

		o := j.ahead
		if o.CommandOffset > offset {
			return digest, nil
		}

		j.to.NextOutcome = o.Offset + 1
		if o.CommandOffset == offset {
			digest = o.Digest
		}

		if o.Kind == event.Accepted && !o.Replayed && len(o.Events) == 0 {
			if err := j.to.write(eventless(o)); err != nil {
				return nil, err
			}
		}
	}
}

// eventless returns the command of an outcome without events.
func eventless(o *event.Outcome) *command {
	return &command{
		digest: o.Digest,
		events: []event.Envelope{
			{
				Tenant:        o.Tenant,
				Aggregate:     o.Aggregate,
				Stream:        o.Stream,
				Version:       o.Version,
				Type:          record.OutcomeType,
				RecordedTime:  o.RecordedTime,
				CausationID:   o.CommandID,
				CorrelationID: o.CorrelationID,
				Principal:     o.Principal,
				Origin:        o.Origin,
				Partition:     o.Partition,
				CommandOffset: o.CommandOffset,
			},
		},
	}
}
