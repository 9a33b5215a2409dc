package replay

import "fmt"

// Thresholds are the limits that a candidate must keep to pass. Those that are nil are not checked.
type Thresholds struct {
	// Diff is the largest share of commands that may be decided differently, 0 to 1.
	Diff *float64
	// Slowdown is the largest allowed ratio of the candidate's time to the control's, such as 1.1.
	Slowdown *float64
}

// Verdict is the result of checking the thresholds.
type Verdict struct {
	MaxDiff     *float64 `json:"maxDiff,omitempty"`
	MaxSlowdown *float64 `json:"maxSlowdown,omitempty"`
	Passed      bool     `json:"passed"`
	// Reasons explain why the candidate did not pass.
	Reasons []string `json:"reasons"`
}

// Judge checks the thresholds and sets r.Verdict. Without any threshold, there is no verdict.
//
// The candidate also fails if there was nothing to compare, if a version did not finish, if the control is not
// deterministic, if the candidate is not deterministic, or if it panics on more commands than the control. It is too
// slow only if the whole interval of the ratio is above the threshold.
func (r *Report) Judge(t Thresholds) {
	if t.Diff == nil && t.Slowdown == nil {
		return
	}

	v := &Verdict{MaxDiff: t.Diff, MaxSlowdown: t.Slowdown, Reasons: []string{}}
	fail := func(format string, args ...any) { v.Reasons = append(v.Reasons, fmt.Sprintf(format, args...)) }
	if r.Commands == 0 {
		fail("no commands could be compared")
	}

	for _, version := range r.Versions {
		if version.Stuck > 0 {
			fail("%s did not finish a decision in time, so not all commands were compared", version.Name)
		}
	}

	if !r.Deterministic {
		fail("%s is not deterministic, so the comparison cannot be relied on", r.Control)
	}

	if c, old := r.Versions[candidate], r.Versions[control].Panics; c.Panics > old {
		fail("%s panicked on %d commands, and %s on %d", c.Name, c.Panics, r.Control, old)
	}

	if c := r.Versions[candidate]; c.Nondeterministic > 0 {
		fail("%s is not deterministic: %d decisions were different when they were repeated", c.Name, c.Nondeterministic)
	}

	if s := share(r.Differ, r.Commands); t.Diff != nil && s > *t.Diff {
		fail("%s %% of the commands are decided differently; at most %s %% are allowed",
			digits(100*s), digits(100**t.Diff))
	}

	if t.Slowdown != nil && r.Speed != nil {
		switch {
		case r.Speed.Note != "":
			fail("the speed could not be compared: %s", r.Speed.Note)
		case r.Speed.Ratio.Low > *t.Slowdown:
			fail("%s takes %.3g times as long as %s (95 %% interval: %.3g to %.3g); at most %.3g is allowed",
				r.Candidate, r.Speed.Ratio.Value, r.Control,
				r.Speed.Ratio.Low, r.Speed.Ratio.High, *t.Slowdown)
		}
	}

	v.Passed = len(v.Reasons) == 0
	r.Verdict = v
}
