package replay

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/cqrsflow/cqrsflow/internal/base/terminal"
)

// Table prints the report as text: whether it can be relied on, the differences, the metrics, the speed and the
// verdict.
func (r *Report) Table(w io.Writer) error {
	fmt.Fprintf(w, "%s: %s (control) and %s (candidate), %s commands of %s streams",
		r.Aggregate, r.Control, r.Candidate, formatCount(r.Commands), formatCount(r.Range.Streams))
	if r.Range.First != nil {
		fmt.Fprintf(w, ", decided %s to %s", formatTime(r.Range.First), formatTime(r.Range.Last))
	}
	if r.Range.HasEffectiveTimes() {
		fmt.Fprintf(w, ", effective %s to %s", formatTime(r.Range.EffectiveFirst), formatTime(r.Range.EffectiveLast))
	}
	if r.Mode == "diverge" {
		fmt.Fprint(w, ", each variant continuing from its own decisions")
	}

	if r.Whole != nil {
		fmt.Fprintf(w, "\n%s", r.Whole.scope())
	}
	if r.Consequences != nil {
		fmt.Fprintf(w, "\n\n%s", r.Consequences.summary(r.Aggregate))
	}

	fmt.Fprintf(w, "\n\n%s\n", r.determinismSummary())
	for _, s := range r.warnings() {
		fmt.Fprintln(w, s)
	}

	if r.Ignored != nil {
		fmt.Fprintln(w, r.Ignored.summary())
	}

	for _, e := range r.Determinism.Examples {
		printExample(w, &e, "live", "replay")
	}

	var err error
	switch {
	case r.Whole != nil:
		err = r.printWhole(w)
	case r.Commands > 0:
		err = r.printNumbers(w)
		r.printExamples(w)
	}

	if err != nil {
		return err
	}

	for _, key := range r.skipReasons() {
		fmt.Fprintf(w, "Not compared: %s commands (%s).\n", formatCount(r.Skipped[key]), explainSkip(key))
	}

	if r.Verdict == nil {
		return nil
	}

	if r.Verdict.Passed {
		fmt.Fprintln(w, "Passed.")
		return nil
	}

	for _, failure := range r.Verdict.Reasons {
		fmt.Fprintf(w, "Failed: %s.\n", failure)
	}

	return nil
}

func (r *Report) printExamples(w io.Writer) {
	if len(r.Differences) > 0 {
		fmt.Fprintln(w, "\nFor example:")
	}

	for i := range r.Differences {
		printExample(w, &r.Differences[i].Examples[0], r.Control, r.Candidate)
	}
}

func (r *Report) printDifferences(tw *tabwriter.Writer, title string) {
	if len(r.Differences) > 0 {
		fmt.Fprintf(tw, "\n%s\tCOMMAND\t%s\t%s\tCOMMANDS\tSHARE\n", title, r.Control, r.Candidate)
	}

	for i := range r.Differences {
		difference := &r.Differences[i]
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\n", kindLabels[difference.Kind], trimPackages(difference.Command),
			trimPackages(difference.Control),
			trimPackages(difference.Candidate), formatCount(difference.Count), formatPercent(difference.Share))
	}
}

// printNumbers prints the tables of differences, metrics and speed.
func (r *Report) printNumbers(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintf(tw, "\nagree\t%s\t%s\ndiffer\t%s\t%s\n", formatCount(r.Agree),
		formatPercent(share(r.Agree, r.Commands)),
		formatCount(r.Differ), formatPercent(share(r.Differ, r.Commands)))
	r.printDifferences(tw, "DIFFERENCE")
	if len(r.Metrics) > 0 {
		fmt.Fprintf(tw, "\nMETRIC\t%s\t%s\tDIFFERENCE\t\t95 %% INTERVAL, BY STREAM\n", r.Control, r.Candidate)
		for i := range r.Metrics {
			metric := &r.Metrics[i]
			fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\n", metric.Title, metric.formatAmount(metric.Control),
				metric.formatAmount(metric.Candidate),
				metric.formatChange(metric.Difference.Value), metric.formatRelative(), metric.formatInterval())
		}
	}

	if speed := r.Speed; speed != nil {
		fmt.Fprintf(tw, "\nPER DECISION\t%s\t%s\tRATIO (95 %%)\t%s samples\n",
			r.Control, r.Candidate, formatCount(int64(speed.Samples)))
		if speed.Note != "" {
			fmt.Fprintf(tw, "%s\n", speed.Note)
		} else {
			fmt.Fprintf(tw, "time, paired\t\t\t%s\n", formatRatioInterval(speed.Ratio))
			fmt.Fprintf(tw, "time, p50\t%s\t%s\t%s\n", formatNanoseconds(speed.Control.P50Ns),
				formatNanoseconds(speed.Candidate.P50Ns),
				formatRatioInterval(speed.P50))
			fmt.Fprintf(tw, "time, p99\t%s\t%s\t%s\n", formatNanoseconds(speed.Control.P99Ns),
				formatNanoseconds(speed.Candidate.P99Ns),
				formatRatioInterval(speed.P99))
			fmt.Fprintf(tw, "allocations\t%.1f\t%.1f\t%s\n", speed.Control.Allocations, speed.Candidate.Allocations,
				formatRatioInterval(speed.Allocations))
			fmt.Fprintf(tw, "bytes\t%.0f\t%.0f\t\n", speed.Control.Bytes, speed.Candidate.Bytes)
		}
	}

	return tw.Flush()
}

// printExample prints a command and its two decisions, each after its label.
func printExample(w io.Writer, example *Example, controlLabel, candidateLabel string) {
	fmt.Fprintf(w, "  %s at version %d, %s (%s)\n", example.Stream, example.Version, example.Times(), example.Source())
	if len(example.Command) > len("{}") {
		fmt.Fprintf(w, "    command: %s\n", example.Command)
	}

	fmt.Fprintf(w, "    %s: %s\n    %s: %s\n", controlLabel, &example.Control, candidateLabel, &example.Candidate)
}

// String returns the decision on one line.
func (d *ExampleDecision) String() string {
	out := d.Outcome
	if d.Code != "" {
		out += " " + d.Code
	}
	if d.Message != "" {
		out += ": " + terminal.OneLine(d.Message)
	}
	if d.Outcome == "accepted" && len(d.Events) == 0 {
		out += ", without events"
	}

	for _, e := range d.Events {
		out += fmt.Sprintf(" %s %s", trimPackages(e.Type), e.Data)
	}

	return out
}
