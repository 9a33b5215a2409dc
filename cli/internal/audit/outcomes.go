package audit

import (
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// outcomeCheck compares the outcomes of a partition with its events. It sees only the records of the log's current
// generation.
type outcomeCheck struct {
	report   *Report
	outcomes *cursor[wire.Outcome]
	// eventsEnd and outcomesEnd are the offsets from which a record need not have a counterpart yet.
	eventsEnd, outcomesEnd int64
	// start returns the topic's first offset, which retention can raise during the audit.
	start func() int64
	// nextOffset is the offset after the last outcome. gapHasExpired caches the result of hasExpired until it changes.
	nextOffset    int64
	gapHasExpired *bool
	// nextCommand is the offset after the command of the last outcome.
	nextCommand int64
	count       int64
	// refs contains the events of the current command so far.
	refs []event.Ref
}

func (c *outcomeCheck) take() *wire.Outcome {
	outcome := c.outcomes.take()
	c.nextOffset = outcome.Offset + 1
	c.gapHasExpired = nil
	if outcome.Offset < c.outcomesEnd {
		c.count++
	}

	if outcome.CommandOffset < c.nextCommand {
		c.report.add(InOutcomes, nameOfCommand(outcome), "it was decided twice, or out of order")
	}

	c.nextCommand = outcome.CommandOffset + 1
	return outcome
}

// hasExpired reports whether retention has deleted records after the last outcome.
func (c *outcomeCheck) hasExpired() bool {
	if c.gapHasExpired == nil {
		c.gapHasExpired = new(c.start() > c.nextOffset)
	}

	return *c.gapHasExpired
}

// skipTo takes the outcomes before a command. The log has no events for them.
func (c *outcomeCheck) skipTo(command int64) {
	for c.outcomes.head != nil && c.outcomes.head.CommandOffset < command {
		if outcome := c.take(); outcome.HasAppended() && outcome.Offset < c.outcomesEnd {
			c.report.add(InOutcomes, nameOfCommand(outcome), "it was accepted, but the log lacks its events")
		}
	}
}

// compare takes the next event of the log.
func (c *outcomeCheck) compare(logged *event.Envelope) {
	c.refs = append(c.refs, logged.Ref())
	if !logged.LastOfCommand {
		return
	}
	defer func() { c.refs = c.refs[:0] }()

	c.skipTo(logged.CommandOffset)
	if head := c.outcomes.head; head == nil || head.CommandOffset > logged.CommandOffset {
		if logged.Offset < c.eventsEnd && !c.hasExpired() {
			c.report.add(InOutcomes, nameOf(logged), "its command %s has no outcome", logged.CausationID)
		}

		return
	}

	outcome := c.take()
	if !outcome.HasAppended() || outcome.CommandID != logged.CausationID || !slices.Equal(outcome.Events, c.refs) {
		c.report.add(InOutcomes, nameOfCommand(outcome), "it is %s with the events %v, but the log has %v",
			outcome.Kind, outcome.Events, c.refs)
	}
}

func nameOfCommand(outcome *wire.Outcome) string {
	return fmt.Sprintf("command %s of %s", outcome.CommandID, outcome.Address())
}
