package plan

import (
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Reach is what the commands of an import can set in motion. Only a handler knows which events it appends, so this
// assumes that a command can append any event of its aggregate type or boundary.
type Reach struct {
	// Logs can get commands of the import or of the Reactors.
	Logs     []string
	Reactors []consumerinfo.Effects
	// Outward are the subscribers and outbound topics, whose effects lie in other systems.
	Outward []consumerinfo.Description
}

// Reach follows the plan's commands through the consumers. logs are those of the application, by name.
func (p *Plan) Reach(logs map[string]*aggregates.Type, consumers []consumerinfo.Effects) Reach {
	reached := map[string]bool{}
	for _, target := range p.Targets {
		reached[target.Log()] = true
	}

	isReached := func(consumer consumerinfo.Description) bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(reached)), func(log string) bool {
			return wantsAppended(consumer, logs[log])
		})
	}

	for known := 0; known < len(reached); {
		known = len(reached)
		for _, consumer := range consumers {
			if description := consumer.Describe(); isReached(description) {
				for _, log := range description.Targets {
					reached[log] = true
				}
			}
		}
	}

	reach := Reach{Logs: slices.Sorted(maps.Keys(reached))}
	for _, consumer := range consumers {
		switch description := consumer.Describe(); {
		case !isReached(description):
		case description.Kind == consumerinfo.Reactor:
			reach.Reactors = append(reach.Reactors, consumer)
		default:
			reach.Outward = append(reach.Outward, description)
		}
	}

	return reach
}

// wantsAppended reports whether a consumer handles an event that commands can append to a log.
func wantsAppended(consumer consumerinfo.Description, log *aggregates.Type) bool {
	isWanted := func(eventType string) bool { return consumer.Wants(log.Name, eventType) }
	return slices.ContainsFunc(append([]*aggregates.Type{log}, log.Members...), func(t *aggregates.Type) bool {
		return slices.ContainsFunc(t.Appended, isWanted)
	})
}
