package server

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// preview is the result of a dry run.
type preview struct {
	Files []fileReading `json:"files"`
	Rows  int           `json:"rows"`
	// Commands counts the commands by their types.
	Commands map[string]int `json:"commands"`
	// Awaited are the reactors that each row may wait for.
	Awaited []string `json:"awaited"`
	// Deadlines are those that the rows can set. Held is the result of heldDeadlines.
	Deadlines []string `json:"deadlines"`
	Held      []string `json:"held"`
	// Outward are the consumers that may pass the events to other systems.
	Outward []string `json:"outward"`

	questions []string
}

func (c *Checked) preview() preview {
	p := preview{
		Files: c.readings(), Rows: c.plan.Rows, Commands: c.plan.ByType, Awaited: []string{},
		Deadlines: c.deadlineNames(), Held: c.heldDeadlines(), Outward: c.outward(), questions: c.questions(),
	}
	for _, reactor := range c.reach.Reactors {
		if !c.plan.IsIndependent() {
			p.Awaited = append(p.Awaited, reactor.Describe().String())
		}
	}

	return p
}

func (p preview) write(w io.Writer) {
	writeReadings(w, p.Files)
	fmt.Fprintf(w, "There are no errors, and nothing was sent. The %s would send:\n", count(p.Rows, "row"))
	for _, commandType := range slices.Sorted(maps.Keys(p.Commands)) {
		fmt.Fprintf(w, "  %d\t%s\n", p.Commands[commandType], commandType)
	}

	if len(p.Awaited) > 0 {
		fmt.Fprintf(w, "To keep the order, each row may wait for: %s.\n", strings.Join(p.Awaited, ", "))
	}
	if len(p.Deadlines) > 0 {
		fmt.Fprintf(w, "These deadlines would be paused: %s.\n", strings.Join(p.Deadlines, ", "))
	}

	writeHeld(w, p.Held)
	if len(p.Outward) == 0 {
		fmt.Fprintln(w, "No subscriber and no outbound topic handles the events.")
	} else {
		fmt.Fprintf(w, "The events may reach other systems through: %s.\n", strings.Join(p.Outward, ", "))
	}

	for _, question := range p.questions {
		fmt.Fprintf(w, "\n%s\n", question)
	}
}
