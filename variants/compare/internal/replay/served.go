package replay

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// The program that compares is often a later release than those which have decided the commands, so its own default
// variants say nothing about the past. The outcomes record the defaults of their time.

// servedVariant returns the variant of the compared type that has decided the task live, or "" if that is not known.
func (t *task) servedVariant(cfg *Config) string {
	if assignment, ok := wire.ParseAssignment(t.assignment); ok {
		return assignment.Variant
	}

	return cmp.Or(t.defaults.Of(cfg.Type.Name), cfg.Served)
}

// chooseVariants fills in Control and Candidate.
func (c *Config) chooseVariants(ctx context.Context, topics *logs) error {
	names := c.Type.Variants()
	c.Control = cmp.Or(c.Control, c.Served)
	if c.Control == "" {
		live, err := liveVariant(ctx, c, topics)
		if err != nil {
			return err
		}

		c.Control = live
		if !slices.Contains(names, live) {
			c.Control = names[0]
		}
	}

	if c.Candidate == "" {
		c.Candidate = names[slices.IndexFunc(names, func(name string) bool { return name != c.Control })]
	}

	return nil
}

// liveVariant returns the default variant of the compared type in the latest decision, or "" if no outcome records one.
func liveVariant(ctx context.Context, cfg *Config, topics *logs) (string, error) {
	var latest wire.Outcome
	for _, partition := range topics.outcomes {
		last, err := lastDecision(ctx, topics.client, cfg.Log.Name, partition)
		if err != nil {
			return "", err
		}

		if last.RecordedTime.After(latest.RecordedTime) {
			latest = last
		}
	}

	return latest.DefaultVariants.Of(cfg.Type.Name), nil
}

// firstWindow is the number of offsets at the end of a partition that lastDecision reads first.
const firstWindow = 256

// lastDecision returns the last outcome of a partition that records the default variants, or a zero outcome. It reads
// backwards in growing windows, because a repeated import ends with any number of outcomes without a decision.
func lastDecision(
	ctx context.Context, client *kgo.Client, log string, outcomes partitionlog.Span,
) (last wire.Outcome, err error) {
	var names record.Names
	visit := func(rec *kgo.Record) error {
		outcome, err := record.ParseOutcome(kafkaclient.CloneRecord(rec), log, &names)
		if err == nil && outcome.DefaultVariants != "" {
			last = outcome
		}

		return nil
	}
	for size := int64(firstWindow); outcomes.From < outcomes.To && last.DefaultVariants == "" && err == nil; size *= 8 {
		window := outcomes
		window.From = max(outcomes.From, outcomes.To-size)
		outcomes.To = window.From
		err = partitionlog.Read(ctx, client, window, nil, visit)
	}

	return last, err
}
