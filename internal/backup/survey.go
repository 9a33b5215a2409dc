package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// survey counts the remaining events of the partitions that a recovery affects, for the report.
type survey struct {
	program.BackupSystem
	admin     *kadm.Client
	loss      program.LogLoss
	consumers []*consumer
	// ends contains the end offsets of the events topics.
	ends kadm.ListedOffsets
	// undecided counts the copied commands that have no outcome.
	undecided int64
}

// consumer is a consumer whose effects cannot be rebuilt from the log.
type consumer struct {
	consumerinfo.Description
	// committed contains the offsets of its group before the recovery.
	committed kadm.OffsetResponses

	// isAffected is true if the consumer reads a partition that has lost events.
	isAffected bool
	// events counts the wanted events that remain in these partitions. unread counts those that the consumer had not
	// read.
	events, unread int64
	// eventsByHour divides events by the Unix time at which their hour began.
	eventsByHour map[int64]int64
}

// eventsSince returns the number of wanted events from a full hour on.
func (c *consumer) eventsSince(hour time.Time) (events int64) {
	for began, count := range c.eventsByHour {
		if began >= hour.Unix() {
			events += count
		}
	}

	return events
}

// newSurvey reads the offsets of the consumers. It must be called before the recovery, which removes offsets.
func newSurvey(ctx context.Context, system program.BackupSystem) (*survey, error) {
	s := &survey{BackupSystem: system, admin: kadm.NewClient(system.Client)}
	for _, effects := range s.Program.Effects() {
		c := &consumer{Description: effects.Describe(), eventsByHour: map[int64]int64{}}
		committed, err := s.admin.FetchOffsets(ctx, c.Group(s.Settings.General.Prefix))
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return nil, fmt.Errorf("%w: read the offsets of the %s: %w", event.ErrUnavailable, c, err)
		}

		c.committed = committed
		s.consumers = append(s.consumers, c)
	}

	return s, nil
}

func (s *survey) topics(log string) topology.Topics {
	return topology.TopicsOf(s.Settings.General.Prefix, log)
}

// listEnds sets s.ends.
func (s *survey) listEnds(ctx context.Context) (err error) {
	var topics []string
	for _, log := range s.Program.Names() {
		topics = append(topics, s.topics(log).Events)
	}

	s.ends, err = kafkaclient.Complete(s.admin.ListCommittedOffsets(ctx, topics...))
	if err != nil {
		return fmt.Errorf("%w: list the offsets of the events topics: %w", event.ErrUnavailable, err)
	}

	return nil
}

// count reads the partitions that have lost events, and completes s.loss.
func (s *survey) count(ctx context.Context, losses []topology.Loss) error {
	if err := s.listEnds(ctx); err != nil {
		return err
	}

	s.loss.Since = time.Now()
	for _, loss := range losses {
		if loss.Topic != s.topics(loss.Aggregate).Events {
			continue
		}

		for partition, end := range s.ends[loss.Topic] {
			if loss.Partition != nil && *loss.Partition != partition {
				continue
			}

			if err := s.countPartition(ctx, loss, end); err != nil {
				return err
			}
		}
	}

	return nil
}

// countPartition counts the events of one partition that a loss affects.
func (s *survey) countPartition(ctx context.Context, loss topology.Loss, end kadm.ListedOffset) error {
	intactEnd := end.Offset
	if loss.Group != "" { // Later records were written after the truncation.
		intactEnd = loss.End
	}

	readers := slices.DeleteFunc(slices.Clone(s.consumers), func(c *consumer) bool {
		return len(c.Reads[loss.Aggregate]) == 0
	})
	for _, c := range readers {
		c.isAffected = true
	}

	var lastIntact time.Time
	var names record.Names
	span := partitionlog.Span{Topic: end.Topic, Partition: end.Partition, To: end.Offset}
	err := partitionlog.Read(ctx, s.Client, span, nil, func(rec *kgo.Record) error {
		eventType, recorded, isEvent := record.PeekEvent(rec, &names)
		if !isEvent {
			return nil
		}

		if rec.Offset < intactEnd {
			lastIntact = recorded
		}

		for _, c := range readers {
			if !slices.Contains(c.Reads[loss.Aggregate], eventType) {
				continue
			}

			c.events++
			c.eventsByHour[recorded.Truncate(time.Hour).Unix()]++
			committed, _ := c.committed.Lookup(end.Topic, end.Partition)
			if rec.Offset >= min(committed.At, intactEnd) {
				c.unread++
			}
		}

		return nil
	})
	if err != nil {
		return err
	}

	isUnused := s.loss.Copied && lastIntact.IsZero()
	if !isUnused && lastIntact.Before(s.loss.Since) {
		s.loss.Since = lastIntact
	}
	if lastIntact.After(s.loss.LastEvent) {
		s.loss.LastEvent = lastIntact
	}

	if !s.loss.Copied {
		return nil
	}

	return s.countUndecided(ctx, loss.Aggregate, end.Partition)
}

// countUndecided counts the copied commands of a partition that follow the command of the last copied outcome.
func (s *survey) countUndecided(ctx context.Context, log string, partition int32) error {
	topics := s.topics(log)
	ends, err := partitionlog.Ends(ctx, s.admin, partition, topics.Commands, topics.Outcomes)
	if err != nil {
		return err
	}

	var names record.Names
	var last wire.Outcome
	span := partitionlog.Span{Topic: topics.Outcomes, Partition: partition, To: ends[topics.Outcomes]}
	err = partitionlog.Read(ctx, s.Client, span, nil, func(rec *kgo.Record) error {
		if outcome, err := record.ParseOutcome(rec, log, &names); err == nil {
			last = outcome
		}

		return nil
	})
	if err != nil {
		return err
	}

	// If the mirror has copied the last outcome but not its command, all copied commands are decided.
	isPastLast := last.CommandID == ""
	var undecided int64
	isBoundary := s.Program.ByName()[log].Members != nil
	span = partitionlog.Span{Topic: topics.Commands, Partition: partition, To: ends[topics.Commands]}
	err = partitionlog.Read(ctx, s.Client, span, nil, func(rec *kgo.Record) error {
		command, _, parseErr := record.ParseCommand(rec, log, isBoundary, &names)
		switch {
		case parseErr != nil: // such a record would have had no effect
		case command.ID == last.CommandID && command.Stream == last.Stream:
			isPastLast = true
			undecided = 0
		case isPastLast:
			undecided++
		}

		return nil
	})
	s.undecided += undecided
	return err
}

// holdSubscribers makes the subscribers wait for an operator, because their offsets do not apply to a copied log. The
// mark is in Kafka, so that it works with any database.
func (s *survey) holdSubscribers(ctx context.Context) error {
	if err := s.listEnds(ctx); err != nil {
		return err
	}

	for _, c := range s.consumers {
		if c.IsTransactional {
			continue
		}

		var offsets kadm.Offsets
		for log := range c.Reads {
			for _, end := range s.ends[s.topics(log).Events] {
				offsets.Add(kadm.Offset{
					Topic:       end.Topic,
					Partition:   end.Partition,
					At:          end.Offset,
					LeaderEpoch: -1,
					Metadata:    topology.SubscriberState{Checkpoint: end.Offset, Copied: true}.Metadata(),
				})
			}
		}

		if err := s.admin.CommitAllOffsets(ctx, c.Group(s.Settings.General.Prefix), offsets); err != nil {
			return fmt.Errorf("%w: set the offsets of the %s: %w", event.ErrUnavailable, c, err)
		}
	}

	return nil
}
