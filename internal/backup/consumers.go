package backup

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// recordBeforeCut records the pending work of the consumers that are not transactional: step 1 in the package
// documentation.
func (t *incrementWriter) recordBeforeCut(ctx context.Context) (err error) {
	if t.endsBeforeCut, err = t.listOffsets(ctx, t.admin.ListCommittedOffsets); err != nil {
		return err
	}

	t.Others = map[string]consumerinfo.Pending{}
	t.BeforeCut, err = t.readPending(ctx, false)
	return err
}

// recordAfterCut records the pending work of the transactional consumers: step 4 in the package documentation.
func (t *incrementWriter) recordAfterCut(ctx context.Context) (err error) {
	if t.AfterCut, err = t.readPending(ctx, true); err != nil {
		return err
	}

	for _, consumer := range t.Program.Effects() {
		if description := consumer.Describe(); description.IsTransactional {
			t.recordLostPosition(description)
		} else if err := t.recordNewPartitions(ctx, consumer); err != nil {
			return err
		}
	}

	return t.recordPauses(ctx)
}

// readPending returns the pending work of the application's consumers that are, or are not, transactional.
//
// It also adds to t.Others the consumers that exist in Kafka but not in this release of the application. Without their
// progress, a restore with the release that has them would repeat or skip their work.
func (t *incrementWriter) readPending(
	ctx context.Context, isTransactional bool,
) (map[string]consumerinfo.Pending, error) {
	unknown, err := t.unknownConsumers(ctx)
	if err != nil {
		return nil, err
	}

	all := t.Program.Effects()
	for _, name := range unknown {
		if _, isRecorded := t.Others[name]; !isRecorded {
			all = append(all, consumerserver.UnknownEffects(name)...)
		}
	}

	byName := map[string]consumerinfo.Pending{}
	for _, consumer := range all {
		description := consumer.Describe()
		if description.IsTransactional != isTransactional {
			continue
		}

		pending, err := t.pendingOf(ctx, consumer)
		switch {
		case err != nil:
			return nil, err
		case !slices.Contains(unknown, description.Name):
			byName[description.Name] = pending
		case len(pending.Offsets) > 0:
			t.Others[description.Name] = pending
		}
	}

	return byName, nil
}

func (t *incrementWriter) pendingOf(ctx context.Context, consumer consumerinfo.Effects) (consumerinfo.Pending, error) {
	cut := consumerinfo.Cut{}
	for _, c := range t.copiers {
		cut[c.at(0)] = c.nextCommand
	}

	system := t.forConsumers()
	system.LogIDs = t.logIDs
	pending, err := consumer.PendingAt(ctx, system, cut)
	for _, omission := range pending.Omissions {
		t.noteOmission(omission)
	}

	return pending, err
}

// recordLostPosition records that a consumer has lost its offsets. A restore would otherwise treat it as new, and
// repeat or skip its events.
func (t *incrementWriter) recordLostPosition(consumer consumerinfo.Description) {
	pending := t.AfterCut[consumer.Name]
	missing := t.partitionsWithoutOffset(consumer, pending)
	if pending.HasLostPosition {
		t.LostPositions = append(t.LostPositions, consumer.Name)
	} else if t.isRecovered && len(missing) > 0 {
		t.noteOmission(fmt.Sprintf("the position of the %s in %d partitions, because it waits for a seek; a restore "+
			"treats it as new there", consumer, len(missing)))
	}
}

// recordNewPartitions adds the partitions that a consumer has begun to read during the cut. After a restore, the
// consumer would otherwise begin at the end, and skip the events since its first start.
func (t *incrementWriter) recordNewPartitions(ctx context.Context, consumer consumerinfo.Effects) error {
	description := consumer.Describe()
	pending := t.BeforeCut[description.Name]
	missing := t.partitionsWithoutOffset(description, pending)
	if description.BeginsAtStart || len(missing) == 0 {
		return nil
	}

	afterCut, err := t.pendingOf(ctx, consumer)
	for _, p := range missing {
		if _, hasBegun := afterCut.Next(p.at(0)); hasBegun {
			end := t.endsBeforeCut.of(t.topics(p.Log).Events, p.Partition)
			pending.Offsets = append(pending.Offsets, p.at(end))
		}
	}

	t.BeforeCut[description.Name] = pending
	return err
}

// partitionsWithoutOffset returns the partitions that a consumer reads, but has no offset in.
func (t *incrementWriter) partitionsWithoutOffset(
	consumer consumerinfo.Description, pending consumerinfo.Pending,
) (missing []*partitionState) {
	for _, p := range t.Partitions {
		if _, hasOffset := pending.Next(p.at(0)); !hasOffset && consumer.ReadsAny(p.Log) {
			missing = append(missing, p)
		}
	}

	return missing
}

// recordPauses records the paused consumers. A restore would otherwise let them do what their pauses prevent.
func (t *incrementWriter) recordPauses(ctx context.Context) error {
	state, err := consumerstate.New(t.client, t.kafka, t.prefix).Read(ctx)
	if err == nil {
		t.Pauses = state.Pauses
	}

	return err
}

// unknownConsumers returns the names of the consumers that have a group under the prefix, but are not in the
// application.
func (t *incrementWriter) unknownConsumers(ctx context.Context) ([]string, error) {
	groups, err := t.admin.ListGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: list the consumer groups: %w", event.ErrUnavailable, err)
	}

	known := t.Program.ConsumerNames(t.Settings)
	// Consumers with effects always have the version 1. Their names contain no dot, so a group with a further dot
	// belongs to a system with a longer prefix.
	pattern := regexp.MustCompile(`^` + regexp.QuoteMeta(t.prefix) + `\.(` + consumerinfo.NamePattern + `)\.v1$`)
	var names []string
	for _, group := range groups.Groups() {
		match := pattern.FindStringSubmatch(group)
		if match != nil && !slices.Contains(known, match[1]) {
			names = append(names, match[1])
		}
	}

	return names, nil
}
