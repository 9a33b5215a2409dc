package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// An undecided attempt does not tell whether a server is unavailable for all records, or only for this one. Such a
// record is therefore postponed: it is stored as a waiting record, so that the other keys go on. If many records in a
// row are postponed, the outage is general. The topic then stalls, instead of being copied into PostgreSQL.
const (
	// postponeAfter is how long a record is repeated in the window before it can be postponed.
	postponeAfter = time.Second
	// maxPostponed is how many records are postponed without an accepted record between them.
	maxPostponed = 100
)

// postponedAfter returns the number of postponed records in a row after an entry, given the number before it.
func postponedAfter(before int, e *entry) int {
	switch {
	case e.isAccepted():
		return 0
	case e.mayPostpone.Load():
		return before + 1
	default:
		return before
	}
}

// postponeBlocked permits the blocked records of the window to be postponed, from the front and up to the limit. It
// returns the error of the first record if that record must stay in the window.
func (in *intake) postponeBlocked() error {
	started := in.window.entries[:in.window.started]
	if len(started) == 0 || started[0].blockedBy.Load() == nil {
		return nil
	}

	postponed := in.postponed
	if slices.ContainsFunc(started, (*entry).isAccepted) { // The outage is not general.
		postponed = 0
	}

	for _, e := range started {
		if postponed < maxPostponed && e.blockedBy.Load() != nil {
			e.mayPostpone.Store(true)
		}

		postponed = postponedAfter(postponed, e)
	}

	first := started[0]
	if first.mayPostpone.Load() {
		return nil
	}

	record := first.record.Kafka
	return fmt.Errorf("the record %d@%d fails like the %d waiting records before it: %w",
		record.Partition, record.Offset, maxPostponed, usercode.RedactError(*first.blockedBy.Load()))
}
