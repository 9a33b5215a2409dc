package replay

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
)

// reproductionSummary is the determinismSummary of a comparison of the whole application.
func (r *Report) reproductionSummary() string {
	if r.Determinism.Differ == 0 {
		return fmt.Sprintf("%s has reproduced the log: all %s streams end in their recorded states.",
			r.Control, formatCount(r.Determinism.Checked))
	}

	reason := "Sagas have overlapped live, whereas they run one after the other here; or the code has changed, or a " +
		"consumer was paused or behind"
	if slices.ContainsFunc(r.Whole.Served, func(served string) bool { return served != r.Control }) {
		reason = "The log has the decisions of " + strings.Join(r.Whole.Served, " and ")
	}

	return fmt.Sprintf("%s has NOT reproduced %s of %s streams (%s). %s. The candidate is compared with this replay, "+
		"so the differences are its own, but the totals can differ from the real ones.",
		r.Control, formatCount(r.Determinism.Differ), formatCount(r.Determinism.Checked),
		formatPercent(share(r.Determinism.Differ, r.Determinism.Checked)), reason)
}

// warnings returns the findings that limit the trust in the comparison of two variants.
func (w *Whole) warnings(controlName, candidateName string) (out []string) {
	for _, consumer := range slices.Sorted(maps.Keys(w.Unresponsive)) {
		out = append(out, fmt.Sprintf("The %s could not respond to the change, although it would have got other "+
			"events in %s sagas. Commands that have resulted from it were replayed as recorded.",
			consumer, formatCount(w.Unresponsive[consumer])))
	}

	if w.DeadJobs != [2]int64{} {
		out = append(out, fmt.Sprintf("%s steps of sagas have failed under %s, and %s under %s. No operator has "+
			"retried them.", formatCount(w.DeadJobs[control]), controlName, formatCount(w.DeadJobs[candidate]),
			candidateName))
	}

	var erased int64
	for _, final := range w.Streams {
		erased += final.Erased
	}

	if erased > 0 {
		out = append(out, fmt.Sprintf("%s streams have erased personal data. Their states are not compared, and their "+
			"recorded events count for both variants.", formatCount(erased)))
	}

	return out
}

// scope says what was replayed.
func (w *Whole) scope() string {
	text := "Replayed with their sagas and deadlines: " + strings.Join(w.Logs, ", ") + "."
	if len(w.Unresponsive) == 0 {
		text += " No subscriber and no outbound topic would have got other events."
	}

	return text
}

// formatWithBefore describes the totals of a metric from the beginning of the log, or returns "" if the range has all.
func (e *Effect) formatWithBefore(controlName, candidateName string) string {
	if e.Before == 0 {
		return ""
	}

	return fmt.Sprintf("%s, with the %s from before the range: %s under %s, and %s under %s.",
		e.Title, e.formatAmount(e.Before), e.formatAmount(e.Before+e.Control), controlName,
		e.formatAmount(e.Before+e.Candidate), candidateName)
}

// variesByMonth reports whether the months of a metric are worth a table.
func (e *Effect) variesByMonth() bool {
	return slices.ContainsFunc(e.Months, func(m Month) bool { return m.Control != 0 || m.Candidate != 0 })
}

// printWhole prints the metrics, the final states and the examples.
func (r *Report) printWhole(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintf(tw, "\nMETRIC\t%s\t%s\tDIFFERENCE\t\n", r.Control, r.Candidate)
	for i := range r.Metrics {
		metric := &r.Metrics[i]
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\n", metric.Title, metric.formatAmount(metric.Control),
			metric.formatAmount(metric.Candidate), metric.formatChange(metric.Difference.Value),
			metric.formatRelative())
	}

	for i := range r.Metrics {
		if text := r.Metrics[i].formatWithBefore(r.Control, r.Candidate); text != "" {
			fmt.Fprintln(tw, text)
		}
	}

	for i := range r.Metrics {
		if metric := &r.Metrics[i]; metric.variesByMonth() {
			fmt.Fprintf(tw, "\n%s\t%s\t%s\tDIFFERENCE\n", metric.Title, r.Control, r.Candidate)
			for _, month := range metric.Months {
				fmt.Fprintf(tw, "%s\t%s\t%s\t%s\n", month.Month, metric.formatAmount(month.Control),
					metric.formatAmount(month.Candidate), metric.formatChange(month.Candidate-month.Control))
			}
		}
	}

	fmt.Fprint(tw, "\nFINAL STATES\tSTREAMS\tDIFFER\tNOT REPRODUCED\n")
	for _, final := range r.Whole.Streams {
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\n",
			final.Aggregate, formatCount(final.Count), formatCount(final.Differ), formatCount(final.NotReproduced))
	}

	r.printDifferences(tw, "FIRST DIFFERENCE")
	if err := tw.Flush(); err != nil {
		return err
	}

	for _, final := range r.Whole.Streams {
		for _, example := range final.Examples {
			example.print(w, "ends differently", r.Control, r.Candidate)
		}

		for _, example := range final.NotReproducedExamples {
			example.print(w, "was not reproduced", r.Control, "log")
		}
	}

	return nil
}

func (e *StateExample) print(w io.Writer, finding, controlLabel, candidateLabel string) {
	fmt.Fprintf(w, "\n%s %s.\n", e.Stream, finding)
	if e.Control != nil {
		fmt.Fprintf(w, "    %s: %s\n    %s: %s\n", controlLabel, e.Control, candidateLabel, e.Candidate)
	}

	if e.Cause != nil {
		fmt.Fprintln(w, "  That follows from:")
		printExample(w, e.Cause, controlLabel, candidateLabel)
	}
}
