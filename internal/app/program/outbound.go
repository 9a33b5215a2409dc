package program

import (
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/internal/engine/reactors"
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

// addOutbound checks and adds the part's outbound topic, if there is one.
func (r *resolver) addOutbound(part Part) error {
	spec := part.Outbound
	if spec == nil {
		return nil
	}

	resolved := Reactor{
		Spec:     reactor.Spec{Name: spec.Name, BeginAt: spec.BeginAt, AcceptErased: spec.AcceptErased},
		Outbound: &spec.Outbound,
	}
	var missing string
	resolved.Wants, missing = recordedEventTypes(r.set.Types, spec.Events)
	if missing != "" {
		return configErrorf("the outbound topic %s publishes events of the type %s", spec.Name, missing)
	}

	resolved.Filter = filterBuiltInEvents(r.set.Types, spec.Events, nil)

	// The reactor is created only to validate its configuration.
	if _, err := reactors.New(resolved.Configure(reactors.Config{Aggregates: r.set.ByName()})); err != nil {
		return err
	}

	r.set.Reactors = append(r.set.Reactors, resolved)
	return r.reserveName("this program", "outbound topic", spec.Name)
}
