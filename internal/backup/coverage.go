package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// checkCoverage fails if Kafka has events under the prefix that the backup would omit, unless the operator has excluded
// these events with --without-aggregate.
func (t *incrementWriter) checkCoverage(ctx context.Context) error {
	for _, log := range t.withoutLogs {
		if t.backsUp(log) {
			return fmt.Errorf("%w: --without-aggregate %s: this program has it, so its events cannot be left out",
				event.ErrInvalid, log)
		}
	}

	unknown, err := t.topology.UnknownLogs(ctx)
	if err != nil {
		return err
	}

	var topics, flags []string
	for _, log := range unknown {
		topic := t.topics(log).Events
		if slices.Contains(t.withoutLogs, log) {
			t.noteOmission("the events in " + topic + " (--without-aggregate)")
			continue
		}

		topics = append(topics, topic)
		flags = append(flags, "--without-aggregate "+log)
	}

	if len(topics) == 0 {
		return nil
	}

	return fmt.Errorf("%w: the backup would omit the events in %s, because this program does not have their "+
		"aggregate types: use the release that runs; if the types were dropped on purpose, add %s",
		event.ErrConfig, strings.Join(topics, ", "), strings.Join(flags, " "))
}

// backsUp reports whether the application has a log or an aggregate type with the name.
func (t *incrementWriter) backsUp(name string) bool {
	_, isType := t.Program.Lookup(name)
	return isType || slices.Contains(t.Program.Names(), name)
}

// noteOmission adds a sentence to the manifest about data that the increment does not contain.
func (t *incrementWriter) noteOmission(description string) {
	if !slices.Contains(t.Omissions, description) {
		t.Omissions = append(t.Omissions, description)
	}
}

// noteUnknownTypes reports the copied event types that are missing from the increment's schemas. The events themselves
// are complete, and an application that defines the types can restore them.
func (t *incrementWriter) noteUnknownTypes() {
	types := map[string]bool{}
	for _, c := range t.copiers {
		maps.Copy(types, c.eventTypes)
	}

	for _, known := range t.Program.Types {
		for _, name := range known.Events {
			delete(types, name)
		}
	}

	if len(types) > 0 {
		names := strings.Join(slices.Sorted(maps.Keys(types)), ", ")
		t.noteOmission("the schemas of " + names + ", which this program does not have; their events are included")
	}
}
