package experiment

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/terminal"
)

// WriteTable prints the report as text: the verdict and its reasons, followed by the numbers.
func (r *Report) WriteTable(w io.Writer) error {
	fmt.Fprintf(w, "%s: %s\n", r.Experiment, r.period())
	if r.Plan.Hypothesis != "" {
		fmt.Fprintln(w, "Hypothesis:", terminal.OneLine(r.Plan.Hypothesis)) // Without the label, it could be a verdict.
	}

	fmt.Fprintf(w, "\n%s: %s\n", r.Verdict, r.Summary)
	for _, reason := range r.Reasons {
		fmt.Fprintf(w, "  %s: %s\n", reason.Code, reason.Detail)
	}

	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintf(tw, "\n\t%s\t%s\tDIFFERENCE\tRELATIVE\n", r.Plan.Control, r.Plan.Candidate)
	fmt.Fprintf(tw, "units\t%d\t%d\t%d crossed\t\n", r.Control, r.Candidate, r.Crossed)
	for _, m := range r.Metrics {
		cells := []string{m.Metric.Name, m.Text.Control, m.Text.Candidate, m.Text.Difference, m.Text.Relative}
		if m.PValue != nil {
			cells = append(cells, m.Text.PValue)
		}

		fmt.Fprintln(tw, strings.Join(cells, "\t"))
	}

	for _, m := range r.Metrics {
		if m.Metric.Cap != 0 {
			fmt.Fprintf(tw, "%s is capped at %s, which affects %d units of %s and %d of %s.\n", m.Metric.Name,
				formatNumber(m.Metric.Cap), m.Control.Capped, r.Plan.Control, m.Candidate.Capped, r.Plan.Candidate)
		}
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
	case r.Test == FixedHorizon:
		return "The experiment has reached its planned end without a significant difference. The intervals show " +
			"which effects are possible."
	case r.Status == Stopped:
		return "The experiment was stopped before it showed a difference. The intervals show which effects are " +
			"possible."
	}

	return "It is too early to tell."
}

// period describes when the experiment ran.
func (r *Report) period() string {
	switch {
	case r.StartedAt == nil:
		return "not started"
	case r.StoppedAt == nil:
		return "running since " + formatTime(r.StartedAt)
	}

	period := fmt.Sprintf("ran from %s to %s. %s", formatTime(r.StartedAt), formatTime(r.StoppedAt), r.StopReason)
	return terminal.OneLine(period) // A line break in the reason could imitate a verdict.
}

func formatTime(t *time.Time) string { return t.UTC().Format("2006-01-02 15:04:05Z") }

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

// figures returns the numbers of the comparison as text.
func (c *Comparison) figures() Figures {
	figures := Figures{
		Control:    c.Metric.Format(c.Control.Mean),
		Candidate:  c.Metric.Format(c.Candidate.Mean),
		Difference: "too early",
		Relative:   "–",
	}

	switch {
	case c.Difference != nil && c.Metric.Kind == Conversion:
		figures.Difference = c.Difference.formatHundredths("points")
	case c.Difference != nil:
		figures.Difference = c.Difference.format()
	}
	if c.Relative != nil {
		figures.Relative = c.Relative.formatHundredths("%")
	}
	if c.PValue != nil {
		figures.PValue = fmt.Sprintf("p = %.2g", *c.PValue)
	}

	return figures
}

// format formats an interval, such as "+2.07 (+1.04 to +3.1)".
func (i *Interval) format() string {
	return fmt.Sprintf("%s (%s to %s)", formatSigned(i.Value), formatSigned(i.Low), formatSigned(i.High))
}

// formatHundredths formats an interval in percent or in percentage points, such as "-0.82 points (-1.33 to -0.31)".
func (i *Interval) formatHundredths(unit string) string {
	return fmt.Sprintf("%+.2f %s (%+.2f to %+.2f)", 100*i.Value, unit, 100*i.Low, 100*i.High)
}

// describe returns the difference as the detail of a Reason.
func (c *Comparison) describe() string {
	text := c.Metric.Name + ": " + c.Text.Difference
	if c.Relative != nil {
		text += fmt.Sprintf(", which is %+.2f %%", 100*c.Relative.Value)
	}
	if c.PValue != nil {
		text += "; " + c.Text.PValue
	}

	return text
}
