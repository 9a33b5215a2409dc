package replay

import "fmt"

// Thresholds are the limits that a candidate must meet to pass. A nil limit is not checked.
type Thresholds struct {
	// Diff is the largest share of commands that may be decided differently, 0 to 1.
	Diff *float64
	// Slowdown is the largest allowed ratio of the candidate's time to the control's, such as 1.1.
	Slowdown *float64
}

// Verdict is the result of checking the thresholds.
type Verdict struct {
	// MaxDiff and MaxSlowdown repeat the Thresholds that were checked.
	MaxDiff     *float64 `json:"maxDiff,omitempty"`
	MaxSlowdown *float64 `json:"maxSlowdown,omitempty"`
	Passed      bool     `json:"passed"`
	// Reasons explain why the candidate did not pass.
	Reasons []string `json:"reasons"`
}

// Judge checks the thresholds and sets r.Verdict. Without any threshold, there is no verdict.
//
// The candidate is too slow only if the whole confidence interval of the ratio is above the threshold. Whatever the
// thresholds, the candidate fails if:
//   - there was nothing to compare,
//   - a variant did not finish a decision,
//   - a variant is not deterministic, or the control does not repeat its live decisions, or
//   - the candidate panics on more commands than the control.
func (r *Report) Judge(limits Thresholds) {
	if limits.Diff == nil && limits.Slowdown == nil {
		return
	}

	out := &Verdict{MaxDiff: limits.Diff, MaxSlowdown: limits.Slowdown, Reasons: []string{}}
	fail := func(format string, args ...any) { out.Reasons = append(out.Reasons, fmt.Sprintf(format, args...)) }
	if limits.Diff != nil && r.Consequences != nil && r.Consequences.ChangeTotals {
		fail("the share of differences is incomplete, because they affect reactors or deadlines; compare with --whole")
	}

	if r.Commands == 0 {
		fail("no commands could be compared")
	}

	for _, version := range r.Versions {
		if version.Stuck > 0 {
			fail("%s did not finish a decision in time, so not all commands were compared", version.Name)
		}
	}

	if r.Versions[control].Nondeterministic > 0 {
		fail("%s is not deterministic, so the comparison cannot be relied on", r.Control)
	} else if r.Determinism.Differ > 0 {
		fail("%s does not repeat its live decisions, so the comparison cannot be relied on", r.Control)
	}

	controlStats := r.Versions[control]
	candidateStats := r.Versions[candidate]
	if candidateStats.Panics > controlStats.Panics {
		fail("%s panicked on %d commands, and %s on %d",
			candidateStats.Name, candidateStats.Panics, r.Control, controlStats.Panics)
	}

	if candidateStats.Nondeterministic > 0 {
		fail("%s is not deterministic: %d decisions were different when they were repeated",
			candidateStats.Name, candidateStats.Nondeterministic)
	}

	differShare := share(r.Differ, r.Commands)
	if limits.Diff != nil && differShare > *limits.Diff {
		fail("%s %% of the commands are decided differently; at most %s %% are allowed",
			formatDigits(100*differShare), formatDigits(*limits.Diff*100))
	}

	if limits.Slowdown != nil && r.Speed != nil {
		switch {
		case r.Speed.Note != "":
			fail("the speed could not be compared: %s", r.Speed.Note)
		case r.Speed.Ratio.Low > *limits.Slowdown:
			fail("%s takes %.3g times as long as %s (95 %% interval: %.3g to %.3g); at most %.3g is allowed",
				r.Candidate, r.Speed.Ratio.Value, r.Control,
				r.Speed.Ratio.Low, r.Speed.Ratio.High, *limits.Slowdown)
		}
	}

	out.Passed = len(out.Reasons) == 0
	r.Verdict = out
}
