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

// command is the events of one command, which stay together. If it was accepted without any, it has one of the type
// record.OutcomeType instead, because a repeat must not do anything either.
type command struct {
	events []event.Envelope
	// digest tells a repeat from another command with the same ID; nil if its outcome was not seen.
	digest []byte
	// log is where it was; empty if in another store. Its events have their former partitions and offsets.
	log string
}

func (c *command) eventless() bool { return c.events[0].Type == record.OutcomeType }

func (c *command) recorded() time.Time { return c.events[0].RecordedTime }

// line returns the i-th line of a command. prefix begins its source.
func (c *command) line(i int, prefix string) line {
	e := &c.events[i]
	l := line{
		SpecVersion:   "1.0",
		ID:            e.ID(),
		Source:        "/" + prefix + "/" + e.Aggregate,
		Type:          e.Type,
		Tenant:        e.Tenant,
		Subject:       e.Aggregate + "/" + string(e.Stream),
		Version:       e.Version,
		Time:          e.Time,
		RecordedTime:  e.RecordedTime,
		CausationID:   e.CausationID,
		CorrelationID: e.CorrelationID,
		TraceParent:   e.TraceParent,
		Principal:     e.Principal,
		Variant:       e.Variant,
		Origin:        e.Origin,
		Reactions:     e.Reactions,
		Continued:     i < len(c.events)-1,
		Offset:        e.Offset,
		ContentType:   e.ContentType,
		Binary:        e.Data,
	}
	if e.Tenant != "" {
		l.Source = "/" + prefix + "/tenants/" + e.Tenant + "/" + e.Aggregate
	}

	if t := e.Transaction; t.Type != "" {
		l.Transaction = t.Type + ";" + t.Aggregate + "/" + string(t.Stream)
	}
	if !l.Continued {
		l.Digest = c.digest
	}

	if c.eventless() {
		l.Source = l.Source + "/outcomes"
		l.ID = fmt.Sprintf("%d-%d", e.Partition, e.CommandOffset)
	}

	return l
}

// envelope returns the event of a line, unchecked and without a boundary.
func (l *line) envelope() event.Envelope {
	aggregate, stream, _ := strings.Cut(l.Subject, "/")
	e := event.Envelope{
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
		e.Transaction = event.Transaction{Type: typ, Aggregate: aggregate, Stream: event.StreamID(stream)}
	}

	return e
}
