package backup

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// line is an event as a CloudEvent in JSON (docs/format/backup.md).
type line struct {
	SpecVersion   string          `json:"specversion"`
	ID            string          `json:"id"`
	Source        string          `json:"source"`
	Type          string          `json:"type"`
	Tenant        string          `json:"tenant,omitempty"`
	Subject       string          `json:"subject"`
	Version       event.Version   `json:"streamversion"`
	Time          time.Time       `json:"time,omitzero"`
	RecordedTime  time.Time       `json:"recordedtime,omitzero"`
	CausationID   string          `json:"causationid,omitempty"`
	CorrelationID string          `json:"correlationid,omitempty"`
	TraceParent   string          `json:"traceparent,omitempty"`
	Metadata      event.Metadata  `json:"metadata,omitempty"`
	Principal     string          `json:"principal,omitempty"`
	Variant       string          `json:"variant,omitempty"`
	Origin        string          `json:"origin,omitempty"`
	Reactions     int             `json:"reactions,omitempty"`
	Transaction   string          `json:"transaction,omitempty"`
	Continued     bool            `json:"continued,omitempty"`
	Digest        []byte          `json:"digest,omitempty"`
	Offset        int64           `json:"offset,omitempty"`
	ContentType   string          `json:"datacontenttype,omitempty"`
	Data          json.RawMessage `json:"data,omitempty"`
	Binary        []byte          `json:"data_base64,omitempty"`
}

// command contains the events of one command, which stay together. A command that was accepted without events
// ("eventless") has one placeholder of the type record.OutcomeType instead. A backup keeps such commands, so that a
// repeat is still recognized after a restore.
type command struct {
	events []event.Envelope
	// digest distinguishes a repeat from another command with the same ID. It is nil if the outcome was not found.
	digest []byte
	// log is the name of the command's log in the system that was backed up. The partitions and offsets of the events
	// refer to that log. It is "" for a command from another event store.
	log string
	// isKeyed is true if that log was a keyed boundary.
	isKeyed bool
}

// isEventless reports whether the command was accepted without events.
func (c *command) isEventless() bool { return c.events[0].Type == record.OutcomeType }

// recorded returns the time at which the command's events were recorded.
func (c *command) recorded() time.Time { return c.events[0].RecordedTime }

// line returns the i-th line of a command. prefix is the first segment of the line's source.
func (c *command) line(i int, prefix string) line {
	envelope := &c.events[i]
	result := line{
		SpecVersion:   "1.0",
		ID:            envelope.ID(),
		Source:        "/" + prefix + "/" + envelope.Aggregate,
		Type:          envelope.Type,
		Tenant:        envelope.Tenant,
		Subject:       envelope.Aggregate + "/" + string(envelope.Stream),
		Version:       envelope.Version,
		Time:          envelope.Time,
		RecordedTime:  envelope.RecordedTime,
		CausationID:   envelope.CausationID,
		CorrelationID: envelope.CorrelationID,
		TraceParent:   envelope.TraceParent,
		Metadata:      envelope.Metadata,
		Principal:     envelope.Principal,
		Variant:       envelope.Variant,
		Origin:        envelope.Origin,
		Reactions:     envelope.Reactions,
		Continued:     i < len(c.events)-1,
		Offset:        envelope.Offset,
		ContentType:   envelope.ContentType,
		Binary:        envelope.Data,
	}
	if envelope.Tenant != "" {
		result.Source = "/" + prefix + "/tenants/" + envelope.Tenant + "/" + envelope.Aggregate
	}

	if t := envelope.Transaction; t.Type != "" {
		result.Transaction = t.Type + ";" + t.Aggregate + "/" + string(t.Stream)
	}
	if !result.Continued {
		result.Digest = c.digest
	}

	if c.isEventless() {
		result.Source += "/outcomes"
		result.ID = fmt.Sprintf("%d-%d", envelope.Partition, envelope.CommandOffset)
	}

	return result
}

// envelope returns the event of a line, unchecked and without a boundary.
func (l *line) envelope() event.Envelope {
	aggregate, stream, _ := strings.Cut(l.Subject, "/")
	result := event.Envelope{
		Tenant:        l.Tenant,
		Aggregate:     aggregate,
		Stream:        event.StreamID(stream),
		Version:       l.Version,
		Type:          l.Type,
		Time:          cmp.Or(l.Time, l.RecordedTime),
		RecordedTime:  cmp.Or(l.RecordedTime, l.Time),
		CausationID:   l.CausationID,
		CorrelationID: l.CorrelationID,
		TraceParent:   l.TraceParent,
		Metadata:      l.Metadata,
		Principal:     l.Principal,
		Variant:       l.Variant,
		Origin:        l.Origin,
		Reactions:     l.Reactions,
		LastOfCommand: !l.Continued,
		Offset:        l.Offset,
		ContentType:   l.ContentType,
		Data:          l.Binary,
	}
	if l.Transaction != "" {
		typ, subject, _ := strings.Cut(l.Transaction, ";")
		aggregate, stream, _ = strings.Cut(subject, "/")
		result.Transaction = event.Transaction{Type: typ, Aggregate: aggregate, Stream: event.StreamID(stream)}
	}

	return result
}
