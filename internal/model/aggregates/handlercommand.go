package aggregates

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// HandlerCommand is the part of a wire.Command that handlers receive. It has the same fields as decider.CommandInfo,
// which documents them, so that each type can be converted to the other.
type HandlerCommand struct {
	ID           string
	Tenant       string
	Aggregate    string
	Stream       event.StreamID
	Version      event.Version
	Time         time.Time
	RecordedTime time.Time
	Principal    string
}

// HandlerCommandOf returns the fields of c that handlers receive.
func HandlerCommandOf(c *wire.Command) HandlerCommand {
	return HandlerCommand{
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

// Command returns a wire.Command with these fields. Its other fields are zero.
func (c HandlerCommand) Command() wire.Command {
	return wire.Command{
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
