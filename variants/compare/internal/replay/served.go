package replay

import (
	"cmp"
	"context"
	"slices"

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
func (c *Config) chooseVariants(ctx context.Context, outcomes map[int32]span) error {
	names := c.Type.Variants()
	c.Control = cmp.Or(c.Control, c.Served)
	if c.Control == "" {
		live, err := liveVariant(ctx, c, outcomes)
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
func liveVariant(ctx context.Context, cfg *Config, outcomes map[int32]span) (string, error) {
	var latest wire.Outcome
	for _, partition := range outcomes {
		last, err := lastDecision(ctx, cfg, partition)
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
func lastDecision(ctx context.Context, cfg *Config, outcomes span) (last wire.Outcome, err error) {
	for size := int64(firstWindow); outcomes.from < outcomes.to && last.DefaultVariants == "" && err == nil; size *= 8 {
		window := outcomes
		window.from = max(outcomes.from, outcomes.to-size)
		outcomes.to = window.from
		last, err = lastDecisionIn(ctx, cfg, window)
	}

	return last, err
}

func lastDecisionIn(ctx context.Context, cfg *Config, window span) (last wire.Outcome, err error) {
	reader, err := newSpanReader(cfg.Kafka, window, func(int64) {})
	if err != nil {
		return last, err
	}
	defer reader.close()

	var names record.Names
	for {
		rec, err := reader.nextRecord(ctx)
		if rec == nil || err != nil {
			return last, err
		}

		if outcome, err := record.ParseOutcome(rec, cfg.Log.Name, &names); err == nil && outcome.DefaultVariants != "" {
			last = outcome
		}
	}
}
