package load

import (
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// MaxExamples limits the refusals and the dead letters that a Report lists.
const MaxExamples = 20

// Report is the result of an import. Each command is in one of the counts from Accepted to Failed.
type Report struct {
	Rows     int `json:"rows"`
	Commands int `json:"commands"`
	// Accepted counts the commands that this run has applied, and Before those of earlier runs.
	Accepted int `json:"accepted"`
	Before   int `json:"before"`
	// Refused counts the refused commands by their codes.
	Refused map[string]int `json:"refused"`
	// Changed counts the commands that were not applied, because their rows have taken effect with other content.
	Changed int `json:"changed"`
	// Failed counts the commands that have no outcome, because the import has stopped.
	Failed int `json:"failed"`

	// Uncompared counts those of Before whose content could not be compared with the earlier command.
	Uncompared int `json:"uncompared"`
	// RefusedRows counts the rows that have changed, or that have a refused command. Refusals describes the first ones.
	RefusedRows int       `json:"refusedRows"`
	Refusals    []Refusal `json:"refusals"`
	// DeadLetterCount counts the events and commands of reactors that follow from the rows, and need an operator.
	DeadLetterCount int          `json:"deadLetterCount"`
	DeadLetters     []DeadLetter `json:"deadLetters"`
	// Behind says why read models have not reached the import's events.
	Behind []string `json:"behind"`

	// Fired counts the commands of each deadline that this run has sent.
	Fired map[string]int `json:"fired"`
	// Overdue contains the deadlines that are overdue after the last row. NeedsDecision is true if the user has not
	// asked to keep them.
	Overdue       []Overdue `json:"overdue"`
	NeedsDecision bool      `json:"needsDecision"`
	// Paused names the deadlines that stay paused.
	Paused []string `json:"paused"`
}

// Overdue is a deadline, with its earliest due time and the stream that has it.
type Overdue struct {
	Deadline string    `json:"deadline"`
	Since    time.Time `json:"since"`
	Stream   string    `json:"stream"`
}

// Refusal says why a row was not applied.
type Refusal struct {
	File    string `json:"file"`
	Line    int64  `json:"line"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

// CodeChanged is the code of a Refusal for a row that has changed since it took effect.
const CodeChanged = "row_changed"

func newReport(p *plan.Plan) Report {
	return Report{
		Rows: p.Rows, Commands: p.Commands, Failed: p.Commands,
		Refused: map[string]int{}, Refusals: []Refusal{}, DeadLetters: []DeadLetter{}, Behind: []string{},
		Fired: map[string]int{}, Overdue: []Overdue{}, Paused: []string{},
	}
}

// IsComplete reports whether all rows have taken effect, with all that follows from them.
func (r *Report) IsComplete() bool {
	return r.Failed+r.RefusedRows+r.DeadLetterCount+len(r.Behind) == 0 && !r.NeedsDecision
}

// result is what the import keeps of an outcome.
type result struct {
	kind resultKind
	// code and message explain a refusal.
	code, message string
}

type resultKind int

const (
	noOutcome resultKind = iota
	accepted
	importedBefore
	notCompared
	changed
	refused
)

func resultOf(outcome *wire.Outcome) result {
	switch {
	case outcome.Kind == event.Invalid && outcome.Code == wire.CodeCommandIDReused:
		return result{kind: changed}
	case outcome.Kind != event.Accepted:
		return result{kind: refused, code: outcome.Code, message: outcome.Explanation()}
	case outcome.Uncompared:
		return result{kind: notCompared}
	case outcome.Replayed:
		return result{kind: importedBefore}
	default:
		return result{kind: accepted}
	}
}

func (r result) hasChanged() bool { return r.kind == changed }

// add counts an entry, and returns why it was not applied, or "".
func (r *Report) add(entry *sentEntry) (reason string) {
	refusal := Refusal{File: entry.File().Path, Line: entry.Line()}
	if entry.hasChanged || slices.ContainsFunc(entry.results, result.hasChanged) {
		refusal.Code = CodeChanged
		refusal.Message = "a row with this key has been imported with other content, so the change was not applied"
	}

	for _, command := range entry.results {
		if command.kind == noOutcome && entry.hasChanged {
			command.kind = changed
		}

		r.count(command)
		if refusal.Code == "" {
			refusal.Code, refusal.Message = command.code, command.message
		}
	}

	if refusal.Code == "" {
		return ""
	}

	r.RefusedRows += len(entry.Places)
	if len(r.Refusals) < MaxExamples {
		r.Refusals = append(r.Refusals, refusal)
	}

	return refusal.Code + ": " + refusal.Message
}

func (r *Report) count(command result) {
	switch command.kind {
	case noOutcome:
		return
	case accepted:
		r.Accepted++
	case importedBefore:
		r.Before++
	case notCompared:
		r.Before++
		r.Uncompared++
	case changed:
		r.Changed++
	case refused:
		r.Refused[command.code]++
	}

	r.Failed--
}
