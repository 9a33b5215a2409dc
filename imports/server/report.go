package server

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/imports/internal/load"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/base/terminal"
)

// preview is the result of a dry run.
type preview struct {
	Reading table.Reading `json:"reading"`
	Rows    int           `json:"rows"`
	// Commands counts the commands by their types.
	Commands map[string]int `json:"commands"`
	// Awaited are the reactors that each row may wait for.
	Awaited []string `json:"awaited"`
	// Outward are the consumers that may pass the events to other systems.
	Outward []string `json:"outward"`
}

func (c *Checked) preview() preview {
	p := preview{
		Reading: c.file.Reading(), Rows: c.plan.Rows, Commands: c.plan.ByType, Awaited: []string{}, Outward: []string{},
	}
	for _, reactor := range c.reach.Reactors {
		if !c.plan.Independent {
			p.Awaited = append(p.Awaited, reactor.Describe().String())
		}
	}

	for _, consumer := range c.reach.Outward {
		p.Outward = append(p.Outward, consumer.String())
	}

	return p
}

// writeReading says how the file has been read.
func writeReading(w io.Writer, reading table.Reading) {
	fmt.Fprintf(w, "Read as %s", reading.Format)
	if reading.HeaderLine > 0 {
		fmt.Fprintf(w, ", with the header in line %d", reading.HeaderLine)
	}

	fmt.Fprintln(w, ".")
	for _, skipped := range reading.Skipped {
		fmt.Fprintf(w, "  Line %d was skipped: %q\n", skipped.Line, skipped.Text)
	}

	for _, remark := range reading.Remarks {
		fmt.Fprintf(w, "  %s.\n", terminal.OneLine(remark))
	}

	if reading.Accented != "" {
		fmt.Fprintf(w, "  The encoding is right if this value is: %q\n", reading.Accented)
	}
}

func (p preview) write(w io.Writer) {
	writeReading(w, p.Reading)
	fmt.Fprintf(w, "The file has no errors, and nothing was sent. Its %s would send:\n", count(p.Rows, "row"))
	for _, commandType := range slices.Sorted(maps.Keys(p.Commands)) {
		fmt.Fprintf(w, "  %d\t%s\n", p.Commands[commandType], commandType)
	}

	if len(p.Awaited) > 0 {
		fmt.Fprintf(w, "To keep the file's order, each row may wait for: %s.\n", strings.Join(p.Awaited, ", "))
	}
	if len(p.Outward) == 0 {
		fmt.Fprintln(w, "No subscriber and no outbound topic handles the events.")
	}

	p.writeOutward(w)
}

// writeOutward names the consumers that may pass the events to other systems, if there are any.
func (p preview) writeOutward(w io.Writer) {
	if len(p.Outward) > 0 {
		fmt.Fprintf(w, "The events may reach other systems through: %s.\n", strings.Join(p.Outward, ", "))
	}
}

// fullReport is the result of an import.
type fullReport struct {
	Reading table.Reading `json:"reading"`
	load.Report
}

// writeReport writes a report for people. refusedPath is the file with the refused rows, or empty.
func writeReport(w io.Writer, report *load.Report, refusedPath string) {
	fmt.Fprintf(w, "%s, %s: %s\n", count(report.Rows, "row"), count(report.Commands, "command"), summaryOf(report))
	if report.Uncompared > 0 {
		fmt.Fprintf(w, "Not compared with the file, because they are older than the deduplication window or had "+
			"another signature: %s. If their rows have changed, the changes were not applied.\n",
			count(report.Uncompared, "command"))
	}

	writeRefusals(w, report, refusedPath)
	writeDeadLetters(w, report)
	for _, reason := range report.Behind {
		fmt.Fprintf(w, "\nQueries may not show the import yet, because %s.\n", reason)
	}
}

func summaryOf(report *load.Report) string {
	if report.Before == report.Commands && report.Commands > 0 {
		return "everything had been imported before, nothing changed"
	}

	parts := []string{fmt.Sprintf("%d accepted", report.Accepted)}
	add := func(n int, what string) {
		if n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", what))
		}
	}

	add(report.Before, "imported before")
	for _, code := range slices.Sorted(maps.Keys(report.Refused)) {
		add(report.Refused[code], "refused ("+terminal.OneLine(code)+")")
	}

	add(report.Changed, "changed and not applied")
	add(report.Failed, "without an outcome")
	return strings.Join(parts, ", ")
}

func writeRefusals(w io.Writer, report *load.Report, refusedPath string) {
	if report.RefusedRows == 0 {
		return
	}

	fmt.Fprintf(w, "\nNot applied, or only in part: %s\n", count(report.RefusedRows, "row"))
	for _, refusal := range report.Refusals {
		fmt.Fprintf(w, "  line %d: %s: %s\n",
			refusal.Line, terminal.OneLine(refusal.Code), terminal.OneLine(refusal.Message))
	}

	if report.Changed > 0 {
		fmt.Fprintln(w, "An import cannot change a row; send a command that corrects it. If the file is the same, "+
			"check that its flags are, too.")
	}

	if refusedPath == "" {
		fmt.Fprintln(w, "To get all these rows as a file, repeat the import with --refused FILE.")
		return
	}

	fmt.Fprintf(w, "All these rows are in %s.\n", refusedPath)
}

func writeDeadLetters(w io.Writer, report *load.Report) {
	if report.DeadLetterCount == 0 {
		return
	}

	fmt.Fprintf(w, "\nFailed in reactors: %s\n", count(report.DeadLetterCount, "step"))
	for _, letter := range report.DeadLetters {
		failure := "it was not handled"
		if letter.Command != "" {
			code := terminal.OneLine(cmp.Or(letter.Code, "not by its handler"))
			failure = fmt.Sprintf("%s to %s was refused (%s)", letter.Command, letter.To, code)
		}

		fmt.Fprintf(w, "  line %d: %s got %s of %s, but %s\n",
			letter.Line, letter.Reactor, letter.Event, letter.Stream, failure)
	}

	fmt.Fprintln(w, "`cqrsflow jobs list` shows them with their errors, and `cqrsflow jobs retry` repeats them.")
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}

	return fmt.Sprintf("%d %ss", n, noun)
}
