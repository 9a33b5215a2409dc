// Package decider defines aggregates, which contain the business rules of an application.
//
// An aggregate consists of a state and two kinds of handlers. A command handler inspects the state, and either returns
// events or rejects the command. An event handler applies one event to the state. Commands, events and the state are
// protobuf messages. The parameter types of a handler determine which message it handles:
//
//	var Aggregate = decider.New[*ticketv1.State]("ticket",
//		decider.Handle(open), decider.Handle(close),
//		decider.Apply(opened), decider.Apply(closed))
//
//	func open(c decider.CommandInfo, s *ticketv1.State, cmd *ticketv1.Open) (decider.Events, error) {
//		if c.Version > 0 {
//			return nil, event.Reject("ticket_exists", "ticket %s already exists", c.Stream)
//		}
//		return decider.Events{&ticketv1.Opened{Subject: cmd.Subject}}, nil
//	}
//
//	func opened(s *ticketv1.State, e *ticketv1.Opened) { s.Subject = e.Subject }
//
// Each instance of an aggregate, such as one ticket, has its own sequence of events, called a stream. The pattern is
// Jérémie Chassaing's "Functional Event Sourcing Decider".
//
// # Handlers are pure
//
// A handler must return the same result whenever it receives the same arguments. It must not read the clock, generate
// random values or perform I/O. The [CommandInfo] provides the time and the identifiers instead. Package decidertest
// tests handlers without a server, and verifies that they are pure.
//
// # Rules that span several streams
//
// A command handler receives the state of one stream. To enforce a rule across streams, put their aggregates into one
// consistency [Boundary]. Then use a [Transaction] to change several streams atomically, or [Unique] to prevent
// duplicate values.
//
// # Changing an aggregate
//
// Stored events are never rewritten. Use [Upcast] to convert an old event type when it is read, and [Retire] to skip an
// event type. Raise the [Version] whenever the same events produce a different state. Use a [Variant] to try new
// command handlers next to the current handlers.
//
// # Access control
//
// A [Relation] tells authorization policies which users belong to a stream, such as its owner or its editors.
// [Attributes] and [Assigns] provide further facts. A [View] controls which parts of the state clients can read.
// [Internal] removes a command from the HTTP API.
package decider
