package replay

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// The kinds of differences.
const (
	// KindRejects means that the control accepts the command, and the candidate rejects it.
	KindRejects = "accepted_rejected"
	// KindAccepts means that the control rejects the command, and the candidate accepts it.
	KindAccepts = "rejected_accepted"
	// KindEvents means that both variants accept the command, with different events.
	KindEvents = "events"
	// KindCode means that both variants reject the command, with different codes.
	KindCode = "code"
	// KindPanic means that a variant panicked.
	KindPanic = "panic"
	// KindStuck means that a variant did not finish within the budget.
	KindStuck = "stuck"
)

// Difference is a group of commands whose decisions differ in the same way. They have the same kind of difference,
// the same command type, and the same decisions.
type Difference struct {
	Kind    string `json:"kind"`
	Command string `json:"command"`
	// Control and Candidate are the event types joined by " + ", "nothing" if there are no events, or the code of the
	// rejection.
	Control   string `json:"control"`
	Candidate string `json:"candidate"`
	// Count is the number of commands, and Share their share of all compared commands.
	Count int64   `json:"count"`
	Share float64 `json:"share"`
	// Examples are the first of these commands.
	Examples []Example `json:"examples"`
}

// Example is a command that is decided differently.
type Example struct {
	Aggregate   string          `json:"aggregate"`
	CommandType string          `json:"commandType"`
	Stream      event.StreamKey `json:"stream"`
	Version     event.Version   `json:"version"` // before the command
	CommandID   string          `json:"commandId"`
	Partition   int32           `json:"partition"`
	Offset      int64           `json:"offset"` // or notInLog
	Time        string          `json:"time"`   // when it was decided
	// EffectiveTime is the command's own time. It equals Time if the command has none.
	EffectiveTime string `json:"effectiveTime"`
	// Command is the body. It is nil if the log has personal data, and so are the bodies of the events.
	Command   json.RawMessage `json:"command,omitempty"`
	Control   ExampleDecision `json:"control"`
	Candidate ExampleDecision `json:"candidate"`
}

// notInLog is the offset of a command that a reactor or a deadline has sent in the replay.
const notInLog = -1

// Source says where the command comes from.
func (e Example) Source() string {
	if e.Offset == notInLog {
		return trimPackages(e.CommandType) + " to the " + e.Aggregate + ", from a reactor or a deadline"
	}

	return fmt.Sprintf("command %s, partition %d offset %d", e.CommandID, e.Partition, e.Offset)
}

// Times returns the time of the decision, and the effective time if it differs.
func (e Example) Times() string {
	if e.EffectiveTime == e.Time {
		return e.Time
	}

	return e.Time + ", effective " + e.EffectiveTime
}

// ExampleDecision is a decision in readable form.
type ExampleDecision struct {
	// Outcome is "accepted", "rejected", "panicked" or "stuck".
	Outcome string         `json:"outcome"`
	Code    string         `json:"code,omitempty"`
	Message string         `json:"message,omitempty"`
	Events  []ExampleEvent `json:"events,omitempty"`
}

// ExampleEvent is an event of a decision.
type ExampleEvent struct {
	Type string          `json:"type"`
	Data json.RawMessage `json:"data,omitempty"`
}

// stuckResult represents a decision that did not finish. Callers recognize it by comparing pointers.
var stuckResult = result{rejected: true, code: KindStuck}

// kindOf returns the kind of difference between the results of the control and the candidate.
func kindOf(controlResult, candidateResult *result) string {
	switch {
	case controlResult == &stuckResult || candidateResult == &stuckResult:
		return KindStuck
	case controlResult.panicked != "" || candidateResult.panicked != "":
		return KindPanic
	case controlResult.rejected && candidateResult.rejected:
		return KindCode
	case controlResult.rejected:
		return KindAccepts
	case candidateResult.rejected:
		return KindRejects
	}

	return KindEvents
}

// summarizeResult returns the short form of a result, by which differences are grouped.
func summarizeResult(res *result) string {
	switch {
	case res == &stuckResult:
		return "stuck"
	case res.panicked != "":
		return "panic"
	case res.rejected:
		return res.code
	case len(res.events) == 0:
		return "nothing"
	}

	types := make([]string, len(res.events))
	for i := range res.events {
		types[i] = res.events[i].typ
	}

	return strings.Join(types, " + ")
}

// describeResult converts a result into its form in the report. render renders the bodies of events.
func describeResult(res *result, render func(body any) json.RawMessage) ExampleDecision {
	out := ExampleDecision{Outcome: "rejected", Code: res.code, Message: res.message}
	switch {
	case res == &stuckResult:
		return ExampleDecision{Outcome: "stuck"}
	case res.panicked != "":
		out.Outcome = "panicked"
		out.Message = res.panicked
	case !res.rejected:
		out.Outcome = "accepted"
	}

	for i := range res.events {
		described := ExampleEvent{Type: res.events[i].typ}
		if i < len(res.bodies) {
			described.Data = render(res.bodies[i])
		}

		out.Events = append(out.Events, described)
	}

	return out
}

// asJSON renders a body, or returns nil if it cannot be rendered.
func asJSON(codec aggregates.Codec, body any) json.RawMessage {
	b, err := usercode.CatchResult(func() ([]byte, error) { return codec.JSON(body) })
	if err != nil || !json.Valid(b) {
		return nil
	}

	return b
}

// group is the key that differences are grouped by.
type group struct{ kind, command, control, candidate string }

// maxGroups limits the number of groups, because a variant may generate rejection codes. Further differences are
// counted as "others".
const maxGroups = 200

// differences counts the differences of each group and keeps examples.
type differences map[group]*Difference

// add counts a difference. It calls newExample only if the group has fewer than maxExamples examples.
func (d differences) add(key group, maxExamples int, newExample func() Example) {
	known := d[key]
	if known == nil && len(d) >= maxGroups {
		key = group{kind: key.kind, command: "others", control: "others", candidate: "others"}
		known = d[key]
	}

	if known == nil {
		known = &Difference{Kind: key.kind, Command: key.command, Control: key.control, Candidate: key.candidate}
		d[key] = known
	}

	known.Count++
	if len(known.Examples) < maxExamples {
		known.Examples = append(known.Examples, newExample())
	}
}

// merge adds the counts and examples of another partition. Each group keeps at most maxExamples examples.
func (d differences) merge(other differences, maxExamples int) {
	for key, added := range other {
		known, ok := d[key]
		if !ok {
			d[key] = added
			continue
		}

		known.Count += added.Count
		known.Examples = append(known.Examples, added.Examples...)
		known.Examples = known.Examples[:min(len(known.Examples), maxExamples)]
	}
}

// sorted returns the differences, starting with the most frequent.
func (d differences) sorted(commands int64) []Difference {
	out := []Difference{}
	for _, difference := range d {
		known := *difference
		known.Share = share(known.Count, commands)
		out = append(out, known)
	}

	slices.SortFunc(out, func(a, b Difference) int {
		return cmp.Or(
			cmp.Compare(b.Count, a.Count),
			cmp.Compare(a.Kind, b.Kind),
			cmp.Compare(a.Command, b.Command),
			cmp.Compare(a.Control, b.Control),
			cmp.Compare(a.Candidate, b.Candidate),
		)
	})
	return out
}

// share returns n divided by total, or 0 if total is 0.
func share(n, total int64) float64 {
	if total == 0 {
		return 0
	}

	return float64(n) / float64(total)
}
