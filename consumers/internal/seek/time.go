package seek

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// OffsetAt returns the offset of the first event in a span of an events topic that was recorded at or after a time, or
// the end of the span. Errors wrap event.ErrUnavailable.
//
// The broker's index of timestamps cannot be used, because restored events have the timestamp of their restore. But a
// partition is ordered by recorded time, so OffsetAt bisects it.
func OffsetAt(ctx context.Context, client *kgo.Client, span partitionlog.Span, at time.Time) (int64, error) {
	// Recorded times have the precision of microseconds.
	at = at.Truncate(time.Microsecond)
	first := span.To
	for span.From < span.To {
		upperHalf := span
		upperHalf.From += (span.To - span.From) / 2

		found, ok, err := FirstEvent(ctx, client, upperHalf)
		switch {
		case err != nil:
			return 0, err
		case !ok:
			span.To = upperHalf.From
		case found.Recorded.Before(at):
			span.From = found.Offset + 1
		default:
			first = found.Offset
			span.To = upperHalf.From
		}
	}

	return first, nil
}

// Event is the offset and the recorded time of an event.
type Event struct {
	Offset   int64
	Recorded time.Time
}

// FirstEvent returns the first event in a span, or false if there is none. If a wrong clock has put the recorded time
// far after the broker's timestamp, the result has that timestamp, so that the event does not mislead a search.
func FirstEvent(ctx context.Context, client *kgo.Client, span partitionlog.Span) (first Event, ok bool, err error) {
	var names record.Names
	ok, err = partitionlog.Find(ctx, client, span, func(rec *kgo.Record) bool {
		_, recorded, isEvent := record.PeekEvent(rec, &names)
		if !isEvent {
			return false
		}

		first = Event{Offset: rec.Offset, Recorded: recorded}
		if recorded.Sub(rec.Timestamp) > wire.MaxClockSkew {
			first.Recorded = rec.Timestamp
		}

		return true
	})
	return first, ok, err
}
