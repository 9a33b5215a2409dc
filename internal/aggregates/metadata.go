package aggregates

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Metadata is the part of an event.Command that handlers receive. It has the same fields as decider.Command, which
// documents them, so that each type can be converted to the other.
type Metadata struct {
	ID           string
	Tenant       string
	Aggregate    string
	Stream       event.StreamID
	Version      event.Version
	Time         time.Time
	RecordedTime time.Time
	Principal    string
}

// MetadataOf returns the fields of c that handlers receive.
func MetadataOf(c *event.Command) Metadata {
	return Metadata{
		ID:           c.ID,
		Tenant:       c.Tenant,
		Aggregate:    c.Aggregate,
		Stream:       c.Stream,
		Version:      c.Version,
		Time:         c.Time,
		RecordedTime: c.RecordedTime,
		Principal:    c.Principal,
	}
}

// Command returns an event.Command with this metadata. Its other fields are zero.
func (m Metadata) Command() event.Command {
	return event.Command{
		ID:           m.ID,
		Tenant:       m.Tenant,
		Aggregate:    m.Aggregate,
		Stream:       m.Stream,
		Version:      m.Version,
		Time:         m.Time,
		RecordedTime: m.RecordedTime,
		Principal:    m.Principal,
	}
}
