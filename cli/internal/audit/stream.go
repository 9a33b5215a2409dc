package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/textdiff"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// historyPageSize is the number of events that one query reads from the history.
const historyPageSize = 1000

// StreamReport is the result of Stream.
type StreamReport struct {
	// Events is the number of the stream's events in the log.
	Events int `json:"events"`
	// Differences describes each difference, beginning with the ID of its event.
	Differences []string `json:"differences"`
}

func (r *StreamReport) addDifference(id, format string, args ...any) {
	r.Differences = append(r.Differences, id+": "+fmt.Sprintf(format, args...))
}

// Stream compares the history of one stream with the log. It also reports if the log itself cannot be replayed. The
// error wraps event.ErrNotFound if the stream is in neither the history nor the log.
func Stream(
	ctx context.Context,
	source Log,
	pool pg.DB,
	aggregate *aggregates.Type,
	address event.Address,
) (*StreamReport, error) {
	ctx = principal.WithTenant(ctx, address.Tenant)
	id := address.Stream
	inLog, err := source.readEvents(ctx, address, aggregate.RecordKey(address))
	if err != nil {
		return nil, err
	}

	var inHistory []event.Envelope
	history := readstore.NewHistory(pool, nil, aggregate)
	for more := true; more; {
		var page []readstore.Event
		page, more, err = history.StoredEvents(ctx, aggregate.Name, id, event.Version(len(inHistory)), historyPageSize)
		if errors.Is(err, event.ErrNotFound) && len(inHistory) == 0 {
			break
		}
		if err != nil {
			return nil, err
		}

		for _, e := range page {
			inHistory = append(inHistory, e.Envelope)
		}
	}

	if len(inLog) == 0 && len(inHistory) == 0 {
		return nil, fmt.Errorf("stream %s/%s: %w", aggregate.Name, id, event.ErrNotFound)
	}

	if len(inHistory) > len(inLog) { // The stream has grown in the meantime, or the log has lost events.
		if inLog, err = source.readEvents(ctx, address, aggregate.RecordKey(address)); err != nil {
			return nil, err
		}

		inLog = inLog[:min(len(inLog), len(inHistory))]
	}

	// The bodies are compared as they are stored. So an erasure causes no difference, even if it happens just now, and
	// the report contains no personal data.
	report := compare(inLog, inHistory)
	return report, report.replay(ctx, source.Cipher, aggregate, inLog)
}

// compare compares a stream's events in the log with its events in the history.
func compare(inLog, inHistory []event.Envelope) *StreamReport {
	report := &StreamReport{Events: len(inLog), Differences: []string{}}
	for i := range inLog {
		logged := &inLog[i]
		if i >= len(inHistory) {
			report.addDifference(logged.ID(), "it is missing")
			continue
		}

		for _, difference := range describeDifferences(logged, &inHistory[i]) {
			report.addDifference(logged.ID(), "%s", difference)
		}
	}

	for i := len(inLog); i < len(inHistory); i++ {
		report.addDifference(inHistory[i].ID(), "the log does not have it")
	}

	return report
}

// replay decrypts the events of the log in place, and reports the first event that cannot be replayed. It returns an
// error if keys are not available.
func (r *StreamReport) replay(
	ctx context.Context, cipher personal.Cipher, aggregate *aggregates.Type, inLog []event.Envelope,
) error {
	events := make([]*event.Envelope, len(inLog))
	for i := range inLog {
		events[i] = &inLog[i]
	}

	if err := personal.Decrypt(ctx, cipher, events...); err != nil {
		return err
	}

	snapshot := aggregate.EmptySnapshot()
	for _, logged := range events {
		var err error
		snapshot, err = aggregate.Extend(snapshot, logged)
		if err != nil {
			r.addDifference(logged.ID(), "the log itself cannot be replayed: %v", err)
			break
		}
	}

	return nil
}

// describeDifferences describes the fields in which a copy of an event differs from the log. The history stores times
// in microseconds.
func describeDifferences(log, copied *event.Envelope) (differences []string) {
	compareField := func(name string, inLog, inCopy any) {
		if inLog != inCopy {
			differences = append(differences, fmt.Sprintf("%s is %v, but %v in the log", name, inCopy, inLog))
		}
	}
	formatTime := func(t time.Time) string {
		return t.UTC().Truncate(time.Microsecond).Format(time.RFC3339Nano)
	}
	compareField("the version", log.Version, copied.Version)
	compareField("the type", log.Type, copied.Type)
	compareField("the time", formatTime(log.Time), formatTime(copied.Time))
	compareField("the recorded time", formatTime(log.RecordedTime), formatTime(copied.RecordedTime))
	compareField("the causation ID", log.CausationID, copied.CausationID)
	compareField("the correlation ID", log.CorrelationID, copied.CorrelationID)
	compareField("the trace parent", log.TraceParent, copied.TraceParent)
	compareField("the principal", log.Principal, copied.Principal)
	compareField("the metadata", log.Metadata.String(), copied.Metadata.String())
	compareField("the origin", log.Origin, copied.Origin)
	compareField("the transaction", log.Transaction, copied.Transaction)
	compareField("the variant", log.Variant, copied.Variant)
	compareField("the command's offset", log.CommandOffset, copied.CommandOffset)
	compareField("last of its command", log.LastOfCommand, copied.LastOfCommand)
	compareField("the partition", log.Partition, copied.Partition)
	compareField("the offset", log.Offset, copied.Offset)
	compareField("the content type", log.ContentType, copied.ContentType)
	if !bytes.Equal(log.Data, copied.Data) {
		got, want := textdiff.Excerpts(string(copied.Data), string(log.Data))
		differences = append(differences, fmt.Sprintf("the body differs: it is %q, but %q in the log", got, want))
	}

	return differences
}
