package evolution

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// markChange is a field whose option (cqrsflow.v1.personal) differs between two schemas. If was and is are both true,
// the subject has changed.
type markChange struct {
	path    string
	was, is bool
}

// compareMarks returns the fields that both schemas have, but with different marks.
func compareMarks(recorded, current Schema) []markChange {
	c := comparison{recorded: recorded, current: current, visited: map[[2]string]bool{}}
	c.compareTypes(recorded.Name, current.Name)
	return c.markChanges
}

// compareEventMarks returns the changes of an event type after which an erasure would miss data. A removed mark counts
// as Missing, so that the release from before the mark can still run during an update, and after a rollback.
func compareEventMarks(recorded, current Schema) (differences []Difference) {
	const remedy = ": restore the option (cqrsflow.v1.personal), and add a field with an unused number instead"
	for _, change := range compareMarks(recorded, current) {
		switch {
		case !change.is:
			message := change.path + " is no longer personal, so its new values could not be erased" + remedy
			differences = append(differences, Difference{Message: message, Missing: true})
		case change.was:
			message := change.path + " has another subject, so an erasure would clear other values in the state " +
				"than in the events" + remedy
			differences = append(differences, Difference{Message: message})
		}
	}

	return differences
}

// compareStateMarks returns the findings about the state's marks, for a recorded release with the same version. The
// marks determine which fields a Forgotten event clears, so they are part of that event's handler.
func (r *release) compareStateMarks(recorded *release) (findings []finding) {
	_, forgets := r.Events[personal.ForgottenType]
	_, forgot := recorded.Events[personal.ForgottenType]
	if !forgets || !forgot || len(recorded.States) == 0 {
		return nil
	}

	for _, change := range compareMarks(recorded.States[0], r.States[0]) {
		findings = append(findings, finding{
			Difference:  r.needsVersion("the option (cqrsflow.v1.personal) of " + change.path + " has changed"),
			messageType: personal.ForgottenType,
			isState:     true,
			recorded:    recorded,
		})
	}

	return findings
}

// findNewMarks returns a finding for each personal field of an event type that a recorded release has written as clear
// text.
func findNewMarks(own *release, recorded map[string]*release) (findings []finding) {
	const format = "%s has become personal, but earlier events contain it as clear text, which no erasure reaches " +
		"until you migrate them: see docs/guides/personal-data.md#encrypt-earlier-events"
	for _, other := range recorded {
		if other.Aggregate != own.Aggregate {
			continue
		}

		for name, schema := range other.Events {
			for _, change := range compareMarks(schema, own.Events[name]) {
				if !change.was {
					difference := Difference{Message: fmt.Sprintf(format, change.path)}
					findings = append(findings, finding{Difference: difference, messageType: name, recorded: other})
				}
			}
		}
	}

	return findings
}

// splitUnused separates the findings about event types that are not in the log, and that no process can still write.
func (h History) splitUnused(
	ctx context.Context, typ *aggregates.Type, findings []finding,
) (used, unused []finding, err error) {
	if len(findings) == 0 {
		return nil, nil, nil
	}

	if h.Writing != nil {
		if writing, err := h.Writing(ctx); err != nil || writing {
			return findings, nil, err
		}
	}

	inLog := map[string]bool{}
	for _, f := range findings {
		if _, searched := inLog[f.messageType]; !searched {
			example, err := h.findAffected(ctx, typ, []finding{f})
			if err != nil {
				return nil, nil, err
			}

			inLog[f.messageType] = example != ""
		}

		if inLog[f.messageType] {
			used = append(used, f)
		} else {
			unused = append(unused, f)
		}
	}

	return used, unused, nil
}

// findIneffectiveMarks describes the personal fields of commands for which no event has a personal field of the same
// name. Their author probably expects them to be encrypted.
func findIneffectiveMarks(types []*aggregates.Type) []string {
	const format = "%s is marked as personal, but only events are encrypted, and no event has a personal field of " +
		"that name: mark the fields of the event and the state that receive the value"
	inEvents := map[protoreflect.Name]bool{}
	for _, typ := range types {
		for _, name := range typ.Events {
			for _, field := range personal.Fields(typ.Messages[name].Descriptor()) {
				inEvents[field.Name()] = true
			}
		}
	}

	messages := map[string]bool{}
	for _, typ := range types {
		for _, command := range typ.Commands {
			for _, field := range personal.Fields(typ.Messages[command.Type].Descriptor()) {
				if !inEvents[field.Name()] {
					messages[fmt.Sprintf(format, field.FullName())] = true
				}
			}
		}
	}

	return slices.Sorted(maps.Keys(messages))
}
