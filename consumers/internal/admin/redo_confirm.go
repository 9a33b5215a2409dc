package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Redo repeats events of a plan in the name of the author of ctx. The result names each event that is not repeated,
// for example because the plan has been applied before. The error wraps event.ErrInvalid or event.ErrNotFound if the
// request is wrong.
func (a *Admin) Redo(ctx context.Context, request jobs.RedoRequest) (jobs.ChangeResult, error) {
	result := jobs.ChangeResult{Skipped: []jobs.Skipped{}}
	action := jobs.Action{
		Verb: jobs.Redo, Author: jobs.AuthorOf(ctx), Consumer: request.Consumer, Reason: request.Reason,
	}
	if request.Rejected {
		action.Details = "--rejected"
	}

	if err := cmp.Or(action.Check(), checkRedoTargets(request.Events)); err != nil {
		return result, err
	}

	c := confirmation{
		redo:      redo{admin: a, name: request.Consumer, withRejected: request.Rejected, isVisible: request.IsVisible},
		op:        jobs.Operation{Action: action},
		revisions: map[jobs.ID]string{},
		skipped:   map[jobs.ID]string{},
	}
	if err := c.run(ctx, request.Events); err != nil {
		return result, err
	}

	for _, target := range request.Events {
		if reason, isSkipped := c.skipped[target.ID]; isSkipped {
			result.Skipped = append(result.Skipped, jobs.Skipped{ID: target.ID, Reason: reason})
		} else {
			result.Applied++
		}
	}

	return result, nil
}

func checkRedoTargets(targets []jobs.Target) error {
	const maxRevisionBytes = 64
	if len(targets) == 0 || len(targets) > jobs.MaxBatch {
		return fmt.Errorf("%w: a request must name 1 to %d events", event.ErrInvalid, jobs.MaxBatch)
	}

	seen := map[jobs.ID]bool{}
	for _, target := range targets {
		isPlanned := strings.HasPrefix(target.Revision, redoPrefix) && len(target.Revision) <= maxRevisionBytes
		if seen[target.ID] || !isPlanned {
			return fmt.Errorf("%w: the event %.100q is named twice, or lacks the revision of its plan; pass the "+
				"events of a plan unchanged", event.ErrInvalid, target.ID)
		}

		seen[target.ID] = true
	}

	return nil
}

// confirmation carries out a RedoRequest.
type confirmation struct {
	redo
	op jobs.Operation
	// revisions contains the requested events whose revisions are unused, and skipped the reasons why events are not
	// repeated.
	revisions, skipped map[jobs.ID]string
}

func (c *confirmation) run(ctx context.Context, targets []jobs.Target) error {
	if err := c.open(ctx); err != nil {
		return err
	}

	if err := c.engine.prepare(ctx, &c.op); err != nil {
		return err
	}

	events, err := c.readRequested(ctx, targets)
	if err != nil {
		return err
	}

	var removals []*event.Envelope
	events, err = c.complete(ctx, events, func(e *event.Envelope, reason string) {
		c.skipped[c.idOf(e)] = reason
		if slices.Contains(removalTypes, e.Type) {
			removals = append(removals, e)
		}
	})
	if err != nil || len(events) == 0 {
		return err
	}

	if err := c.repeat(ctx, events); err != nil || len(removals) == 0 {
		return err
	}

	// A removal that was unfinished at the check may have been finished before the events were repeated.
	if err := c.repeatIfFinished(ctx, removals); err != nil {
		return fmt.Errorf("the events are repeated, but make a new plan for their erasures and deletions: %w", err)
	}

	return nil
}

func (c *confirmation) repeatIfFinished(ctx context.Context, skipped []*event.Envelope) error {
	if err := c.open(ctx); err != nil {
		return err
	}

	slices.SortFunc(skipped, compareEvents)
	skipped = slices.CompactFunc(skipped, func(a, b *event.Envelope) bool { return compareEvents(a, b) == 0 })
	finished, err := c.check(ctx, skipped, func(*event.Envelope, string) {})
	if err != nil {
		return err
	}

	return c.repeat(ctx, finished)
}

// repeat records and applies the redo of checked events.
func (c *confirmation) repeat(ctx context.Context, events []*event.Envelope) error {
	op := c.op

	// A removal that the request lacks gets a new revision. So it follows each batch with events of its stream.
	slices.SortFunc(events, compareEvents)
	for _, e := range events {
		revision, isRequested := c.revisions[c.idOf(e)]
		if isRequested {
			delete(c.skipped, c.idOf(e))
		}

		op.Targets = append(op.Targets, c.targetOf(e, cmp.Or(revision, newRedoRevision())))
	}

	lost, err := c.admin.decide(ctx, op)
	if err != nil {
		return err
	}

	for id, winner := range lost {
		c.skipped[id] = cameFirst(winner)
	}

	// A recorded verb is also applied if the operator has stopped waiting.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), applyTimeout)
	defer cancel()
	won := slices.DeleteFunc(events, func(e *event.Envelope) bool { return lost[c.idOf(e)] != nil })
	return c.engine.apply(ctx, won)
}

// readRequested returns the events of the targets whose revisions are unused.
func (c *confirmation) readRequested(ctx context.Context, targets []jobs.Target) (events []*event.Envelope, _ error) {
	ledger, err := c.admin.ledger(ctx)
	if err != nil {
		return nil, err
	}

	var positions []event.Position
	requested := map[jobs.ID]string{}
	for _, target := range targets {
		positions = append(positions, positionOf(target.Subject))
		requested[target.ID] = target.Revision
		c.skipped[target.ID] = "the log has no such event for this consumer; make a new plan"
	}

	found, err := c.read(ctx, positions)
	for _, e := range found {
		target := c.targetOf(e, requested[c.idOf(e)])
		if target.Revision == "" { // Another event has the position.
			continue
		}

		if winner := ledger.Winner(c.op, target); winner != nil {
			c.skipped[target.ID] = cameFirst(winner)
			continue
		}

		delete(c.skipped, target.ID)
		c.revisions[target.ID] = target.Revision
		events = append(events, e)
	}

	return events, err
}

// compareEvents orders events as they are in their partitions.
func compareEvents(a, b *event.Envelope) int {
	return cmp.Or(cmp.Compare(a.Address().Log(), b.Address().Log()), cmp.Compare(a.Partition, b.Partition),
		cmp.Compare(a.Offset, b.Offset))
}
