package runner

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// maxSeekJobs limits the events of a partition that a seek turns into jobs.
const maxSeekJobs = 10_000

// storeAsJobs reads a partition after a seek has moved it back, as the subscriber would after its resume. Some of these
// events have been handled before a loss, and an operator can keep only a job from being handled again.
func (r *Runner) storeAsJobs(ctx context.Context, s *seeker) error {
	if s.point.next >= s.position.Latest {
		return nil
	}

	checkpoint, _ := s.session.Checkpoint()
	batch := readmodel.Batch{Partition: s.partition, From: checkpoint, To: checkpoint}
	events := newReader(&r.cfg, s.partition)
	events.canDecrypt = true // The jobs get no bodies.
	span := partitionlog.Span{
		Topic: s.partition.Topic, Partition: s.partition.Number, From: checkpoint.Next, To: s.position.End,
	}
	readErr := partitionlog.Read(ctx, r.client, span, nil, func(rec *kgo.Record) error {
		var e event.Recorded
		switch verdict, err := events.parseEnvelope(rec, &e.Envelope); {
		case verdict == verdictHalt:
			return err
		case verdict == verdictApply && len(batch.Events) == maxSeekJobs:
			return fmt.Errorf("there are more than %d", maxSeekJobs)
		case verdict == verdictApply:
			e.Data = nil
			batch.Events = append(batch.Events, e)
		}

		batch.To.AdvancePast(rec)
		if e.LastOfCommand {
			batch.To.CommandOffset = e.CommandOffset
		}

		return nil
	})
	if len(batch.Events) == 0 {
		return readErr
	}

	return errors.Join(readErr, s.session.Apply(ctx, &batch))
}
