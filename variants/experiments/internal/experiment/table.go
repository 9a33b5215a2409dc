package experiment

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// WriteTable prints the report as text: the verdict and its reasons, followed by the numbers.
func (r *Report) WriteTable(w io.Writer) error {
	fmt.Fprintf(w, "%s: %s\n", r.Experiment, r.period())
	if r.Plan.Hypothesis != "" {
		fmt.Fprintln(w, r.Plan.Hypothesis)
	}

	fmt.Fprintf(w, "\n%s: %s\n", r.Verdict, r.Summary)
	for _, reason := range r.Reasons {
		fmt.Fprintf(w, "  %s: %s\n", reason.Code, reason.Detail)
	}

	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintf(tw, "\n\t%s\t%s\tDIFFERENCE\tINTERVAL\n", r.Plan.Control, r.Plan.Candidate)
	fmt.Fprintf(tw, "units\t%d\t%d\t\t%d crossed\n", r.Control, r.Candidate, r.Crossed)
	for _, m := range r.Metrics {
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\n", m.Metric.Name, m.Text.Control, m.Text.Candidate, m.Text.Difference,
			m.Text.Interval)
	}

	return tw.Flush()
}

// summary returns the verdict as a sentence.
func (r *Report) summary() string {
	switch {
	case r.Verdict == Better:
		return fmt.Sprintf("%s is better than %s.", r.Plan.Candidate, r.Plan.Control)
	case r.Verdict == Worse:
		return fmt.Sprintf("%s is worse than %s.", r.Plan.Candidate, r.Plan.Control)
	case r.Verdict == Blocked:
		return "The numbers cannot be trusted. Find the cause before you draw conclusions from them."
	case r.Status == Defined:
		return "The experiment has not been started."
	case r.Status == Stopped:
		return "The experiment was stopped before it showed a difference. The intervals show which effects are " +
			"possible."
	}

	return "It is too early to tell."
}

// period describes when the experiment ran.
func (r *Report) period() string {
	const layout = "2006-01-02 15:04:05Z"
	at := func(t *time.Time) string { return t.UTC().Format(layout) }
	switch {
	case r.StartedAt == nil:
		return "not started"
	case r.StoppedAt == nil:
		return "running since " + at(r.StartedAt)
	}

	return strings.TrimSpace(fmt.Sprintf("ran from %s to %s. %s", at(r.StartedAt), at(r.StoppedAt), r.StopReason))
}

// Format returns a mean of the metric as text.
func (m Metric) Format(mean float64) string {
	if m.Kind == Conversion {
		return fmt.Sprintf("%.2f %%", 100*mean)
	}

	return formatNumber(mean)
}

// formatNumber formats a number with at most two decimals, or two significant digits below 1, and never with an
// exponent.
func formatNumber(v float64) string {
	decimals := 2
	if a := math.Abs(v); a > 0 && a < 1 {
		decimals = 1 - int(math.Floor(math.Log10(a)))
	}

	return strings.TrimSuffix(strings.TrimRight(strconv.FormatFloat(v, 'f', decimals, 64), "0"), ".")
}

func formatSigned(v float64) string {
	if v > 0 {
		return "+" + formatNumber(v)
	}

	return formatNumber(v)
}

// Change returns the difference and its interval as text. They are in percent of the control's mean if that mean is
// above zero, and absolute otherwise.
func (c Comparison) Change() (difference, interval string) {
	estimate, format := c.Difference, formatSigned
	if c.Relative != nil {
		estimate = c.Relative
		format = func(v float64) string { return fmt.Sprintf("%+.2f %%", 100*v) }
	}

	if estimate == nil {
		return "–", "too early"
	}

	return format(estimate.Value), format(estimate.Low) + " to " + format(estimate.High)
}
