package server

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/imports/internal/load"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/base/terminal"
)

// fileReading says how a file has been read.
type fileReading struct {
	File string `json:"file"`
	table.Reading
	// refusedPath is the value of --refused.
	refusedPath string
}

func (c *Checked) readings() (readings []fileReading) {
	for i, source := range c.sources {
		reading := c.tables[i].Reading()
		for _, column := range c.plan.Files[i].LeftOut {
			reading.Remarks = append(reading.Remarks,
				fmt.Sprintf("The column %.60q was not read because of --only, although a field has its name", column))
		}

		readings = append(readings, fileReading{source.File, reading, source.Refused})
	}

	return readings
}

// heldDeadlines returns the deadlines that cannot be fired between the rows, although the flags ask for that.
func (c *Checked) heldDeadlines() []string {
	names := []string{}
	for _, deadline := range c.deadlines {
		if c.common.Deadlines == fireDeadlines && !deadline.UsesDueTime {
			names = append(names, deadline.Name())
		}
	}

	return names
}

func writeReadings(w io.Writer, files []fileReading) {
	for _, file := range files {
		if len(files) > 1 {
			fmt.Fprintf(w, "%s: ", terminal.OneLine(file.File))
		}

		writeReading(w, file.Reading)
	}
}

func writeReading(w io.Writer, reading table.Reading) {
	fmt.Fprintf(w, "Read as %s", terminal.OneLine(reading.Format))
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

func writeHeld(w io.Writer, held []string) {
	if len(held) > 0 {
		fmt.Fprintf(w, "These deadlines do not fire between rows, because they have cqrsflow.FiringTime: %s.\n",
			strings.Join(held, ", "))
	}
}

// report is the result of an import.
type report struct {
	Files []fileReading `json:"files"`
	// Held is the result of heldDeadlines.
	Held []string `json:"held"`
	load.Report
}

// write writes the report for people. prefix precedes its summary.
func (r *report) write(w io.Writer, prefix string) {
	writeReadings(w, r.Files)
	fmt.Fprintf(w, "%s%s, %s: %s\n",
		prefix, count(r.Rows, "row"), count(r.Commands, "command"), summaryOf(&r.Report))
	if r.Uncompared > 0 {
		fmt.Fprintf(w, "Not compared with the file, because they are older than the deduplication window or had "+
			"another signature: %s. If their rows have changed, the changes were not applied.\n",
			count(r.Uncompared, "command"))
	}

	r.writeDeadlines(w)
	r.writeRefusals(w)
	r.writeDeadLetters(w)
	for _, reason := range r.Behind {
		fmt.Fprintf(w, "\nQueries may not show the import yet, because %s.\n", reason)
	}
}

func summaryOf(report *load.Report) string {
	if report.Before == report.Commands && report.Commands > 0 && len(report.Fired) == 0 {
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

func (r *report) writeDeadlines(w io.Writer) {
	for _, deadline := range slices.Sorted(maps.Keys(r.Fired)) {
		fmt.Fprintf(w, "The deadline %s has fired %s.\n", deadline, count(r.Fired[deadline], "time"))
	}

	writeHeld(w, r.Held)
	if len(r.Paused) == 0 {
		return
	}

	fmt.Fprintf(w, "\nThese deadlines stay paused, for all streams: %s.\n", strings.Join(r.Paused, ", "))
	for _, overdue := range r.Overdue {
		fmt.Fprintf(w, "  %s is overdue since %s, first for %s\n",
			overdue.Deadline, overdue.Since.Format(time.RFC3339), overdue.Stream)
	}

	if len(r.Overdue) > 0 {
		fmt.Fprintln(w, "If files with later rows follow, import them next, with --overdue keep. Give the last import "+
			"--overdue fire, or repeat this one with it. That fires everything up to today.")
	}
}

// placeOf names a line, and its file if there are several.
func (r *report) placeOf(file string, line int64) string {
	switch {
	case line == 0:
		return "after a deadline"
	case len(r.Files) == 1:
		return fmt.Sprintf("line %d", line)
	default:
		return fmt.Sprintf("line %d of %s", line, terminal.OneLine(file))
	}
}

func (r *report) writeRefusals(w io.Writer) {
	if r.RefusedRows == 0 {
		return
	}

	fmt.Fprintf(w, "\nNot applied, or only in part: %s\n", count(r.RefusedRows, "row"))
	for _, refusal := range r.Refusals {
		fmt.Fprintf(w, "  %s: %s: %s\n",
			r.placeOf(refusal.File, refusal.Line), terminal.OneLine(refusal.Code), terminal.OneLine(refusal.Message))
	}

	if r.Changed > 0 {
		fmt.Fprintln(w, "An import cannot change a row; send a command that corrects it. If the file is the same, "+
			"its flags have changed. After a trial with wrong flags, `cqrsflow dev --reset` starts anew.")
	}

	var paths []string
	for _, file := range r.Files {
		if file.refusedPath != "" {
			paths = append(paths, file.refusedPath)
		}
	}

	if len(paths) < len(r.Files) {
		fmt.Fprintln(w, "To get all these rows as a file, repeat the import with --refused FILE after each file.")
		return
	}

	fmt.Fprintf(w, "All these rows are in %s.\n", strings.Join(paths, ", "))
}

func (r *report) writeDeadLetters(w io.Writer) {
	if r.DeadLetterCount == 0 {
		return
	}

	fmt.Fprintf(w, "\nFailed in reactors: %s\n", count(r.DeadLetterCount, "step"))
	for _, letter := range r.DeadLetters {
		failure := "it was not handled"
		if letter.Command != "" {
			code := terminal.OneLine(cmp.Or(letter.Code, "not by its handler"))
			failure = fmt.Sprintf("%s to %s was refused (%s)", letter.Command, letter.To, code)
		}

		fmt.Fprintf(w, "  %s: %s got %s of %s, but %s\n",
			r.placeOf(letter.File, letter.Line), letter.Reactor, letter.Event, letter.Stream, failure)
	}

	fmt.Fprintln(w, "`cqrsflow jobs list` shows them with their errors, and `cqrsflow jobs retry` repeats them.")
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}

	return fmt.Sprintf("%d %ss", n, noun)
}
