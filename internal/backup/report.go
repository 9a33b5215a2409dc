package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// report lets the features adapt to the losses, and returns sentences that tell the operator what each consumer skips,
// repeats or waits for.
func (s *survey) report(ctx context.Context, losses []topology.Loss) (notes []string, err error) {
	if err := s.count(ctx, losses); err != nil {
		return nil, err
	}

	for _, c := range s.consumers {
		if c.isAffected {
			notes = append(notes, s.describe(c))
		}
	}

	notes = append(notes, s.describeLostWork(losses)...)
	for _, feature := range s.Program.Features {
		if feature.Recovery.Recovered == nil {
			continue
		}

		ofFeature, err := feature.Recovery.Recovered(ctx, s.BackupSystem, s.loss)
		if err != nil {
			return notes, fmt.Errorf("adapt the part %s to the loss: %w", feature.Name, err)
		}

		notes = append(notes, ofFeature...)
	}

	return append(notes, s.describePauses()...), nil
}

// describePauses says which consumers are paused, and what to check before they are resumed.
func (s *survey) describePauses() []string {
	names := s.Program.NamesWithEffects()
	if len(names) == 0 {
		return nil
	}

	return []string{LostDropsNote, consumerstate.LossNote(names)}
}

// describe says where a consumer continues.
func (s *survey) describe(c *consumer) string {
	seek := "`consumer seek " + c.Name + " --to`"
	switch {
	case s.loss.Copied && c.events == 0:
		return fmt.Sprintf("The copy has no events for the %s. If it waits, use %s start.", c, seek)
	case s.loss.Copied:
		since := s.loss.RepeatFrom()
		return fmt.Sprintf("The %s waits for %s, because it is not known which of its %d copied events it has "+
			"handled. start handles them all again, end skips those that it had not handled, and %s handles the last "+
			"%d again. Its dead letters are lost.",
			c, seek, c.events, formatTime(since), c.eventsSince(since))
	case !c.IsTransactional:
		return fmt.Sprintf("The %s continues with the %d remaining events of these partitions that it had "+
			"not read. Its calls for lost events are not undone.", c, c.unread)
	}

	return fmt.Sprintf("The %s waits for %s. start handles all %d remaining events of these partitions, and end "+
		"skips the %d of them that it had not read.", c, seek, c.events, c.unread)
}

// describeLostWork names the work that was lost although its consumer has kept its position.
func (s *survey) describeLostWork(losses []topology.Loss) (notes []string) {
	if s.loss.Copied {
		return []string{fmt.Sprintf("%d copied commands have no outcome, and are never decided. Reactors send theirs "+
			"again after a seek to a time before them.", s.undecided)}
	}

	for _, consumer := range s.Program.Descriptions() {
		if consumer.IsTransactional {
			notes = append(notes, s.describeLostReactions(consumer, losses)...)
		}
		if consumer.AfterLoss != "" && !slices.Contains(notes, consumer.AfterLoss) {
			notes = append(notes, consumer.AfterLoss)
		}
	}

	return notes
}

// describeLostReactions warns if the losses include a consumer's dead letters, its commands or their events.
func (s *survey) describeLostReactions(r consumerinfo.Description, losses []topology.Loss) (notes []string) {
	var lostTargets []string
	for _, loss := range losses {
		topics := s.topics(loss.Aggregate)
		if loss.Topic == topics.DeadLetters && r.ReadsAny(loss.Aggregate) {
			notes = append(notes, fmt.Sprintf("Warning: the dead letters of %s in %s are lost, and are not retried.",
				r.Name, loss.Topic))
		}

		if slices.Contains(r.Targets, loss.Aggregate) && loss.Topic != topics.Outcomes {
			lostTargets = append(lostTargets, loss.Topic)
		}
	}

	if len(lostTargets) == 0 {
		return notes
	}

	slices.Sort(lostTargets)
	return append(notes, fmt.Sprintf("Warning: reactions of %s may have been lost with %s. It does not repeat them "+
		"for the partitions in which it still has offsets. To repeat them, use `jobs redo %[1]s --from` with "+
		"a time before the loss%[3]s.",
		r.Name, strings.Join(slices.Compact(lostTargets), ", "), s.lastIntactEvent(losses)))
}

// lastIntactEvent returns a clause with the time up to which the log is complete, or "" if that time is not known.
func (s *survey) lastIntactEvent(losses []topology.Loss) string {
	hasLostEvents := func(loss topology.Loss) bool { return loss.Topic == s.topics(loss.Aggregate).Events }
	if s.loss.Since.IsZero() || !slices.ContainsFunc(losses, hasLostEvents) {
		return ""
	}

	return "; no event before " + formatTime(s.loss.Since) + " is lost"
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
