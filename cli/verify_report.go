package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/cqrsflow/cqrsflow/cli/internal/audit"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// verification is the result of verifyCmd.
type verification struct {
	// OK is true if all checks have run, and nothing differs.
	OK bool `json:"ok"`
	// Logs is nil if only some streams or projections were verified, or if no log could be checked.
	Logs *audit.Report `json:"logs,omitempty"`
	// Commands is nil if only some streams or projections were verified, or if no commands could be checked.
	Commands    *audit.CommandReport        `json:"commands,omitempty"`
	Streams     []streamVerification        `json:"streams,omitempty"`
	Projections []consumerserver.Comparison `json:"projections,omitempty"`
	Failures    []audit.Failure             `json:"notChecked,omitempty"`
}

type streamVerification struct {
	Stream string `json:"stream"`
	*audit.StreamReport
}

func (v *verification) isLogInDoubt() bool { return v.Logs != nil && v.Logs.IsLogInDoubt }

func (v *verification) hasLostCommands() bool { return v.Commands != nil && v.Commands.LostCount > 0 }

func (v *verification) hasDifferentStreams() bool {
	return slices.ContainsFunc(v.Streams, func(s streamVerification) bool { return len(s.Differences) > 0 })
}

func (v *verification) hasDifferences() bool {
	hasDrift := slices.ContainsFunc(v.Projections, func(c consumerserver.Comparison) bool { return c.Drift > 0 })
	return hasDrift || v.isLogInDoubt() || v.hasLostCommands() || v.hasDifferentStreams() || len(v.repairable()) > 0
}

// err returns the result of the subcommand.
func (v *verification) err() error {
	if len(v.Failures) == 0 && v.hasDifferences() {
		return cmdline.Failed{}
	}

	return v.explainFailures()
}

// explainFailures returns an error if a check could not run.
func (v *verification) explainFailures() error {
	if len(v.Failures) == 0 {
		return nil
	}

	first := v.Failures[0]
	return fmt.Errorf("%s could not run, such as that of %s: %w",
		countOf(len(v.Failures), "check"), first.Subject, first.Err)
}

// explainRejections gives the advice for the differences that a rebuild does not repair.
func (v *verification) explainRejections(w io.Writer) {
	for _, comparison := range v.Projections {
		if comparison.Rejected > 0 {
			fmt.Fprintf(w, "%s lacks %s that a rebuild would reject again. Correct the streams with commands, or "+
				"correct the mapping or the function of the index, and raise its Version.\n",
				comparison.Projection, countOf(int(comparison.Rejected), "document"))
		}
	}
}

// repairable returns the read models whose rows differ from the rows that a rebuild produces.
func (v *verification) repairable() (names []string) {
	if v.Logs != nil {
		names = slices.Clone(v.Logs.Outdated)
		if v.Logs.Counts[audit.InHistory] > 0 && !slices.Contains(names, audit.HistoryName) {
			names = append(names, audit.HistoryName)
		}
	}

	for _, comparison := range v.Projections {
		if comparison.Drift > comparison.Rejected {
			names = append(names, comparison.Projection)
		}
	}

	return names
}

func (v *verification) print(w io.Writer) {
	if v.Logs != nil {
		printAudit(w, v.Logs)
	}

	if v.Commands != nil {
		printCommands(w, v.Commands)
	}

	for _, s := range v.Streams {
		fmt.Fprintf(w, "%s: %d events, %d differences\n", s.Stream, s.Events, len(s.Differences))
		for _, difference := range s.Differences {
			fmt.Fprintln(w, difference)
		}
	}

	if len(v.Projections) > 0 {
		printComparisons(w, v.Projections)
	}

	for _, failure := range v.Failures {
		fmt.Fprintf(w, "NOT CHECKED: %s: %s\n", failure.Subject, oneLine(failure.Err.Error()))
	}

	if v.OK && v.Logs != nil {
		fmt.Fprintln(w, "\nThe outcomes, the log, the history and all other compared sources agree.")
	}
}

func printAudit(w io.Writer, report *audit.Report) {
	fmt.Fprintln(w, "PARTITION\tEVENTS\tOUTCOMES\tIN HISTORY\tIN BACKUP\tUP TO\tSHA-256")
	for _, p := range report.Partitions {
		if p.End > 0 || p.Outcomes > 0 || p.History > 0 || p.Backup > 0 {
			inBackup := "-"
			if report.HasBackup {
				inBackup = strconv.FormatInt(p.Backup, 10)
			}

			fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%s\t%d\t%s\n", p, p.Events, p.Outcomes, p.History, inBackup, p.End,
				p.Digest)
		}
	}

	fmt.Fprintln(w)
	for _, p := range report.Partitions {
		if p.IsRecovered {
			fmt.Fprintf(w, "Note: %s was recovered or restored, so its earlier outcomes were not checked.\n", p)
		}
	}

	if report.PreviousDigests > 0 {
		fmt.Fprintf(w, "%d earlier digests were compared.\n", report.PreviousDigests)
	}

	unlisted := maps.Clone(report.Counts)
	for _, difference := range report.Differences {
		unlisted[difference.Source]--
		fmt.Fprintln(w, difference)
	}

	for source, more := range unlisted {
		if more > 0 {
			fmt.Fprintf(w, "%s: … and %d more\n", source, more)
		}
	}

	for _, name := range report.Outdated {
		fmt.Fprintf(w, "%s: its rows are older than the last recovery of the log\n", name)
	}
}

func printComparisons(w io.Writer, comparisons []consumerserver.Comparison) {
	fmt.Fprintln(w, "PROJECTION\tROWS\tDRIFT\tROWS THAT READERS SEE")
	for _, c := range comparisons {
		if c.Skipped != "" {
			fmt.Fprintf(w, "%s\t-\t-\tNOT COMPARED: %s\n", c.Projection, c.Skipped)
			continue
		}

		fmt.Fprintf(w, "%s\t%d\t%d\t%d\n", c.Projection, c.Rows, c.Drift, c.Seen)
	}

	for _, c := range comparisons {
		for _, difference := range c.Differences {
			fmt.Fprintf(w, "%s: %s\n", c.Projection, difference)
		}

		if more := c.Drift - int64(len(c.Differences)); more > 0 {
			fmt.Fprintf(w, "%s: … and %d more\n", c.Projection, more)
		}
	}
}
