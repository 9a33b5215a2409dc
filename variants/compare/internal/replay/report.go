package replay

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/variants/compare/internal/stats"
)

// Report is the result of a comparison. docs/reference/compare.md explains its fields.
type Report struct {
	Aggregate string `json:"aggregate"`
	Control   string `json:"control"`
	Candidate string `json:"candidate"`
	// Mode is "live" if each command was decided on the state that was live, "diverge" or "whole".
	Mode string `json:"mode"`
	// Consequences is nil unless differing decisions affect reactors or deadlines that have not run.
	Consequences *Consequences `json:"consequences,omitempty"`
	// Whole is nil in other modes.
	Whole *Whole `json:"whole,omitempty"`
	// Commands is the number of commands that were compared, which is Agree + Differ.
	Commands int64 `json:"commands"`
	Agree    int64 `json:"agree"`
	Differ   int64 `json:"differ"`
	// Ignored is nil if no fields were ignored.
	Ignored *Ignored `json:"ignored,omitempty"`
	// Deterministic is false if a decision of the control differed from the live decision, or from its own repetition.
	// In that case, nothing else in the report can be relied on.
	Deterministic bool         `json:"deterministic"`
	Determinism   Determinism  `json:"determinism"`
	Differences   []Difference `json:"differences"`
	Metrics       []Effect     `json:"metrics"`
	// Speed is nil if a variant was excluded because a decision did not finish.
	Speed    *Speed    `json:"speed"`
	Versions []Version `json:"versions"`
	Range    Range     `json:"range"`
	// Skipped are commands in the range that were not compared, by reason.
	Skipped map[string]int64 `json:"skipped"`
	// Verdict is nil if there were no thresholds.
	Verdict *Verdict `json:"verdict,omitempty"`
}

// Ignored reports the differences that Config.Ignore has left out.
type Ignored struct {
	// Fields are the full names of the ignored fields, such as "order.v1.OrderPaid.shipping", sorted.
	Fields []string `json:"fields"`
	// Commands is the number of commands whose decisions differ only in these fields. They are part of Report.Agree.
	Commands int64 `json:"commands"`
	// Live is the number of the control's decisions that differ from its live decisions only in these fields. They are
	// part of Determinism.Checked, but not of Determinism.Differ.
	Live int64 `json:"live"`
}

// Determinism compares the control's decisions in the replay with the decisions that it made live.
type Determinism struct {
	// Checked is the number of decisions that the control made live. Differ is the number of these decisions that were
	// different in the replay.
	Checked int64 `json:"checked"`
	Differ  int64 `json:"differ"`
	// Unattributed is the number of live decisions that were not checked, because their variant is not known.
	Unattributed int64 `json:"unattributed"`
	// Examples contain the live decision in Control, and the replayed decision in Candidate.
	Examples []Example `json:"examples"`
}

// Version reports how one variant behaved in the replay. It is not related to the version of a stream.
type Version struct {
	Name     string `json:"name"`
	Accepted int64  `json:"accepted"`
	Rejected int64  `json:"rejected"`
	// Panics are also counted in Rejected, because the processor rejects such commands.
	Panics int64 `json:"panics"`
	// Nondeterministic is the number of decisions that were different when they were repeated. Not every decision is
	// repeated.
	Nondeterministic int64 `json:"nondeterministic"`
	// Stuck is the number of decisions that did not finish within the budget. After the first such decision, the
	// variant is excluded. Stuck can be more than 1, because partitions are replayed in parallel.
	Stuck int64 `json:"stuck"`
	// Examples contains at most one example for each of the keys "panic", "stuck" and "nondeterministic".
	Examples map[string]*Example `json:"examples,omitempty"`
}

// Effect is the candidate's effect on a metric.
type Effect struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	Unit  string `json:"unit,omitempty"`
	Rate  bool   `json:"rate,omitempty"`
	// Streams is the number of streams, which the interval assumes to be independent of each other.
	Streams int64 `json:"streams"`
	// Control and Candidate are totals, or rates if Rate is set. Difference is Candidate − Control with its 95 %
	// interval.
	Control    float64        `json:"control"`
	Candidate  float64        `json:"candidate"`
	Difference stats.Interval `json:"difference"`
	// Relative is the difference divided by Control, with its 95 % interval. It is nil if Control is not
	// significantly above zero, or if the candidate's value is zero in all streams.
	Relative *stats.Interval `json:"relative"`
	// Note explains why there is no interval. It is empty if there is an interval.
	Note string `json:"note,omitempty"`
	// Months, and the total of the events Before the range, exist only in the mode "whole".
	Months []Month `json:"months,omitempty"`
	Before float64 `json:"before,omitempty"`
}

// Range describes which part of the requested history was compared.
type Range struct {
	// From and To are the requested limits. Nil means no limit.
	From *time.Time `json:"from"`
	To   *time.Time `json:"to"`
	// First and Last are the times at which the first and the last compared command were decided.
	First *time.Time `json:"first"`
	Last  *time.Time `json:"last"`
	// The following four fields are the same for the effective times.
	EffectiveFrom  *time.Time `json:"effectiveFrom"`
	EffectiveTo    *time.Time `json:"effectiveTo"`
	EffectiveFirst *time.Time `json:"effectiveFirst"`
	EffectiveLast  *time.Time `json:"effectiveLast"`
	// Expired is the number of commands in the range that no longer exist, although their events do. Expired commands
	// without events leave no trace.
	Expired int64 `json:"expired"`
	// Covered is the share of commands that still exist, among the commands that led to events.
	Covered float64 `json:"covered"`
	// Since is the time from which all commands exist. It is nil if no command has been deleted.
	Since *time.Time `json:"since"`
	// Lost is the number of expired commands that were lost with their topic.
	Lost int64 `json:"lost,omitempty"`
	// Streams is the number of streams with a compared command. Folded is the number of events that were folded into
	// states.
	Streams int64 `json:"streams"`
	Folded  int64 `json:"folded"`
}

// HasEffectiveTimes reports whether the effective times of the commands span another period than their decisions, as
// after an import.
func (r Range) HasEffectiveTimes() bool {
	return r.First != nil && (!r.EffectiveFirst.Equal(*r.First) || !r.EffectiveLast.Equal(*r.Last))
}

func newReport(cfg *Config, ignored ignoredFields, totals *tally) *Report {
	report := &Report{
		Aggregate:     cfg.Type.Name,
		Control:       cfg.Control,
		Candidate:     cfg.Candidate,
		Mode:          "live",
		Commands:      totals.commands,
		Agree:         totals.agree,
		Differ:        totals.differ,
		Deterministic: totals.mismatches == 0 && totals.variants[control].unstable == 0,
		Determinism: Determinism{
			Checked:      totals.checked,
			Differ:       totals.mismatches,
			Unattributed: totals.unattributed,
			Examples:     append([]Example{}, totals.mismatchExamples...),
		},
		Differences: totals.differences.sorted(totals.commands),
		Skipped:     totals.skipped,
	}
	if cfg.Diverge {
		report.Mode = "diverge"
	}
	if totals.uncompared > 0 {
		report.Skipped["version_left_behind"] = totals.uncompared
	}

	if len(ignored) > 0 {
		report.Ignored = &Ignored{
			Fields:   ignored.names(),
			Commands: totals.ignoredDifferences,
			Live:     totals.ignoredMismatches,
		}
	}

	report.Versions = []Version{
		totals.variants[control].report(cfg.Control),
		totals.variants[candidate].report(cfg.Candidate),
	}

	report.Metrics = []Effect{}
	report.Range = Range{
		From:           timeOrNil(cfg.From),
		To:             timeOrNil(cfg.To),
		First:          timeOrNil(totals.decided.first),
		Last:           timeOrNil(totals.decided.last),
		EffectiveFrom:  timeOrNil(cfg.EffectiveFrom),
		EffectiveTo:    timeOrNil(cfg.EffectiveTo),
		EffectiveFirst: timeOrNil(totals.effective.first),
		EffectiveLast:  timeOrNil(totals.effective.last),
		Expired:        totals.expired,
		Lost:           totals.lost,
		Covered:        1,
		Since:          timeOrNil(totals.since),
		Streams:        totals.streams,
		Folded:         totals.folded,
	}
	if totals.expired > 0 {
		report.Range.Covered = float64(totals.withEvents) / float64(totals.withEvents+totals.expired)
	}

	return report
}

// timeOrNil returns nil for the zero time.
func timeOrNil(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}

	return &t
}

// report converts the tally of a variant into its form in the Report.
func (v *variantTally) report(name string) Version {
	out := Version{
		Name:             name,
		Accepted:         v.accepted,
		Rejected:         v.rejected,
		Panics:           v.panics,
		Nondeterministic: v.unstable,
		Stuck:            v.stuck,
	}

	examples := map[string]*Example{
		"panic":            v.panicExample,
		"stuck":            v.stuckExample,
		"nondeterministic": v.unstableExample,
	}
	maps.DeleteFunc(examples, func(_ string, example *Example) bool { return example == nil })
	if len(examples) > 0 {
		out.Examples = examples
	}

	return out
}

// newEffect compares a metric, based on its sums over all streams.
func newEffect(metric Metric, all stats.Sums, streams int64) Effect {
	out := Effect{Name: metric.Name, Title: metric.Title, Unit: metric.Unit, Rate: metric.Rate, Streams: streams}
	controlTotal := all.Sum[0]
	controlUnits := all.Sum[1]
	candidateTotal := all.Sum[2]
	candidateUnits := all.Sum[3]
	scale := 1.0 // converts the interval of the mean per stream into an interval of the total
	if metric.Rate {
		if controlUnits > 0 && candidateUnits > 0 {
			out.Control = controlTotal / controlUnits
			out.Candidate = candidateTotal / candidateUnits
		}
	} else {
		out.Control = controlTotal
		out.Candidate = candidateTotal
		scale = float64(streams)
	}

	difference := out.Candidate - out.Control
	out.Difference = stats.Interval{Value: difference, Low: difference, High: difference}
	all.N = streams
	pairs := all.Pairs()
	absolute, err := pairs.Absolute()
	if err != nil {
		out.Note = explainNoInterval(err)
		return out
	}

	out.Difference = stats.Interval{Value: difference, Low: absolute.Low * scale, High: absolute.High * scale}
	if relative, err := pairs.Relative(); err == nil {
		out.Relative = &relative
	}

	return out
}

// explainNoInterval converts an error of package stats into the text of Effect.Note.
func explainNoInterval(err error) string {
	switch {
	case errors.Is(err, stats.ErrTooFew):
		return "no interval: fewer than two streams"
	case errors.Is(err, stats.ErrNoUnits):
		return "no interval: nothing to count"
	}

	return err.Error()
}

// skipReasons returns the reasons why commands were skipped, sorted.
func (r *Report) skipReasons() []string { return slices.Sorted(maps.Keys(r.Skipped)) }
