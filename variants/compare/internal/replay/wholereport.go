package replay

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/stats"
)

// Whole contains the results that only a comparison of the whole application has.
type Whole struct {
	// Logs are those that were replayed.
	Logs []string `json:"logs"`
	// Served contains the variants that were the default in the range.
	Served []string `json:"served"`
	// Streams has an element for each aggregate type with streams.
	Streams []FinalStates `json:"streams"`
	// Unresponsive counts, for each subscriber and outbound topic, the sagas in which it would have got other events.
	Unresponsive map[string]int64 `json:"unresponsive"`
	// DeadJobs counts the steps of sagas that have failed under the control, and under the candidate.
	DeadJobs [2]int64 `json:"deadJobs"`
}

// FinalStates compares the streams of an aggregate type at the end.
type FinalStates struct {
	Aggregate string `json:"aggregate"`
	// Count is the number of streams that were compared, and Erased that of the others.
	Count  int64 `json:"count"`
	Erased int64 `json:"erased"`
	// Differ counts those whose states differ between the variants.
	Differ   int64          `json:"differ"`
	Examples []StateExample `json:"examples"`
	// NotReproduced counts those whose state under the control is not that of the log. In their examples, Candidate
	// contains the state in the log.
	NotReproduced         int64          `json:"notReproduced"`
	NotReproducedExamples []StateExample `json:"notReproducedExamples"`
}

// StateExample is a stream with two final states. They are nil if the application has personal data.
type StateExample struct {
	Stream    string          `json:"stream"`
	Control   json.RawMessage `json:"control,omitempty"`
	Candidate json.RawMessage `json:"candidate,omitempty"`
	// Cause is the first decision from which the difference follows. It is nil if it has not been kept.
	Cause *Example `json:"cause,omitempty"`

	rank causeID
}

// Month contains the values of a metric for the decisions whose effective time is in a month, in UTC.
type Month struct {
	Month     string  `json:"month"`
	Control   float64 `json:"control"`
	Candidate float64 `json:"candidate"`
}

// wholeTally contains the results of a comparison of the whole application so far.
type wholeTally struct {
	*tally
	cfg *Config
	// months contains the sums of each metric, by the number of the month. before contains those before the range.
	months map[int][]sums
	before []float64

	deadJobs [2]int64
	outward  map[string]int64
	served   map[string]bool
	// repeatable is the size of whole.accepted.
	repeatable int

	causes    map[causeID]*keptCause
	lastCause causeID
	// tainted counts the streams that have a cause.
	tainted int
}

func newWholeTally(cfg *Config) *wholeTally {
	return &wholeTally{
		tally:   newTally(0),
		cfg:     cfg,
		months:  map[int][]sums{},
		before:  make([]float64, len(cfg.Metrics)),
		served:  map[string]bool{},
		outward: map[string]int64{},
		causes:  map[causeID]*keptCause{},
	}
}

// addToMetrics measures a decision of a runtime on a stream of a type.
func (t *wholeTally) addToMetrics(side int, d *decided, typ *aggregates.Type, isFromOutside bool) {
	commandType, _ := typ.CommandOf(d.command.Type)
	decision := measured{
		Decision: Decision{Command: d.command, Body: d.body, Rejected: d.rejected, Code: d.code, Events: d.bodies},
		typ:      typ, isTransaction: commandType.Transaction, isFromOutside: isFromOutside,
	}
	t.measure(side, &decision, d.command.Time, d.command.Time.Before(t.cfg.EffectiveFrom))
}

// addFolded counts recorded events under both variants.
func (t *wholeTally) addFolded(past *pastDecision) {
	t.folded += int64(len(past.events))
	if len(past.events) == 0 {
		return
	}

	first := &past.events[0]
	decision := measured{
		Decision: Decision{Command: past.command, Events: past.bodies},
		typ:      past.log.Member(first.Aggregate), isTransaction: first.Transaction.Type != "",
	}
	for side := range t.variants {
		t.measure(side, &decision, past.at.effective, !t.cfg.inRange(past.at))
	}
}

// measured is a decision, with what determines the metrics that count it.
type measured struct {
	Decision
	typ                          *aggregates.Type
	isTransaction, isFromOutside bool
}

// counts reports whether a metric counts a decision. One without an aggregate type counts the commands from outside.
func (m *Metric) counts(d *measured, logs []*aggregates.Type) bool {
	if m.Aggregate == "" {
		return d.isFromOutside
	}

	return m.Aggregate == d.typ.Name || (d.isTransaction && aggregates.LogOf(logs, m.Aggregate).Name == d.typ.Log())
}

func (t *wholeTally) measure(side int, d *measured, effective time.Time, isBeforeRange bool) {
	var month []sums
	for i := range t.cfg.Metrics {
		metric := &t.cfg.Metrics[i]
		if !metric.counts(d, t.cfg.App.Logs) {
			continue
		}

		value, units := metric.Of(&d.Decision)
		switch {
		case value == 0 && units == 0:
		case isBeforeRange && side == control:
			t.before[i] += value
		case !isBeforeRange:
			if month == nil {
				month = t.monthOf(effective)
			}

			month[i][2*side] += value
			month[i][2*side+1] += units
		}
	}
}

const monthsPerYear = 12

func (t *wholeTally) monthOf(effective time.Time) []sums {
	year, month, _ := effective.UTC().Date()
	number := year*monthsPerYear + int(month-time.January)
	if t.months[number] == nil {
		t.months[number] = make([]sums, len(t.cfg.Metrics))
	}

	return t.months[number]
}

// valuesOf returns the values of a metric with some sums.
func (m *Metric) valuesOf(s sums) (controlValue, candidateValue float64) {
	if !m.Rate {
		return s[0], s[2]
	}

	return s[0] / max(s[1], 1), s[2] / max(s[3], 1)
}

// effect returns the totals and the months of the metric with an index. It leaves out the months without decisions that
// it counts.
func (t *wholeTally) effect(i int) Effect {
	metric := &t.cfg.Metrics[i]
	effect := Effect{
		Name: metric.Name, Title: metric.Title, Unit: metric.Unit, Rate: metric.Rate, Before: t.before[i],
		Note: "no interval: sagas connect the streams",
	}

	var total sums
	for _, number := range slices.Sorted(maps.Keys(t.months)) {
		added := t.months[number][i]
		if added == (sums{}) {
			continue
		}

		month := Month{Month: fmt.Sprintf("%04d-%02d", number/monthsPerYear, number%monthsPerYear+1)}
		month.Control, month.Candidate = metric.valuesOf(added)
		effect.Months = append(effect.Months, month)
		for j := range total {
			total[j] += added[j]
		}
	}

	effect.Control, effect.Candidate = metric.valuesOf(total)
	difference := effect.Candidate - effect.Control
	effect.Difference = stats.Interval{Value: difference, Low: difference, High: difference}
	return effect
}

// report compares the final states.
func (w *whole) report(logs []string) (*Report, error) {
	byType := map[string]*FinalStates{}
	err := w.worlds.each(func(typ *aggregates.Type, flags streamFlags, decode func() *worldStream) {
		if byType[typ.Name] == nil {
			byType[typ.Name] = &FinalStates{
				Aggregate: typ.Name, Examples: []StateExample{}, NotReproducedExamples: []StateExample{},
			}
		}

		w.addFinal(byType[typ.Name], flags, decode)
	})
	if err != nil {
		return nil, err
	}

	totals := w.tally
	totals.agree = totals.commands - totals.differ
	summary := &Whole{Logs: logs, Streams: []FinalStates{}, Unresponsive: totals.outward, DeadJobs: totals.deadJobs}
	summary.Served = append([]string{}, slices.Sorted(maps.Keys(totals.served))...)
	for _, name := range slices.Sorted(maps.Keys(byType)) {
		summary.Streams = append(summary.Streams, *byType[name])
		totals.streams += byType[name].Count
		totals.checked += byType[name].Count
		totals.mismatches += byType[name].NotReproduced
	}

	report := newReport(w.cfg, nil, totals.tally)
	report.Mode = "whole"
	report.Whole = summary
	report.Differences = totals.differences.sorted(int64(totals.lastCause))
	for i := range w.cfg.Metrics {
		report.Metrics = append(report.Metrics, totals.effect(i))
	}

	return report, nil
}

// addFinal counts a stream. The examples of differences are those with the earliest causes that have been kept.
func (w *whole) addFinal(final *FinalStates, flags streamFlags, decode func() *worldStream) {
	if flags&hasErasure != 0 {
		final.Erased++
		return
	}

	final.Count++
	newExample := func(stream *worldStream, other int) StateExample {
		return StateExample{
			Stream:    stream.address.String(),
			Control:   w.render(stream.typ, stream.snapshots[control].State),
			Candidate: w.render(stream.typ, stream.snapshots[other].State),
		}
	}

	if flags&liveDiffers != 0 {
		final.NotReproduced++
		if len(final.NotReproducedExamples) < w.cfg.Examples {
			final.NotReproducedExamples = append(final.NotReproducedExamples, newExample(decode(), live))
		}
	}

	if flags&candidateDiffers == 0 {
		return
	}

	final.Differ++
	stream := decode()
	kept := w.tally.causes[stream.cause]
	rank := stream.cause
	if kept == nil {
		rank = math.MaxInt64
	}

	at, _ := slices.BinarySearchFunc(final.Examples, rank, func(e StateExample, rank causeID) int {
		return cmp.Or(cmp.Compare(e.rank, rank), -1)
	})
	if at >= w.cfg.Examples {
		return
	}

	example := newExample(stream, candidate)
	example.rank = rank
	if kept != nil {
		example.Cause = &kept.example
	}

	final.Examples = slices.Insert(final.Examples, at, example)
	final.Examples = final.Examples[:min(len(final.Examples), w.cfg.Examples)]
}
