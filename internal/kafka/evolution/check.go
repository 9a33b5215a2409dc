package evolution

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Warning is a finding that does not keep a program from starting.
type Warning struct {
	// Summary is a constant text, for the message of a log line. Detail names the affected type or field.
	Summary, Detail string
}

// The values of Warning.Summary.
const (
	rollbackSummary  = "this program is older than a release that has run"
	replacedSummary  = "this rollback may repeat work"
	clearTextSummary = "personal data is not encrypted"
	newEventSummary  = "an event type is new: check that its consumers handle it"
)

// Check verifies that a program can read the recorded events, commands and states, and that it has not renamed a part
// that has data. It changes nothing. Otherwise the error wraps event.ErrConfig and names each affected field or part.
// Other errors wrap event.ErrUnavailable, or event.ErrCorrupt if a record of the history cannot be decoded.
//
// A release that has run before may lack event types and fields of later releases, so that a rollback works. Check
// returns a warning for each of them, and for each personal field that some events contain as clear text. It
// also warns of each new event type.
//
// Check reads events only if the schemas differ incompatibly, or if a new release has marked a field as personal, to
// find out whether any event is affected.
func (h History) Check(ctx context.Context, program Program) (Result, error) {
	recorded, err := h.read(ctx)
	if err != nil {
		return Result{}, err
	}

	// A problem does not end the check, so that one attempt shows everything that must change.
	result := Result{PersonalStores: union(recorded.inventories).PersonalStores, changed: map[string]any{}}
	var errs []error
	for _, typ := range program.Types {
		result.warn(newEventSummary, describeNewEvents(typ, program.Readers, recorded.releases)...)
		errs = append(errs, h.checkSchemas(ctx, typ, program.ListVersions[typ.Name], recorded.releases, &result))
	}

	result.warn(clearTextSummary, findIneffectiveMarks(program.Types)...)
	errs = append(errs, h.checkInventory(ctx, program, recorded, &result))
	if err := errors.Join(errs...); err != nil {
		return Result{}, err
	}

	return result, nil
}

// Record runs the same checks as Check, and then adds the program to the history. A process must call Record before it
// appends events.
func (h History) Record(ctx context.Context, program Program) (Result, error) {
	result, err := h.Check(ctx, program)
	if err != nil || len(result.changed) == 0 {
		return result, err
	}

	return result, h.write(ctx, result.changed)
}

// Result is the result of a check that has passed.
type Result struct {
	Warnings []Warning
	// NewLogs are the logs that the program adds to a system that has run before. None of their events is older than
	// the program's consumers. It is empty after a rollback.
	NewLogs []string
	// PersonalStores names the subscribers that store personal data in any recorded release, earlier or later.
	PersonalStores []string
	// changed contains the releases, the inventory and the handlers that Record must write, by key.
	changed map[string]any
}

// warn adds a warning for each of the details.
func (r *Result) warn(summary string, details ...string) {
	for _, detail := range details {
		r.Warnings = append(r.Warnings, Warning{Summary: summary, Detail: detail})
	}
}

// checkSchemas compares an aggregate type with the recorded releases. It adds the warnings, and the releases that
// Record must write, to result.
func (h History) checkSchemas(
	ctx context.Context,
	typ *aggregates.Type,
	listVersion int,
	recorded map[string]*release,
	result *Result,
) error {
	current, err := releaseOf(typ, listVersion)
	if err != nil {
		return err
	}

	conflicts, tolerated := compareWithHistory(current, recorded)
	if err := h.checkUnused(ctx, typ, conflicts); err != nil {
		return err
	}

	newMarks := findNewMarks(current, recorded)
	if _, ranBefore := recorded[current.key()]; !ranBefore {
		var unused []finding
		if newMarks, unused, err = h.splitUnused(ctx, typ, newMarks); err != nil {
			return err
		}

		conflicts = append(conflicts, unused...)
	}

	// No event was written with the conflicting schemas. They must be discarded, because the program is about to write
	// events of the same types, which would then appear to have those schemas.
	for _, conflict := range conflicts {
		conflict.discard()
		result.changed[conflict.recorded.key()] = conflict.recorded
	}

	if !reflect.DeepEqual(recorded[current.key()], current) {
		result.changed[current.key()] = current
	}

	result.warn(clearTextSummary, messagesOf(newMarks)...)
	result.warn(rollbackSummary, messagesOf(tolerated)...)
	if lower, isLower := findLowerVersion(current, recorded); isLower {
		result.warn(rollbackSummary, fmt.Sprintf(lowerVersionFormat, typ.Name, lower.option, lower.own, lower.highest))
	}

	return nil
}

// lowerVersionFormat is the warning after a rollback to a lower version. Every start logs it, also long after the
// rollback has succeeded, so it requests no action. A list that still needs `cqrsflow migrate` reports that itself.
const lowerVersionFormat = "the aggregate %s has %s %d, but a release with %d has run; that is expected after a " +
	"rollback, until a release has that number or a higher one"

// lowerVersion is a version of the program that is lower than that of a recorded release.
type lowerVersion struct {
	// option is the function that sets the version.
	option       string
	own, highest int
}

// findLowerVersion reports whether a release has a lower version of the aggregate type, or of its list, than a recorded
// one.
func findLowerVersion(own *release, recorded map[string]*release) (lowerVersion, bool) {
	var highest uint32
	var highestOfList int
	for _, other := range recorded {
		if other.Aggregate != own.Aggregate {
			continue
		}

		highest = max(highest, other.Version)
		if other.Version == own.Version {
			highestOfList = max(highestOfList, other.ListVersion)
		}
	}

	switch {
	case highest > own.Version:
		return lowerVersion{option: "decider.Version", own: int(own.Version), highest: int(highest)}, true
	case own.ListVersion > 0 && highestOfList > own.ListVersion:
		return lowerVersion{option: "cqrsflow.ListVersion", own: own.ListVersion, highest: highestOfList}, true
	}

	return lowerVersion{}, false
}

// compareWithHistory compares the program's release with all recorded releases of the same aggregate type. If the
// release has run before, this is a rollback or a restart, so findings with Missing set are tolerated.
func compareWithHistory(own *release, recorded map[string]*release) (conflicts, tolerated []finding) {
	_, ranBefore := recorded[own.key()]
	for _, key := range slices.Sorted(maps.Keys(recorded)) {
		if recorded[key].Aggregate != own.Aggregate {
			continue
		}

		for _, f := range own.compareWith(recorded[key]) {
			if f.Missing && ranBefore {
				tolerated = append(tolerated, f)
			} else {
				conflicts = append(conflicts, f)
			}
		}
	}

	return append(conflicts, reusedNumbers(own, recorded)...), tolerated
}

// checkUnused returns an error if the log contains an event or a command that a conflict affects, or if a running
// process could still write one that would be misread.
func (h History) checkUnused(ctx context.Context, typ *aggregates.Type, conflicts []finding) error {
	if len(conflicts) == 0 {
		return nil
	}

	list := "\n  " + strings.Join(messagesOf(conflicts), "\n  ")

	example, err := h.findAffected(ctx, typ, conflicts)
	if err != nil {
		return fmt.Errorf("find the records of %s that these schema changes affect:%s\n%w", typ.Name, list, err)
	}

	if example != "" {
		return fmt.Errorf("%w: this program would misread the recorded data of the aggregate %s, such as %s:%s\n%s",
			event.ErrConfig, typ.Name, example, list, resetHint(typ.Name, typ.Log()))
	}

	misreads := slices.ContainsFunc(conflicts, func(f finding) bool { return !f.Missing })
	if !misreads || h.Writing == nil {
		return nil
	}

	writing, err := h.Writing(ctx)
	if err != nil || !writing {
		return err
	}

	return fmt.Errorf("%w: this program would misread data of the aggregate %s that running processes can still "+
		"write:%s\n"+
		"No such record exists yet, so you can also stop the role command first", event.ErrConfig, typ.Name, list)
}

// resetHint returns a sentence with the command that deletes the events of an aggregate type in development.
func resetHint(aggregate, log string) string {
	deleted := aggregate
	if log != aggregate {
		deleted = "all aggregate types in the boundary " + log
	}

	return fmt.Sprintf("In development, `dev --reset-aggregate %s` deletes the events of %s instead, and keeps the "+
		"other aggregates and the users", log, deleted)
}

// findAffected returns a description of an event or a command that a conflict affects, or "" if there is none.
func (h History) findAffected(ctx context.Context, typ *aggregates.Type, conflicts []finding) (string, error) {
	events := map[string]bool{}
	commands := map[string]bool{}
	for _, conflict := range conflicts {
		if conflict.isCommand {
			commands[conflict.messageType] = true
		} else {
			events[conflict.messageType] = true
		}
	}

	if len(events) > 0 {
		example, err := h.findEvent(ctx, typ.Log(), typ.Name, func(eventType string) bool {
			return events[eventType] || events[anyEvent]
		})
		if err != nil || example != "" {
			return example, err
		}
	}

	if len(commands) == 0 {
		return "", nil
	}

	return h.findCommand(ctx, typ, commands)
}

// messagesOf returns the messages of findings, sorted. Several releases usually cause the same message.
func messagesOf(findings []finding) []string {
	messages := make([]string, len(findings))
	for i, f := range findings {
		messages[i] = f.Message
	}

	slices.Sort(messages)
	return slices.Compact(messages)
}
