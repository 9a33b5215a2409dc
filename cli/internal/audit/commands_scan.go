package audit

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/logtail"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// clockMargin allows for a difference between the clocks of the brokers and those of other machines.
const clockMargin = time.Hour

// commandScan merges the commands of a partition with their outcomes, which are in the same order.
type commandScan struct {
	source     logtail.Partition
	partition  jobs.CommandPartition
	group      string
	isBoundary bool
	// retention is the least time for which Kafka keeps an outcome, or 0 if that is unknown.
	retention time.Duration
	// firstCommand and firstOutcome are the offsets from which the two topics correspond to each other.
	firstCommand, firstOutcome int64
	// lostUntil is a time after the last recovery if the outcomes before firstOutcome were lost, and otherwise zero.
	lostUntil time.Time
	// isDeletedEarly caches the result of hasDeletedOutcomes.
	isDeletedEarly *bool

	checked, unchecked int64
	lost               []LostCommand
}

// decision is the offset of an outcome, and that of its command.
type decision struct{ outcome, command int64 }

// run sets the results.
func (s *commandScan) run(ctx context.Context) error {
	admin := kadm.NewClient(s.source.Client)
	topics := s.source.Topics
	decided, err := s.readGroupOffset(ctx, admin)
	if err != nil {
		return err
	}

	if _, err := settle(ctx, &s.source, logtail.WitnessesOf(decided)...); err != nil {
		return err
	}

	// The span ends before the open transactions of senders, because no processor has passed them.
	starts, ends, err := partitionlog.Bounds(ctx, admin, topics.Commands)
	if err != nil {
		return err
	}

	s.applyRecovery()
	start, _ := starts.Lookup(topics.Commands, s.source.Number)
	end, _ := ends.Lookup(topics.Commands, s.source.Number)
	commands := partitionlog.Span{
		Topic:     topics.Commands,
		Partition: s.source.Number,
		From:      max(start.Offset, s.firstCommand),
		To:        end.Offset,
	}
	if err := s.merge(ctx, commands, decided.At); err != nil {
		return err
	}

	return s.removeExpired(ctx, admin)
}

// readGroupOffset returns the processors' committed offset, or the zero value if there is none.
func (s *commandScan) readGroupOffset(ctx context.Context, admin *kadm.Client) (kadm.Offset, error) {
	offsets, err := admin.FetchOffsets(ctx, s.group)
	decided, _ := offsets.Lookup(s.source.Topics.Commands, s.source.Number)
	if err := errors.Join(err, decided.Err); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return kadm.Offset{}, fmt.Errorf("%w: read the offset of the group %s: %w", event.ErrUnavailable, s.group, err)
	}

	return decided.Offset, nil
}

// applyRecovery leaves out the records that a restore or a recovery has separated from their counterparts.
func (s *commandScan) applyRecovery() {
	recovery := s.source.Recovery
	if recovery == nil {
		return
	}

	if loss := recovery.Commands; loss != nil {
		s.firstCommand = max(s.firstCommand, loss.Next)
		s.firstOutcome = loss.Outcomes
	}

	switch {
	case recovery.Generation == recovery.Restored:
		s.firstOutcome = recovery.Begin.Outcomes
	case recovery.LostAt(s.source.Topics.Outcomes) > recovery.LostAt(s.source.Topics.Commands):
		s.firstOutcome = recovery.Begin.Outcomes
		s.lostUntil = time.UnixMilli(recovery.Generation).Add(clockMargin)
	}
}

// merge checks the commands that are below the group's offset, or before the command of an outcome. The latter counts
// too, because Kafka deletes the offsets of a group that has been stopped for a week.
func (s *commandScan) merge(ctx context.Context, commands partitionlog.Span, groupOffset int64) error {
	decisions := newCursor(s.readDecisions(ctx))
	defer decisions.stop()

	var names record.Names
	nextOutcome := s.firstOutcome
	for rec, err := range partitionlog.Records(ctx, s.source.Client, commands) {
		if err != nil {
			return err
		}

		for decisions.head != nil && decisions.head.command < rec.Offset {
			nextOutcome = decisions.take().outcome + 1
		}

		nextDecided := int64(math.MaxInt64)
		if decisions.head != nil {
			nextDecided = decisions.head.command
		} else if decisions.err != nil || rec.Offset >= groupOffset {
			break
		}

		if rec.Offset == nextDecided {
			s.checked++
			continue
		}
		if s.isFiller(rec) {
			continue
		}

		if nextOutcome == s.firstOutcome { // The command precedes all remaining outcomes.
			isGone, err := s.mayBeGone(ctx, rec, nextDecided)
			if err != nil {
				return err
			}
			if isGone {
				s.unchecked++
				continue
			}
		}

		s.checked++
		s.lost = append(s.lost, s.describe(rec, nextOutcome, &names))
	}

	return decisions.err
}

func (s *commandScan) readDecisions(ctx context.Context) iter.Seq2[*decision, error] {
	return func(yield func(*decision, error) bool) {
		var names record.Names
		span := s.source.Span(s.source.Topics.Outcomes, s.firstOutcome)
		for rec, err := range partitionlog.Records(ctx, s.source.Client, span) {
			if err != nil {
				yield(nil, err)
				return
			}

			outcome, err := record.CheckOutcome(rec, &names)
			if err == nil && !yield(&decision{outcome: rec.Offset, command: outcome.CommandOffset}, nil) {
				return
			}
		}
	}
}

// isFiller reports whether a restore has written a record, to advance the offsets of the commands topic.
func (s *commandScan) isFiller(rec *kgo.Record) bool {
	isRestored := s.source.Recovery != nil && s.source.Recovery.Restored != 0
	return isRestored && len(rec.Key) == 0 && len(rec.Value) == 0 && len(rec.Headers) == 0
}

// mayBeGone reports whether a command may have had an outcome before the first remaining one, whose command has the
// offset nextDecided. An outcome is younger than its command, so it cannot expire before the command is old enough.
func (s *commandScan) mayBeGone(ctx context.Context, command *kgo.Record, nextDecided int64) (bool, error) {
	switch {
	case command.Timestamp.Before(s.lostUntil):
		return true, nil
	case s.source.Start[s.source.Topics.Outcomes] <= s.firstOutcome:
		return false, nil
	case s.retention == 0 || time.Since(command.Timestamp) > s.retention-clockMargin:
		return true, nil
	}

	if s.isDeletedEarly == nil {
		isDeleted, err := s.hasDeletedOutcomes(ctx, command.Offset, nextDecided)
		if err != nil {
			return false, err
		}

		s.isDeletedEarly = &isDeleted
	}

	return *s.isDeletedEarly, nil
}

// hasDeletedOutcomes reports whether one of the commands in [from, to), which have no outcomes, has events. Then
// outcomes were deleted before their time, for example by a shorter retention in the past.
func (s *commandScan) hasDeletedOutcomes(ctx context.Context, from, to int64) (bool, error) {
	events := s.source.Span(s.source.Topics.Events, 0)
	return partitionlog.Find(ctx, s.source.Client, events, func(rec *kgo.Record) bool {
		command, ok := record.CommandOffsetOf(rec)
		return ok && from <= command && command < to
	})
}

func (s *commandScan) describe(rec *kgo.Record, nextOutcome int64, names *record.Names) LostCommand {
	command, _, err := record.ParseCommand(rec, s.source.Log, s.isBoundary, names)
	lost := LostCommand{
		Topic:       rec.Topic,
		Partition:   rec.Partition,
		Offset:      rec.Offset,
		ID:          command.ID,
		Type:        command.Type,
		Time:        rec.Timestamp.UTC(),
		IsMalformed: err != nil,
		address:     command.Address(),
		hasOwnID:    command.ID != record.DefaultCommandID(rec.Partition, rec.Offset),
		nextOutcome: nextOutcome,
	}
	if command.Stream != "" {
		lost.Stream = lost.address.String()
	}

	return lost
}

// removeExpired removes the commands whose outcomes may have expired during the merge, because a read skips deleted
// records.
func (s *commandScan) removeExpired(ctx context.Context, admin *kadm.Client) error {
	topic := s.source.Topics.Outcomes
	starts, err := partitionlog.Starts(ctx, admin, s.source.Number, topic)
	if err != nil || starts[topic] == s.source.Start[topic] {
		return err
	}

	before := len(s.lost)
	s.lost = slices.DeleteFunc(s.lost, func(c LostCommand) bool { return c.nextOutcome < starts[topic] })
	removed := int64(before - len(s.lost))
	s.checked -= removed
	s.unchecked += removed
	return nil
}
