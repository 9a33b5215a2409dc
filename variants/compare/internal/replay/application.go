package replay

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/inmemory"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Application describes what follows from decisions. The zero value has neither reactors nor deadlines.
type Application struct {
	inmemory.Config
	// Consumers describes the reactors, the subscribers and the outbound topics.
	Consumers []consumerinfo.Description
}

// reach returns some logs, and those to which reactors can send commands because of their events. With isBothWays, it
// also contains the logs whose events can cause commands to them.
func (a *Application) reach(logs []string, isBothWays bool) []string {
	reached := map[string]bool{}
	add := func(logs []string) {
		for _, log := range logs {
			reached[log] = true
		}
	}

	add(logs)
	for known := 0; known < len(reached); {
		known = len(reached)
		for _, consumer := range a.Consumers {
			if consumer.ReadsAny(slices.Collect(maps.Keys(reached))...) {
				add(consumer.Targets)
			}

			if isBothWays && slices.ContainsFunc(consumer.Targets, func(log string) bool { return reached[log] }) {
				add(slices.Collect(maps.Keys(consumer.Reads)))
			}
		}
	}

	return slices.Sorted(maps.Keys(reached))
}

// appendWanted appends the events of a decision on a log that a consumer handles.
func appendWanted(events []encodedEvent, consumer *consumerinfo.Description, log string, d *result) []encodedEvent {
	for _, e := range d.events {
		if consumer.Wants(log, e.typ) {
			events = append(events, e)
		}
	}

	return events
}

// noteConsequences adds the reactors and the deadlines that two different decisions affect differently to the tally.
func (r *replay) noteConsequences(t *task, controlResult, candidateResult *result) {
	for i := range r.cfg.App.Consumers {
		consumer := &r.cfg.App.Consumers[i]
		if consumer.Kind != consumerinfo.Reactor || r.tally.reactors[consumer.Name] {
			continue
		}

		controlGets := result{events: appendWanted(nil, consumer, r.cfg.Log.Name, controlResult)}
		candidateGets := result{events: appendWanted(nil, consumer, r.cfg.Log.Name, candidateResult)}
		if !controlGets.equal(&candidateGets) {
			r.tally.reactors[consumer.Name] = true
		}
	}

	for _, deadline := range r.cfg.App.Deadlines {
		for stream := range t.entries {
			if stream.typ.Name != deadline.Type.Name {
				continue
			}

			controlDue := aggregates.DeadlineOf(t.stateAfter(control, controlResult, stream), deadline.Path)
			candidateDue := aggregates.DeadlineOf(t.stateAfter(candidate, candidateResult, stream), deadline.Path)
			if !proto.Equal(controlDue, candidateDue) {
				r.tally.deadlines[deadline.Name()] = true
			}
		}
	}
}

// stateAfter returns the state of one of a task's streams after a decision.
func (t *task) stateAfter(side int, decision *result, stream *entry) any {
	if after, hasChanged := decision.after[stream.stream]; hasChanged {
		return after.State
	}
	if stream == t.entry { // Later events of the batch may have been folded into the entry.
		return t.state[side]
	}

	return stream.snapshot(side).State
}

// hasDeadlines reports whether a log has deadlines.
func (a *Application) hasDeadlines(log string) bool {
	return slices.ContainsFunc(a.Deadlines, func(d aggregates.Deadline) bool { return d.Type.Log() == log })
}

// Consequences names what would follow from the differing decisions, but runs only in a comparison of the whole
// application.
type Consequences struct {
	// Reactors would get other events, and Deadlines would have other times.
	Reactors  []string `json:"reactors"`
	Deadlines []string `json:"deadlines"`
	// ChangeTotals is true if they can cause further commands to the compared streams. The report then has no metrics.
	ChangeTotals bool `json:"changeTotals"`
}

// consequencesOf returns nil if there are none.
func consequencesOf(cfg *Config, totals *tally) *Consequences {
	if len(totals.reactors)+len(totals.deadlines) == 0 {
		return nil
	}

	var targets []string
	for _, consumer := range cfg.App.Consumers {
		if totals.reactors[consumer.Name] {
			targets = append(targets, consumer.Targets...)
		}
	}

	return &Consequences{
		Reactors:     append([]string{}, slices.Sorted(maps.Keys(totals.reactors))...),
		Deadlines:    append([]string{}, slices.Sorted(maps.Keys(totals.deadlines))...),
		ChangeTotals: len(totals.deadlines) > 0 || slices.Contains(cfg.App.reach(targets, false), cfg.Log.Name),
	}
}

// summary returns the sentences with which the report begins.
func (c *Consequences) summary(aggregate string) string {
	var effects []string
	if len(c.Reactors) > 0 {
		effects = append(effects, "wake reactors ("+strings.Join(c.Reactors, ", ")+")")
	}
	if len(c.Deadlines) > 0 {
		effects = append(effects, "move deadlines ("+strings.Join(c.Deadlines, ", ")+")")
	}

	rest := "The totals of " + aggregate + " are complete, but the effects on other aggregates are missing."
	if c.ChangeTotals {
		rest = "They would send further commands to " + aggregate + ", so more decisions may differ, and the " +
			"report has no totals."
	}

	return "INCOMPLETE: the differing decisions would " + strings.Join(effects, " and ") + ", which do not run here. " +
		rest + " To run them, add --whole."
}
