package pgstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
)

// findFailingEvent finds the event that made a batch fail, and returns a *runner.RejectionError for it. That is the
// last event of the shortest prefix of the batch that fails, too. Only prefixes are tried, because an event may depend
// on any earlier one. cause is the batch's error, which is returned if it does not fail again.
func (s *Sink) findFailingEvent(ctx context.Context, b *runner.Batch, cause error) error {
	r := &prefixSearch{sink: s, batch: b}
	defer r.rollback(ctx)

	// Whole commands come first, because a deferred constraint may hold only after all events of a command.
	if err := r.search(ctx, commandEnds(b)); err != nil {
		return err
	}
	if r.fault == nil {
		return s.wrapError(ctx, "apply a batch, although none of its events fails again", cause)
	}

	var withinCommand []int
	for n := r.good + 1; n < r.bad; n++ {
		withinCommand = append(withinCommand, n)
	}

	if err := r.search(ctx, withinCommand); err != nil {
		return err
	}

	if r.good < len(b.Events) {
		return runner.Reject(&b.Events[r.good], withPanicValue(r.fault))
	}

	o := &b.Outcomes[r.good-len(b.Events)]
	return &runner.RejectionError{
		Aggregate: o.Address().Log(),
		Stream:    o.Address().Key(),
		Offset:    o.Offset,
		Outcome:   true,
		Err:       withPanicValue(r.fault),
	}
}

// commandEnds returns the lengths of the batch's prefixes that end with the last event of a command, or an outcome.
func commandEnds(b *runner.Batch) []int {
	var ends []int
	for n := 1; n <= len(b.Events)+len(b.Outcomes); n++ {
		if n >= len(b.Events) || !sameCommand(&b.Events[n-1], &b.Events[n]) {
			ends = append(ends, n)
		}
	}

	return ends
}

func sameCommand(a, b *event.Recorded) bool {
	return a.CommandOffset == b.CommandOffset && a.Partition == b.Partition && a.Address().Log() == b.Address().Log()
}

func isDataError(err error) bool {
	return errors.As(err, new(*runner.RejectionError)) || classify(err) == classData
}

// withPanicValue adds the value of a panic to the error.
func withPanicValue(err error) error {
	if p, ok := errors.AsType[*panicError](err); ok {
		return fmt.Errorf("%w: %v", p, p.value)
	}

	return err
}
