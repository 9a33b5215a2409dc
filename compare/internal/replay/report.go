package replay

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/compare/internal/stats"
)

// Report is the result of a comparison. docs/compare.md explains its fields.
type Report struct {
	Aggregate string `json:"aggregate"`
	Control   string `json:"control"`
	Candidate string `json:"candidate"`
	// Mode is "live" if each command was decided on the state that was live, or "diverge".
	Mode string `json:"mode"`
	// Commands is the number of commands that were compared, which is Agree + Differ.
	Commands int64 `json:"commands"`
	Agree    int64 `json:"agree"`
	Differ   int64 `json:"differ"`
	// Deterministic is false if a decision of the control differed from the live one, or from its own repetition. In
	// that case, nothing else in the report can be relied on.
	Deterministic bool         `json:"deterministic"`
	Determinism   Determinism  `json:"determinism"`
	Differences   []Difference `json:"differences"`
	Metrics       []Effect     `json:"metrics"`
	// Speed is nil if a version was excluded because a decision did not finish.
	Speed    *Speed    `json:"speed"`
	Versions []Version `json:"versions"`
	Range    Range     `json:"range"`
	// Skipped are commands in the range that were not compared, by reason.
	Skipped map[string]int64 `json:"skipped"`
	// Verdict is nil if there were no thresholds.
	Verdict *Verdict `json:"verdict,omitempty"`
}

// Determinism compares the control's decisions in the replay with those that it made live.
type Determinism struct {
	// Checked is the number of decisions that the control made live; Differ is how many of them were different in the
	// replay.
	Checked int64 `json:"checked"`
	Differ  int64 `json:"differ"`
	// Examples have the live decision in Control, and the one from the replay in Candidate.
	Examples []Example `json:"examples"`
}

// Version reports how a variant behaved.
type Version struct {
	Name     string `json:"name"`
	Accepted int64  `json:"accepted"`
	Rejected int64  `json:"rejected"`
	// Panics are also counted in Rejected, because the processor rejects such commands.
	Panics int64 `json:"panics"`
	// Nondeterministic is the number of decisions that were different when they were repeated. Not every decision is
	// repeated.
	Nondeterministic int64 `json:"nondeterministic"`
	// Stuck is the number of decisions that did not finish within the budget. After the first, the version is
	// excluded. It can be more than one because partitions are replayed in parallel.
	Stuck    int64               `json:"stuck"`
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
	// Relative is the difference divided by Control; nil if that is not above zero.
	Relative *stats.Interval `json:"relative"`
	// Note explains why there is no interval; empty if there is one.
	Note string `json:"note,omitempty"`
}

// Range describes which part of the requested history was compared.
type Range struct {
	From *time.Time `json:"from"`
	To   *time.Time `json:"to"`
	// First and Last are the times at which the first and the last compared command were decided.
	First *time.Time `json:"first"`
	Last  *time.Time `json:"last"`
	// Expired is the number of commands in the range that no longer exist, although their events do. Expired commands
	// without events leave no trace. Covered is the share of commands with events that still exist. Since is the time
	// from which all commands exist.
	Expired int64      `json:"expired"`
	Covered float64    `json:"covered"`
	Since   *time.Time `json:"since"`
	// Lost is how many of the expired commands were lost with their topic.
	Lost int64 `json:"lost,omitempty"`
	// Streams is the number of streams with a compared command. Folded is the number of events that were folded into
	// states.
	Streams int64 `json:"streams"`
	Folded  int64 `json:"folded"`
}

func newReport(cfg *Config, t *tally) *Report {
	r := &Report{
		Aggregate:     cfg.Type.Name,
		Control:       cfg.Control,
		Candidate:     cfg.Candidate,
		Mode:          "live",
		Commands:      t.commands,
		Agree:         t.agree,
		Differ:        t.differ,
		Deterministic: t.strayed == 0 && t.versions[control].unstable == 0,
		Determinism:   Determinism{Checked: t.checked, Differ: t.strayed, Examples: append([]Example{}, t.strays...)},
		Differences:   t.differences.sorted(t.commands),
		Skipped:       t.skipped,
	}
	if cfg.Diverge {
		r.Mode = "diverge"
	}
	if t.uncompared > 0 {
		r.Skipped["version_left_behind"] = t.uncompared
	}

	for i, name := range []string{cfg.Control, cfg.Candidate} {
		v := &t.versions[i]
		out := Version{
			Name:             name,
			Accepted:         v.accepted,
			Rejected:         v.rejected,
			Panics:           v.panics,
			Nondeterministic: v.unstable,
			Stuck:            v.stuck,
		}
		for what, e := range map[string]*Example{
			"panic":            v.panic,
			"stuck":            v.stuckAt,
			"nondeterministic": v.unstableAt,
		} {
			if e != nil {
				if out.Examples == nil {
					out.Examples = map[string]*Example{}
				}

				out.Examples[what] = e
			}
		}

		r.Versions = append(r.Versions, out)
	}

	r.Metrics = []Effect{}
	for i, m := range cfg.Metrics {
		r.Metrics = append(r.Metrics, effect(m, t.metrics[i], t.streams))
	}

	at := func(t time.Time) *time.Time {
		if t.IsZero() {
			return nil
		}

		return &t
	}
	r.Range = Range{
		From:    at(cfg.From),
		To:      at(cfg.To),
		First:   at(t.first),
		Last:    at(t.last),
		Expired: t.expired,
		Lost:    t.lost,
		Covered: 1,
		Since:   at(t.since),
		Streams: t.streams,
		Folded:  t.folded,
	}
	if t.expired > 0 {
		r.Range.Covered = float64(t.changing) / float64(t.changing+t.expired)
	}

	return r
}

// effect compares a metric, based on its sums over all streams.
func effect(m Metric, all stats.Sums, streams int64) Effect {
	e := Effect{Name: m.Name, Title: m.Title, Unit: m.Unit, Rate: m.Rate, Streams: streams}
	by := 1.0
	if m.Rate {
		if all.Sum[1] > 0 && all.Sum[3] > 0 {
			e.Control = all.Sum[0] / all.Sum[1]
			e.Candidate = all.Sum[2] / all.Sum[3]
		}
	} else {
		e.Control = all.Sum[0]
		e.Candidate = all.Sum[2]
		by = float64(streams)
	}

	d := e.Candidate - e.Control
	e.Difference = stats.Interval{Value: d, Low: d, High: d}
	all.N = streams
	pairs := all.Pairs()
	absolute, err := pairs.Absolute()
	if err != nil {
		e.Note = why(err)
		return e
	}

	e.Difference = stats.Interval{Value: d, Low: absolute.Low * by, High: absolute.High * by}
	if relative, err := pairs.Relative(); err == nil {
		e.Relative = &relative
	}

	return e
}

func why(err error) string {
	switch {
	case errors.Is(err, stats.ErrTooFew):
		return "no interval: fewer than two streams"
	case errors.Is(err, stats.ErrNoUnits):
		return "no interval: nothing to count"
	}

	return err.Error()
}

// reasons returns the reasons why commands were skipped, sorted.
func (r *Report) reasons() []string { return slices.Sorted(maps.Keys(r.Skipped)) }
