package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// printImportReport prints the result of an import from another event store: the counts, and the adjustments that
// the import made to the events.
func printImportReport(w io.Writer, report *backup.ImportReport) {
	fmt.Fprintln(w, "Lines read:")
	for _, file := range report.Files {
		printCount(w, file.Lines, file.Path)
	}

	printCounts(w, "Streams:", report.Streams)
	printCounts(w, "Events:", report.Events)

	if report.OutcomeLines > 0 {
		fmt.Fprintf(w, "Lines left out because they are outcomes, not events: %s.\n",
			cmdline.Count(report.OutcomeLines))
	}

	if report.Reordered > 0 {
		fmt.Fprintf(w, "Events moved before earlier lines of their file because of their times: %s. "+
			"To keep the source's order instead, export \"sourceposition\".\n", cmdline.Count(report.Reordered))
	}

	if report.Raised.Events > 0 {
		fmt.Fprintf(w, "Recorded times raised to keep the order: %s, by at most %s (%s).\n",
			cmdline.Count(report.Raised.Events), report.Raised.LargestIncrease, report.Raised.LargestIncreaseAt)
	}

	if report.TruncatedTimes > 0 {
		fmt.Fprintf(w, "Events with times truncated to microseconds: %s.\n", cmdline.Count(report.TruncatedTimes))
	}

	for _, duplicate := range report.Duplicates {
		fmt.Fprintf(w, "Duplicate value in the unique field %s: %s\n",
			duplicate.Field, strings.Join(duplicate.Streams, ", "))
	}

	for _, reason := range report.Unchecked {
		fmt.Fprintln(w, "Unique fields not checked:", reason)
	}
}

func printCounts(w io.Writer, heading string, counts map[string]int64) {
	fmt.Fprintln(w, heading)
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		printCount(w, counts[name], name)
	}
}

func printCount(w io.Writer, count int64, name string) {
	fmt.Fprintf(w, "%12s  %s\n", cmdline.Count(count), name)
}
