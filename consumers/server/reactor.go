package server

import (
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/internal/subscribers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/inmemory"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// ReactorService is the name of the service that signs the commands of reactors and deadlines.
const ReactorService = reactors.ServiceName

// Reactor is a reactor, together with the event types that it reads and the aggregate types that receive its commands.
type Reactor struct {
	reactor.Spec
	// Wants contains the event types that the reactor reads, by the name of their log.
	Wants map[string][]string
	// Filter, if set, selects among the events of these types.
	Filter func(*event.Envelope) bool
	// Targets contains the aggregate type that handles each of the reactor's commands, by command type.
	Targets map[string]*aggregates.Type
	// Outbound is set if the reactor publishes to an outbound topic. It then has neither Targets nor handlers in On.
	Outbound *reactors.Outbound
}

// ResolveReactor checks a reactor, and finds the aggregate type that handles each of its commands. types are the
// program's aggregate types, and logs are their logs. Errors wrap event.ErrConfig.
func ResolveReactor(spec reactor.Spec, types, logs []*aggregates.Type) (Reactor, error) {
	resolved := Reactor{Spec: spec, Targets: map[string]*aggregates.Type{}}
	var events []string
	for _, handler := range resolved.On {
		events = append(events, handler.Event)
	}

	for _, handler := range resolved.On {
		if hidden.Get(handler) == nil {
			return Reactor{}, configErrorf("the reactor %s has no function for %s: pass one to reactor.Handle",
				resolved.Name, handler.Event)
		}

		for _, aggregateType := range types {
			command, ok := aggregateType.CommandOf(handler.Command)
			if !ok {
				continue
			}

			if command.Step {
				return Reactor{},
					configErrorf("the reactor %s sends %s, which is only a decider.Step: send a transaction",
						resolved.Name, handler.Command)
			}

			if command.Prepared != "" {
				return Reactor{},
					configErrorf("the reactor %s sends %s, which has prepared fields, but a reactor cannot do I/O: "+
						"send it from a subscriber, or send a decider.Internal command without prepared fields",
						resolved.Name, handler.Command)
			}

			if other := resolved.Targets[handler.Command]; other != nil && other != aggregateType {
				return Reactor{}, configErrorf(
					"the reactor %s sends %s, which both %s and %s handle: give each aggregate its own command",
					resolved.Name, handler.Command, other.Name, aggregateType.Name)
			}

			resolved.Targets[handler.Command] = aggregateType
		}

		target := resolved.Targets[handler.Command]
		if target == nil {
			return Reactor{}, configErrorf("the reactor %s sends %s, a command that no aggregate registers",
				resolved.Name, handler.Command)
		}

		for _, source := range sourcesOf(types, events, handler.Event) {
			if target.Tenanted && !source.Tenanted {
				return Reactor{},
					configErrorf("the reactor %s cannot send %s for %s: %s belong to tenants, but %s do not; use a "+
						"subscriber with principal.WithTenant",
						resolved.Name, handler.Command, handler.Event, target.Plural, source.Plural)
			}
		}
	}

	var missing string
	resolved.Wants, missing = recordedEventTypes(types, events)
	if missing != "" {
		return Reactor{}, configErrorf("the reactor %s reacts to events of the type %s", resolved.Name, missing)
	}

	if err := consumerinfo.CheckBeginAt(resolved.BeginAt); err != nil {
		return Reactor{}, configErrorf("the reactor %s: %w", resolved.Name, err)
	}

	resolved.Filter = filterBuiltInEvents(types, events, nil)

	return resolved, resolved.check(logs)
}

// check creates the reactor, only to validate its configuration.
func (r Reactor) check(logs []*aggregates.Type) error {
	_, err := reactors.New(r.Configure(reactors.Config{Aggregates: aggregates.ByName(logs)}))
	return err
}

// TargetLogs returns the sorted names of the logs that receive the reactor's commands.
func (r Reactor) TargetLogs() (logs []string) {
	for _, target := range r.Targets {
		logs = append(logs, target.Log())
	}

	slices.Sort(logs)
	return slices.Compact(logs)
}

// Steps returns "EVENT:COMMAND" for each handler, once for each recorded event type that it receives. So a step stays
// when a release upcasts its event.
func (r Reactor) Steps(types []*aggregates.Type) (steps []string) {
	for _, handler := range r.On {
		var recorded []string
		for _, source := range withEvent(types, handler.Event) {
			recorded = slices.Concat(recorded, recordedAs(source, handler.Event), recordedAs(source, ""))
		}

		for _, eventType := range slices.Compact(slices.Sorted(slices.Values(recorded))) {
			steps = append(steps, eventType+":"+handler.Command)
		}
	}

	return steps
}

// InMemory returns the reactor for a runtime in memory. It must not be an outbound topic.
func (r Reactor) InMemory() inmemory.Reactor {
	react := func(e *event.Recorded) (reactions []inmemory.Reaction) {
		for _, caused := range r.React(e) {
			target := r.Targets[codec.Name(caused.Body)]
			reactions = append(reactions, inmemory.Reaction{To: target, Stream: caused.Stream, Body: caused.Body})
		}

		return reactions
	}
	return inmemory.Reactor{
		Name: r.Name, MaxReactions: r.MaxReactions, Wants: Selector(r.Wants, r.Filter), React: react,
	}
}

// Effects describes the reactor for backups, restores and erasures.
func (r Reactor) Effects() consumerinfo.Effects {
	commands := slices.Sorted(maps.Keys(r.Targets))
	return reactors.Effects{Config: r.Configure(reactors.Config{}), Commands: commands}
}

// Configure returns base with the reactor-specific fields set. base provides the other settings, such as the Kafka
// options.
func (r Reactor) Configure(base reactors.Config) reactors.Config {
	base.Name = r.Name
	base.BeginAt = r.BeginAt
	base.MaxReactions = r.MaxReactions
	base.AcceptErased = r.AcceptErased
	base.Wants = r.Wants
	base.Filter = r.Filter
	if r.Outbound != nil {
		base.Outbound = r.Outbound
		return base
	}

	base.React = reactors.ReactionOf(r.Spec, r.Targets)
	base.Targets = r.TargetLogs()
	return base
}

// UnknownEffects returns a consumer of each kind that another release may run under a name. Those of the wrong kinds
// have no pending work, except that the last one accepts the offsets of any kind.
func UnknownEffects(name string) []consumerinfo.Effects {
	return []consumerinfo.Effects{
		subscribers.Effects{Spec: subscriber.Spec{Name: name}},
		reactors.Effects{Config: reactors.Config{Name: name}},
	}
}
