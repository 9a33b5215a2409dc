package audit

import "github.com/cqrsflow/cqrsflow/event"

// eventCopy compares a copy of a partition's events with the log.
type eventCopy struct {
	source    Source
	report    *Report
	partition int32
	// events is ordered by partition and offset, and can continue with later partitions.
	events *cursor[event.Envelope]
	// end is the offset before which the copy must have all events.
	end int64
	// count receives the number of the copy's events.
	count *int64
}

func (c *eventCopy) hasEventBefore(offset int64) bool {
	head := c.events.head
	return head != nil && head.Partition <= c.partition && head.Offset < offset
}

// skipTo reports the copy's events before an offset, which the log does not have.
func (c *eventCopy) skipTo(offset int64) {
	for c.hasEventBefore(offset) {
		*c.count++
		extra := c.events.take()
		c.report.add(c.source, nameOf(extra), "the log has no event at its offset, %d", extra.Offset)
	}
}

// compare takes the next event of the log.
func (c *eventCopy) compare(logged *event.Envelope) {
	c.skipTo(logged.Offset)
	if !c.hasEventBefore(logged.Offset + 1) {
		if logged.Offset < c.end {
			c.report.list(Difference{Source: c.source, Subject: nameOf(logged), Detail: "it is missing"})
			// A backup has checksums, so it cannot have lost the event.
			c.report.IsLogInDoubt = c.report.IsLogInDoubt || c.source == InBackup
		}

		return
	}

	*c.count++
	copied := c.events.take()
	if c.source == InBackup { // A backup does not have these fields.
		copied.Boundary = logged.Boundary
		copied.CommandOffset = logged.CommandOffset
	}

	if copied.Address() != logged.Address() {
		c.report.add(c.source, nameOf(copied), "the log has %s at its offset", nameOf(logged))
		return
	}

	for _, detail := range describeDifferences(logged, copied) {
		c.report.add(c.source, nameOf(logged), "%s", detail)
	}
}
