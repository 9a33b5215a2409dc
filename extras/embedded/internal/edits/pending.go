package edits

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// pendingResets contains the aggregate types of each log whose reset has begun, by the name of the log. The types are
// stored, because the log no longer shows them once it is deleted.
type pendingResets map[string][]string

func (p pendingResets) logs() []string { return slices.Sorted(maps.Keys(p)) }

func (d *dev) readPending() error {
	d.pending = pendingResets{}
	content, err := d.readFile(pendingFile)
	if err != nil || content == nil {
		return err
	}

	if err := json.Unmarshal(content, &d.pending); err != nil {
		return fmt.Errorf("%w: read %s: %w; `dev --reset` deletes all data",
			event.ErrCorrupt, d.pathOf(pendingFile), err)
	}

	return nil
}

// addPending adds the resets of the command line to the pending ones. It adds none unless all names are valid.
func (d *editor) addPending(ctx context.Context) error {
	if len(d.Embedding.ResetAggregates) == 0 {
		return nil
	}

	for _, log := range d.Embedding.ResetAggregates {
		if _, isPending := d.pending[log]; isPending {
			continue
		}

		types, err := d.typesToReset(ctx, log)
		if err != nil {
			return err
		}

		d.pending[log] = types
	}

	content, err := json.Marshal(d.pending)
	if err != nil {
		return err
	}

	return safefile.ReplaceFile(d.pathOf(pendingFile), content)
}

// typesToReset returns the aggregate types that the program has in a log, and those that have events in it. The program
// need not have the log any more. If the log may not be reset, the error wraps event.ErrConfig.
func (d *editor) typesToReset(ctx context.Context, log string) ([]string, error) {
	if slices.Contains(d.Program.BuiltIn, log) {
		return nil, fmt.Errorf("%w: --reset-aggregate %s: this aggregate type belongs to cqrsflow; `dev --reset` "+
			"deletes all data", event.ErrConfig, log)
	}

	types := map[string]bool{}
	for _, typ := range d.Program.Types {
		if typ.Log() == log {
			types[typ.Name] = true
		}
	}

	events := topology.TopicsOf(d.prefix, log).Events
	exists, err := topology.Exists(ctx, d.client, events)
	if err != nil {
		return nil, fmt.Errorf("--reset-aggregate %s: look for the topic %s: %w", log, events, err)
	}
	if !exists && len(types) == 0 {
		return nil, d.unknownLogError(log)
	}

	var names record.Names
	var envelope event.Envelope
	err = d.readTopic(ctx, events, func(r *kgo.Record) {
		if record.ParseEvent(r, log, &names, &envelope) == nil {
			types[envelope.Aggregate] = true
		}
	})
	return slices.Sorted(maps.Keys(types)), err
}

// unknownLogError returns the error for a name that is neither a log of the program nor a log in Kafka.
func (d *dev) unknownLogError(name string) error {
	for _, typ := range d.Program.Types {
		if typ.Name == name {
			return fmt.Errorf("%w: %s shares its log and its transactions with the other aggregate types of the "+
				"boundary %s; `dev --reset-aggregate %[3]s` deletes the events of all these types",
				event.ErrConfig, name, typ.Log())
		}
	}

	isBuiltIn := func(log string) bool { return slices.Contains(d.Program.BuiltIn, log) }
	return fmt.Errorf("%w: --reset-aggregate %s: there is no such aggregate type or boundary; the program has %s",
		event.ErrConfig, name, strings.Join(slices.DeleteFunc(d.Program.Names(), isBuiltIn), ", "))
}
