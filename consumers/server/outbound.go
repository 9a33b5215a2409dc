package server

import (
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Outbound is an outbound topic, as package outbound passes it to the core. It runs as a reactor.
type Outbound struct {
	Name         string
	BeginAt      consumers.InitialPosition
	AcceptErased bool
	// Events are the current types of the events that Records needs.
	Events []string
	reactors.Outbound
}

// ResolveOutbound checks an outbound topic, and returns the reactor that runs it. types are the program's aggregate
// types, and logs are their logs. Errors wrap event.ErrConfig.
func ResolveOutbound(spec *Outbound, types, logs []*aggregates.Type) (Reactor, error) {
	resolved := Reactor{
		Spec:     reactor.Spec{Name: spec.Name, BeginAt: spec.BeginAt, AcceptErased: spec.AcceptErased},
		Outbound: &spec.Outbound,
	}

	var missing string
	resolved.Wants, missing = recordedEventTypes(types, spec.Events)
	if missing != "" {
		return Reactor{}, configErrorf("the outbound topic %s publishes events of the type %s", spec.Name, missing)
	}

	resolved.Filter = filterBuiltInEvents(types, spec.Events, nil)
	return resolved, resolved.check(logs)
}
