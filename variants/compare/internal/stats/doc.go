// Package stats compares two variants that decided the same commands: by the totals of their decisions (Pairs), and by
// their durations (CompareSpeed). Its functions are pure, and their random numbers come from a seed.
package stats

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// alpha is the share of intervals that miss the true value.
const alpha = 0.05

// The reasons why there is no interval. All of them wrap event.ErrInvalid.
var (
	// ErrTooFew means that there are too few clusters (see Pair) or durations.
	ErrTooFew = fmt.Errorf("%w: too few for an interval", event.ErrInvalid)
	// ErrNoUnits means that the totals cannot be divided, because there are no units.
	ErrNoUnits = fmt.Errorf("%w: no units", event.ErrInvalid)
	// ErrBaseline means that the control's total may be zero or negative, so a difference relative to it has no bounds.
	ErrBaseline = fmt.Errorf("%w: the control is not significantly above zero", event.ErrInvalid)
)

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{event.ErrInvalid}, args...)...)
}

// Interval is a value with its confidence interval.
type Interval struct {
	Value float64 `json:"value"`
	Low   float64 `json:"low"`
	High  float64 `json:"high"`
}
