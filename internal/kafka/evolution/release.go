package evolution

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// releaseFormat is the version of a release's JSON. Readers reject later versions.
const releaseFormat = 1

// release contains the schemas of one aggregate type in one release of a program.
type release struct {
	Format    int    `json:"format"`
	Aggregate string `json:"aggregate"`
	// Fingerprint identifies the release: it is a hash of the versions and of all schemas, including those of commands.
	Fingerprint string `json:"fingerprint"`
	// Version is the aggregate's decider.Version, or noVersion.
	Version uint32 `json:"version"`
	// ListVersion is the version of the aggregate's list, or 0 if there is no list.
	ListVersion int `json:"listVersion,omitempty"`
	// States are the schemas of the state and of its view.
	States []Schema `json:"states,omitempty"`
	// Events are the schemas of all event types by name, including those that are upcast or retired.
	Events map[string]Schema `json:"events"`
	// Retired are the names of the event types that are no longer applied to the state (decider.Retire).
	Retired []string `json:"retired,omitempty"`
	// Refusals are the names of the event types that create no stream (decider.Refusal).
	Refusals []string `json:"refusals,omitempty"`
	// Commands are the schemas of all command types by name.
	Commands map[string]Schema `json:"commands,omitempty"`
}

// releaseOf describes an aggregate type of the running program.
func releaseOf(typ *aggregates.Type, listVersion int) (*release, error) {
	result := &release{Format: releaseFormat, Aggregate: typ.Name, Version: typ.Version, Events: map[string]Schema{}}
	result.ListVersion = listVersion
	result.Retired = typ.Retired
	result.Refusals = typ.Refusals
	for _, state := range []any{typ.Initial(), typ.Viewed()} {
		descriptor := state.(proto.Message).ProtoReflect().Descriptor()
		result.States = append(result.States, Describe(descriptor))
	}

	for _, name := range typ.Events {
		result.Events[name] = Describe(typ.Messages[name].Descriptor())
	}

	commands := map[string]Schema{}
	for _, command := range typ.OwnCommands() {
		commands[command.Type] = Describe(typ.Messages[command.Type].Descriptor())
	}

	encoded, err := json.Marshal([]any{result, commands})
	if err != nil {
		return nil, fmt.Errorf("encode the schemas of %s: %w", typ.Name, err)
	}

	sum := sha256.Sum256(encoded)
	result.Fingerprint = fmt.Sprintf("%x", sum[:16])
	if len(commands) > 0 {
		result.Commands = commands
	}

	return result, nil
}

// key returns the key of the release's record.
func (r *release) key() string { return r.Aggregate + "/" + r.Fingerprint }

// anyEvent is the messageType of a finding about the state. Such a finding matters as soon as the aggregate has an
// event of any type.
const anyEvent = ""

// finding is a difference between the program and a recorded release.
type finding struct {
	Difference
	// messageType is the type of the affected events or commands, or anyEvent.
	messageType string
	isCommand   bool
	// isState is true for a finding about the state that matters only if there are events of messageType.
	isState  bool
	recorded *release
}

// compareWith returns the differences between the program's release r and a recorded one.
func (r *release) compareWith(recorded *release) []finding {
	findings := r.compareCommands(recorded)
	add := func(d Difference, eventType string) {
		findings = append(findings, finding{Difference: d, messageType: eventType, recorded: recorded})
	}
	for _, name := range slices.Sorted(maps.Keys(recorded.Events)) {
		current, registered := r.Events[name]
		if !registered {
			message := fmt.Sprintf(
				"the event type %s is missing: add decider.Apply, decider.Upcast or decider.Retire", name)
			add(Difference{Message: message, Missing: true}, name)
			continue
		}

		for _, difference := range CompareEvent(recorded.Events[name], current) {
			add(difference, name)
		}

		for _, difference := range compareEventMarks(recorded.Events[name], current) {
			add(difference, name)
		}

		retirementChanged := slices.Contains(recorded.Retired, name) != slices.Contains(r.Retired, name)
		if recorded.Version == r.Version && retirementChanged {
			add(r.needsVersion("decider.Retire was added or removed for "+name), name)
		}

		refusalChanged := slices.Contains(recorded.Refusals, name) != slices.Contains(r.Refusals, name)
		if recorded.Version == r.Version && refusalChanged {
			add(r.needsVersion("decider.Refusal was added or removed for "+name), name)
		}
	}

	if recorded.Version != r.Version {
		return findings
	}

	for _, difference := range r.compareStates(recorded) {
		add(difference, anyEvent)
	}

	return append(findings, r.compareStateMarks(recorded)...)
}

// compareStates returns the differences in the state or its view, for two releases with the same decider.Version.
func (r *release) compareStates(recorded *release) (differences []Difference) {
	const state, view = 0, 1
	if len(recorded.States) <= view {
		return nil
	}

	for _, difference := range compareState(recorded.States[state], r.States[state]) {
		differences = append(differences, r.needsVersion(difference.Message))
	}

	if len(differences) > 0 { // a higher decider.Version also rebuilds the list
		return differences
	}

	// Only lists store views.
	if r.ListVersion == 0 || r.ListVersion != recorded.ListVersion {
		return nil
	}

	const format = "%s, but the list still has version %d: raise cqrsflow.ListVersion, so that the list is rebuilt"
	for _, difference := range compareState(recorded.States[view], r.States[view]) {
		differences = append(differences, Difference{Message: fmt.Sprintf(format, difference.Message, r.ListVersion)})
	}

	return differences
}

// compareCommands returns the differences between the commands that both releases have. One process can encode a
// command and another decode it, so their schemas must agree like those of events. A command type may be removed,
// because the processor rejects an unknown type.
func (r *release) compareCommands(recorded *release) []finding {
	var findings []finding
	for _, name := range slices.Sorted(maps.Keys(recorded.Commands)) {
		current, registered := r.Commands[name]
		if !registered {
			continue
		}

		for _, d := range CompareEvent(recorded.Commands[name], current) {
			findings = append(findings, finding{Difference: d, messageType: name, isCommand: true, recorded: recorded})
		}
	}

	return findings
}

// needsVersion returns the difference for a change that makes stored states outdated.
func (r *release) needsVersion(change string) Difference {
	const format = "%s, but the aggregate still has version %d: raise decider.Version, so that snapshots and lists " +
		"are rebuilt"
	return Difference{Message: fmt.Sprintf(format, change, r.Version)}
}

// discard removes the schema that a finding is about from its recorded release.
func (f finding) discard() {
	switch {
	case f.isCommand:
		delete(f.recorded.Commands, f.messageType)
	case f.isState, f.messageType == anyEvent:
		f.recorded.States = nil
	default:
		delete(f.recorded.Events, f.messageType)
	}
}
