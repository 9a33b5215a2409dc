// Package streamcheck compares the history of a stream with the log, event by event.
package streamcheck

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/textdiff"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// Report is the result of a comparison.
type Report struct {
	// Events is the number of the stream's events in the log, Newer that of events that the history got after the log
	// was read.
	Events int `json:"events"`
	Newer  int `json:"newer"`
	// Differences says what differs, and at which event.
	Differences []string `json:"differences"`
}

func (r *Report) differ(id, format string, args ...any) {
	r.Differences = append(r.Differences, id+": "+fmt.Sprintf(format, args...))
}

// Stream compares the history of one stream with the log. It also reports if the log itself cannot be replayed. The
// error wraps event.ErrNotFound if neither has the stream.
func Stream(ctx context.Context, l Log, pool pgschema.DB, t *aggregates.Type, at event.Address) (*Report, error) {
	ctx = principal.WithTenant(ctx, at.Tenant)
	id := at.Stream
	log, err := l.events(ctx, at)
	if err != nil {
		return nil, err
	}

	var recorded []event.Envelope
	h := readstore.NewHistory(pool, t)
	for more := true; more; {
		var page []readstore.Event
		page, more, err = h.Events(ctx, t.Name, id, event.Version(len(recorded)), 1000)
		if errors.Is(err, event.ErrNotFound) && len(recorded) == 0 {
			break
		}
		if err != nil {
			return nil, err
		}

		for _, e := range page {
			recorded = append(recorded, e.Envelope)
		}
	}

	if len(log) == 0 && len(recorded) == 0 {
		return nil, fmt.Errorf("stream %s/%s: %w", t.Name, id, event.ErrNotFound)
	}

	return compare(t, log, recorded), nil
}

func compare(t *aggregates.Type, log, recorded []event.Envelope) *Report {
	r := &Report{Events: len(log), Newer: max(0, len(recorded)-len(log)), Differences: []string{}}
	s := t.EmptySnapshot()
	for i := range log {
		e := &log[i]
		if i >= len(recorded) {
			r.differ(e.ID(), "it is missing")
		} else {
			for _, d := range differing(e, &recorded[i]) {
				r.differ(e.ID(), "%s", d)
			}
		}

		var err error
		if s, err = t.Extend(s, e); err != nil {
			r.differ(e.ID(), "the log itself cannot be replayed: %v", err)
			break
		}
	}

	return r
}

// differing describes the fields in which the history differs from the log. The history stores times in microseconds.
func differing(log, history *event.Envelope) (out []string) {
	field := func(name string, a, b any) {
		if a != b {
			out = append(out, fmt.Sprintf("%s is %v, but %v in the log", name, b, a))
		}
	}
	micro := func(t time.Time) string { return t.UTC().Truncate(time.Microsecond).Format(time.RFC3339Nano) }
	field("the version", log.Version, history.Version)
	field("the type", log.Type, history.Type)
	field("the time", micro(log.Time), micro(history.Time))
	field("the recorded time", micro(log.RecordedTime), micro(history.RecordedTime))
	field("the causation ID", log.CausationID, history.CausationID)
	field("the correlation ID", log.CorrelationID, history.CorrelationID)
	field("the trace parent", log.TraceParent, history.TraceParent)
	field("the principal", log.Principal, history.Principal)
	field("the transaction", log.Transaction, history.Transaction)
	field("the variant", log.Variant, history.Variant)
	field("the command's offset", log.CommandOffset, history.CommandOffset)
	field("last of its command", log.LastOfCommand, history.LastOfCommand)
	field("the partition", log.Partition, history.Partition)
	field("the offset", log.Offset, history.Offset)
	field("the content type", log.ContentType, history.ContentType)
	if !bytes.Equal(log.Data, history.Data) {
		got, want := textdiff.Excerpts(string(history.Data), string(log.Data))
		out = append(out, fmt.Sprintf("the body differs: it is %q, but %q in the log", got, want))
	}

	return out
}
