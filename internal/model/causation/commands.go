package causation

import (
	"cmp"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// DefaultMaxReactions is the default of reactor.Spec.MaxReactions.
const DefaultMaxReactions = 1000

// Target is the type and the stream of a command. The commands of an event that have the same Target are numbered
// together, so an ID stays the same if a release adds or removes a command of another type, or to another stream.
type Target struct {
	// To is the stream that receives the command. Keyed is true if that stream is in a keyed boundary.
	To    event.Address
	Keyed bool
	// Type is the wire name, such as "customer.v1.RecordPurchase".
	Type string
}

// Reactions returns the commands that a reactor sends for an event, one for each target. After an error, it must send
// none of them.
func Reactions(reactor string, maxReactions int, e *event.Envelope, targets []Target) ([]wire.Command, error) {
	if len(targets) > 0 && e.Reactions >= maxReactions {
		return nil, fmt.Errorf("%w: %d reactors in a row led to event %s: they probably trigger each other in a "+
			"loop. If they do not, raise MaxReactions", event.ErrInvalid, e.Reactions, e.ID())
	}

	counts := map[string]int{} // by type
	for _, target := range targets {
		counts[target.Type]++
	}

	commands := make([]wire.Command, len(targets))
	earlier := map[Target]int{}
	for i, target := range targets {
		if err := target.To.Check(); err != nil {
			return nil, fmt.Errorf("it caused a %s: %w", target.Type, err)
		}

		commands[i] = wire.Command{
			ID:            IndexedID(ReactionID(reactor, e, target.Type), earlier[target]),
			Type:          target.Type,
			Time:          e.Time,
			After:         e.RecordedTime,
			CausationID:   e.ID(),
			CorrelationID: cmp.Or(e.CorrelationID, e.CausationID),
			Reactions:     e.Reactions + 1,
			Awaited:       e.Awaited,
			ReturnState:   e.Awaited,
			TraceParent:   e.TraceParent,
			Origin:        e.ChainOrigin(),
			Metadata:      e.Metadata,
			Cause: wire.Cause{
				Reactor: reactor,
				Event:   event.Position{Aggregate: e.Address().Log(), Partition: e.Partition, Offset: e.Offset},
				Count:   counts[target.Type],
			},
		}
		commands[i].SendTo(target.To, target.Keyed)
		earlier[target]++
	}

	return commands, nil
}

// ReactionID returns the permanent ID of the first command of a type that a reactor sends to a stream for an event (see
// IndexedID). It is the same for all streams, because the processor adds the stream to its key. So it can be computed
// from the event alone.
func ReactionID(reactor string, e *event.Envelope, commandType string) string {
	return wire.PermanentID("reactor", reactor, e.IdempotencyKey(), commandType)
}

// DeadlineCommand returns an attempt at the command of a deadline, for a stream at a version. The event with that
// version counts as the cause, so all processes derive the same ID.
func DeadlineCommand(
	d aggregates.Deadline, stream event.Address, version event.Version, due time.Time, attempt int,
) wire.Command {
	latest := event.Envelope{
		Tenant: stream.Tenant, Boundary: stream.Boundary, Aggregate: stream.Aggregate, Stream: stream.Stream,
		Version: version,
	}
	command := wire.Command{
		ID:          DeadlineID(d.Name(), &latest, attempt),
		Type:        d.CommandType(),
		CausationID: latest.ID(),
		Deadline:    d.Path,
	}
	if d.UsesDueTime {
		command.Time = aggregates.DueTime(due)
	}

	command.SendTo(stream, d.Type.Keyed)
	return command
}

// deadlineNamespace is the UUID namespace of the IDs of DeadlineID (RFC 9562, section 5.5).
var deadlineNamespace = uuid.MustParse("6f1c1c1e-6a57-5d0b-9b1e-2f7a0a3f4c55")

// DeadlineID returns the ID of an attempt at a deadline, after the latest event of its stream. The ID need not be
// permanent, because the processor refuses the command once its events have changed the deadline.
func DeadlineID(deadline string, latest *event.Envelope, attempt int) string {
	name := fmt.Appendf(nil, "%s\x00%s\x00%d", deadline, latest.Address().Origin(latest.Version), attempt)
	return uuid.NewSHA1(deadlineNamespace, name).String()
}
