package postgres

import (
	"context"
	"errors"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// findFailingEvent returns a *readmodel.RejectionError for the event that made a batch fail. It is the last event of
// the shortest prefix of the batch that also fails. Only prefixes are tried, because an event may depend on any earlier
// event. cause is the batch's error, which is returned if the batch does not fail again.
func (s *Sink) findFailingEvent(ctx context.Context, batch *readmodel.Batch, cause error) error {
	prefixes := &prefixSearch{sink: s, batch: batch}
	defer prefixes.rollback(ctx)

	// First find the failing command, by trying only prefixes that end with a whole command. A deferred constraint may
	// hold only after all events of a command.
	if err := prefixes.search(ctx, commandEnds(batch)); err != nil {
		return err
	}
	if prefixes.fault == nil {
		return s.wrapError(ctx, "apply a batch, although none of its events fails again", cause)
	}

	// Then find the failing event within that command.
	var withinCommand []int
	for n := prefixes.longestGood + 1; n < prefixes.shortestBad; n++ {
		withinCommand = append(withinCommand, n)
	}

	if err := prefixes.search(ctx, withinCommand); err != nil {
		return err
	}

	// The item directly after the longest successful prefix has caused the failure. Outcomes follow the events.
	if prefixes.longestGood < len(batch.Events) {
		return readmodel.Reject(&batch.Events[prefixes.longestGood], prefixes.fault)
	}

	outcome := &batch.Outcomes[prefixes.longestGood-len(batch.Events)]
	return &readmodel.RejectionError{
		Aggregate: outcome.Address().Log(),
		Stream:    outcome.Address().Key(),
		Offset:    outcome.Offset,
		Outcome:   true,
		Err:       prefixes.fault,
	}
}

// commandEnds returns the lengths of the batch's prefixes that end with the last event of a command, or an outcome.
func commandEnds(b *readmodel.Batch) []int {
	var ends []int
	for n := 1; n <= len(b.Events)+len(b.Outcomes); n++ {
		if n >= len(b.Events) || !sameCommand(&b.Events[n-1], &b.Events[n]) {
			ends = append(ends, n)
		}
	}

	return ends
}

// sameCommand reports whether one command has appended both events.
func sameCommand(a, b *event.Recorded) bool {
	return a.CommandOffset == b.CommandOffset && a.Partition == b.Partition && a.Address().Log() == b.Address().Log()
}

// isDataError reports whether an error is caused by the content of an event, so that retrying would not help.
func isDataError(err error) bool {
	return errors.As(err, new(*readmodel.RejectionError)) || classify(err) == classData
}
