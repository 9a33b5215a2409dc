package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

// PlanRedo returns the events that a redo of a selection would repeat. It changes nothing. The error wraps
// event.ErrInvalid or event.ErrNotFound if the selection is wrong, or has more than jobs.MaxRedo events.
func (a *Admin) PlanRedo(ctx context.Context, selection jobs.RedoSelection) (jobs.RedoPlan, error) {
	p := redoPlanner{
		redo: redo{
			admin: a, name: selection.Consumer, withRejected: selection.Rejected, isVisible: selection.IsVisible,
		},
		selection: selection,
		hasEvents: map[event.Address]bool{},
		seenTypes: map[string]bool{},
	}
	if err := p.open(ctx); err != nil {
		return jobs.RedoPlan{}, err
	}

	if err := p.parseSelection(); err != nil {
		return jobs.RedoPlan{}, err
	}

	for _, log := range p.engine.reads() {
		if err := p.scanLog(ctx, log); err != nil {
			return jobs.RedoPlan{}, err
		}
	}

	return p.plan(ctx)
}

// redoPlanner finds the events of a selection. It keeps the bodies of only one batch of events in memory.
type redoPlanner struct {
	redo
	selection jobs.RedoSelection
	// hasEvents has an entry for each selected stream.
	hasEvents map[event.Address]bool
	// positions locates the selected events, and seenTypes contains their types.
	positions []event.Position
	seenTypes map[string]bool
}

var errTooManyEvents = fmt.Errorf("%w: the selection has more than %d events; divide it with --from and --before",
	event.ErrInvalid, jobs.MaxRedo)

func (p *redoPlanner) parseSelection() error {
	s := p.selection
	if len(s.Streams) == 0 && s.Tenant == "" && s.From.IsZero() {
		return fmt.Errorf("%w: a redo needs streams, a tenant or --from", event.ErrInvalid)
	}
	if !s.Before.IsZero() && !time.Time(s.From).Before(time.Time(s.Before)) {
		return fmt.Errorf("%w: --from must be earlier than --before", event.ErrInvalid)
	}

	logs := slices.Collect(maps.Values(p.engine.reads()))
	for _, name := range s.Types {
		if !slices.ContainsFunc(logs, func(log *aggregates.Type) bool { return slices.Contains(log.Events, name) }) {
			return fmt.Errorf("%w: %s reads no events of the type %.100q; give a full name, such as order.v1.Placed",
				event.ErrInvalid, p.name, name)
		}
	}

	for _, name := range s.Streams {
		stream, err := parseStream(name, logs)
		if err != nil {
			return fmt.Errorf("the stream %.200q: %w", name, err)
		}

		p.hasEvents[stream] = false
	}

	return nil
}

// parseStream parses [TENANT/]AGGREGATE/ID for a stream in one of the logs.
func parseStream(name string, logs []*aggregates.Type) (stream event.Address, _ error) {
	parts := strings.Split(name, "/")
	if len(parts) == 3 {
		stream.Tenant = parts[0]
		parts = parts[1:]
	}
	if len(parts) != 2 {
		return stream, fmt.Errorf("%w: it is not [TENANT/]AGGREGATE/ID", event.ErrInvalid)
	}

	stream.Aggregate = parts[0]
	stream.Stream = event.StreamID(parts[1])
	for _, log := range logs {
		if member := log.Member(stream.Aggregate); member != nil {
			stream.Boundary = member.Boundary
			return stream, stream.Check()
		}
	}

	return stream, fmt.Errorf("%w: the consumer does not read its aggregate type", event.ErrInvalid)
}

// scanLog reads the partitions of a log that can have selected events.
func (p *redoPlanner) scanLog(ctx context.Context, log *aggregates.Type) error {
	spans, err := p.admin.eventSpans(ctx, log.Name)
	if err != nil {
		return err
	}

	hasStreams := map[int32]bool{}
	for stream := range p.hasEvents {
		if stream.Log() == log.Name {
			hasStreams[topology.PartitionOf(log.RecordKey(stream), int32(len(spans)))] = true
		}
	}

	for number, span := range spans {
		if len(p.hasEvents) > 0 && !hasStreams[number] {
			continue
		}

		if err := p.scan(ctx, log.Name, span); err != nil {
			return err
		}
	}

	return nil
}

// scan reads the selected period of a partition.
func (p *redoPlanner) scan(ctx context.Context, log string, span partitionlog.Span) (err error) {
	if from := time.Time(p.selection.From); !from.IsZero() {
		if span.From, err = seek.OffsetAt(ctx, p.admin.Client, span, from); err != nil {
			return err
		}
	}

	if before := time.Time(p.selection.Before); !before.IsZero() {
		if span.To, err = seek.OffsetAt(ctx, p.admin.Client, span, before); err != nil {
			return err
		}
	}

	var names record.Names
	var e event.Envelope
	return partitionlog.Read(ctx, p.admin.Client, span, nil, func(rec *kgo.Record) error {
		if isEvent := record.ParseEvent(rec, log, &names, &e) == nil; isEvent && p.selects(&e) {
			p.positions = append(p.positions, event.Position{Aggregate: log, Partition: e.Partition, Offset: e.Offset})
		}
		if len(p.positions) > jobs.MaxRedo {
			return errTooManyEvents
		}

		return nil
	})
}

func (p *redoPlanner) selects(e *event.Envelope) bool {
	s := &p.selection
	_, isNamed := p.hasEvents[e.Address()]
	switch {
	case len(s.Streams) > 0 && !isNamed,
		s.Tenant != "" && s.Tenant != e.Tenant,
		len(s.Types) > 0 && !slices.Contains(s.Types, e.Type):
		return false
	}

	return p.engine.handles(e) && p.maySee(jobs.SubjectOf(e))
}

// plan checks the selected events.
func (p *redoPlanner) plan(ctx context.Context) (jobs.RedoPlan, error) {
	revision := newRedoRevision()
	targets := map[jobs.ID]jobs.Target{} // Several batches can add the same removal.
	skipped := map[jobs.ID]jobs.SkippedEvent{}
	skip := func(e *event.Envelope, reason string) {
		skipped[p.idOf(e)] = jobs.SkippedEvent{Subject: jobs.SubjectOf(e), Reason: reason}
	}
	for batch := range slices.Chunk(p.positions, jobs.MaxBatch) {
		events, err := p.read(ctx, batch)
		if err != nil {
			return jobs.RedoPlan{}, err
		}

		for _, e := range events {
			p.hasEvents[e.Address()] = true
			p.seenTypes[e.Type] = true
		}

		if events, err = p.complete(ctx, events, skip); err != nil {
			return jobs.RedoPlan{}, err
		}

		for _, e := range events {
			targets[p.idOf(e)] = p.targetOf(e, revision)
		}
	}

	if len(targets) > jobs.MaxRedo {
		return jobs.RedoPlan{}, errTooManyEvents
	}

	plan := jobs.RedoPlan{
		Consumer: p.name,
		Events:   slices.AppendSeq([]jobs.Target{}, maps.Values(targets)),
		Skipped:  slices.AppendSeq([]jobs.SkippedEvent{}, maps.Values(skipped)),
		Rejected: p.withRejected,
	}
	slices.SortFunc(plan.Events, func(a, b jobs.Target) int { return compareByStream(a.Subject, b.Subject) })
	slices.SortFunc(plan.Skipped, func(a, b jobs.SkippedEvent) int { return compareByStream(a.Subject, b.Subject) })
	plan.Notes = append(p.describeUnmatched(), p.describeEffects(plan)...)
	return plan, nil
}

func compareByStream(a, b jobs.Subject) int {
	return cmp.Or(cmp.Compare(a.Log, b.Log), cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Offset, b.Offset))
}

// describeUnmatched names the streams and types without events, which may be mistyped.
func (p *redoPlanner) describeUnmatched() (notes []string) {
	const maxNamed = 20
	var streams []string
	for stream, hasEvents := range p.hasEvents {
		if !hasEvents {
			streams = append(streams, stream.String())
		}
	}

	slices.Sort(streams)
	if len(streams) > 0 {
		notes = append(notes, fmt.Sprintf("Warning: %d of the streams have no selected event for %s, such as %s.",
			len(streams), p.name, strings.Join(streams[:min(len(streams), maxNamed)], ", ")))
	}

	for _, name := range p.selection.Types {
		if !p.seenTypes[name] {
			notes = append(notes, fmt.Sprintf("Warning: %s handles no selected event of the type %s.", p.name, name))
		}
	}

	return notes
}

func (p *redoPlanner) describeEffects(plan jobs.RedoPlan) []string {
	if len(plan.Events) == 0 {
		return nil
	}

	notes := append(p.engine.notes(), noteRepeatedCommands, noteNewCommands, noteUnknownRejections,
		"An event that a seek has skipped, or from before the consumer began, is handled for the first time.")
	if added := len(plan.Events) + len(plan.Skipped) - len(p.positions); added > 0 {
		notes = append(notes, fmt.Sprintf("%d later Forgotten or Deleted events of these streams have been added, so "+
			"that removed data does not come back.", added))
	}
	if p.withRejected {
		notes = append(notes, "Warning: rejected commands are decided again, and may now be accepted.")
	}

	return notes
}
