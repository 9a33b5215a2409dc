package load

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Deadline is a deadline with the list in which its streams are found, and its field in that list.
type Deadline struct {
	aggregates.Deadline
	List  *listing.List
	Field listing.Field
}

// maxFirings limits the commands of deadlines that are sent at a time.
const maxFirings = 1000

// clock fires paused deadlines in the order of their due times. Like a running system, it finds them in the lists, but
// it waits until these have all events.
type clock struct {
	*run
	deadlines []Deadline
	reactions *chain

	// next is the earliest due time in the lists, or zero if nothing was due when the import began. It is valid only
	// if isCurrent.
	next      time.Time
	isCurrent bool
}

// dueStreams contains the first streams for which a deadline is due, the earliest first.
type dueStreams struct {
	deadline Deadline
	streams  []readstore.DueStream
}

func (d dueStreams) first() time.Time { return aggregates.DueTime(d.streams[0].Due) }

// watches reports whether a command to a log can move one of the deadlines.
func (c *clock) watches(log string) bool {
	return slices.ContainsFunc(c.deadlines, func(d Deadline) bool { return d.Type.Log() == log })
}

// mayBeDueBy reports whether advance has anything to do.
func (c *clock) mayBeDueBy(t time.Time) bool {
	return len(c.deadlines) > 0 && (!c.isCurrent || (!c.next.IsZero() && !c.next.After(t)))
}

// advance fires the deadlines that are due by a time, each with its saga. All earlier commands must have their
// outcomes, and their sagas must have ended.
func (c *clock) advance(ctx context.Context, until time.Time) error {
	var fired map[firing]wire.Outcome
	for c.mayBeDueBy(until) {
		all, err := c.findDue(ctx)
		if err != nil {
			return err
		}

		c.isCurrent = true
		c.next = time.Time{}
		if len(all) == 0 {
			return nil
		}

		c.next = all[0].first()
		if c.next.After(until) {
			return nil
		}

		c.isCurrent = false
		if fired, err = c.fire(ctx, c.together(all, until), fired); err != nil {
			return err
		}
	}

	return nil
}

// findDue returns the deadlines that were due when the import began, the earliest first.
func (c *clock) findDue(ctx context.Context) (all []dueStreams, _ error) {
	lists := map[string]*currentModel{}
	for _, deadline := range c.deadlines {
		name := deadline.List.Name()
		if lists[name] == nil {
			list, err := c.awaitCurrent(ctx, ReadModel{Name: name, Logs: []string{deadline.Type.Log()}})
			if err != nil {
				return nil, err
			}

			lists[name] = list
		}

		found := dueStreams{deadline: deadline}
		limit := 1
		if c.SameTimeIndependent || c.keepsStreamsApart(deadline.Type) {
			limit = maxFirings
		}

		err := lists[name].query(ctx, func() (err error) {
			states := readstore.NewStates(*c.Pool, deadline.List)
			found.streams, err = states.DueIn(ctx, deadline.Field, c.tenantOf(deadline.Type), c.began, limit)
			return err
		})
		if err != nil {
			return nil, err
		}
		if len(found.streams) > 0 {
			all = append(all, found)
		}
	}

	slices.SortStableFunc(all, func(a, b dueStreams) int { return a.first().Compare(b.first()) })
	return all, nil
}

// keepsStreamsApart reports whether a command to a stream of a type can have no effect on any other stream.
func (c *clock) keepsStreamsApart(t *aggregates.Type) bool {
	return !c.reactions.reads(t.Log()) && c.Logs[t.Log()].Members == nil
}

// together returns the first streams of a result of findDue, which can be fired at the same time.
func (c *clock) together(all []dueStreams, until time.Time) dueStreams {
	earliest := all[0]
	last := earliest.first()
	if c.keepsStreamsApart(earliest.deadline.Type) {
		last = until
	}

	isLater := func(stream readstore.DueStream) bool {
		due := aggregates.DueTime(stream.Due)
		followsAnother := len(all) > 1 && !due.Before(all[1].first()) && due.After(earliest.first())
		return due.After(last) || followsAnother
	}
	if end := slices.IndexFunc(earliest.streams, isLater); end >= 0 {
		earliest.streams = earliest.streams[:end]
	}

	return earliest
}

// firing is a deadline of a stream at a version.
type firing struct {
	deadline string
	stream   event.Address
	version  event.Version
}

// fire sends the commands of a deadline, and waits for their sagas. previous is the result of the previous call.
func (c *clock) fire(
	ctx context.Context, due dueStreams, previous map[firing]wire.Outcome,
) (map[firing]wire.Outcome, error) {
	firings := make([]firing, len(due.streams))
	for i, row := range due.streams {
		firings[i] = firing{due.deadline.Name(), due.deadline.Type.At(row.Tenant, event.StreamID(row.ID)), row.Version}
		if outcome, isStuck := previous[firings[i]]; isStuck {
			return nil, stuckError(firings[i], row.Due, &outcome)
		}
	}

	outcomes := make([]wire.Outcome, len(firings))
	sending, sendingCtx := errgroup.WithContext(ctx)
	for i, row := range due.streams {
		sending.Go(func() (err error) {
			outcomes[i], err = c.send(sendingCtx, due.deadline, firings[i], row.Due)
			return err
		})
	}

	if err := sending.Wait(); err != nil {
		return nil, err
	}

	fired := map[firing]wire.Outcome{}
	var beginsChain bool
	for i, outcome := range outcomes {
		fired[firings[i]] = outcome
		beginsChain = beginsChain || c.reactions.beginsWith(&outcome)
		if outcome.HasAppended() {
			c.report.Fired[due.deadline.Name()]++
		}
	}

	if !beginsChain {
		return fired, nil
	}

	return fired, c.reactions.settle(ctx)
}

// send returns the outcome of a deadline's command.
func (c *clock) send(
	ctx context.Context, deadline Deadline, at firing, due time.Time,
) (wire.Outcome, error) {
	body, err := codec.Marshal(deadline.Command)
	if err != nil {
		return wire.Outcome{}, err
	}

	for attempt := 0; ; attempt++ {
		command := causation.DeadlineCommand(deadline.Deadline, at.stream, at.version, due, attempt)
		command.CorrelationID = c.Plan.DeadlineRow() + "." + command.ID
		// The processor compares the deadline with the wall clock, so it would also fire one that has moved meanwhile.
		command.ExpectedVersion = &at.version
		outcome, err := c.DeadlineSender.Do(ctx, command, at.stream.Aggregate, codec.ContentTypeProtobuf, body)
		if err == nil && outcome.IsReleaseMismatch() {
			err = outcome.MismatchError()
		}

		// An earlier attempt without events says nothing about the handler of today.
		if err != nil || !outcome.Replayed || len(outcome.Events) > 0 {
			return outcome, err
		}
	}
}

func stuckError(at firing, due time.Time, outcome *wire.Outcome) error {
	reason := "has appended no events"
	if outcome.Kind != event.Accepted {
		reason = fmt.Sprintf("was refused (%s: %s)", outcome.Code, outcome.Explanation())
	}

	return fmt.Errorf("the deadline %s of %s stays due at %s, because its command %s; its events must clear or move "+
		"the deadline", at.deadline, at.stream, due.Format(time.RFC3339), reason)
}

// endDeadlines deals with the deadlines that are overdue after the last row, and resumes the others.
func (r *run) endDeadlines(ctx context.Context, reactions *chain) error {
	all := &clock{run: r, deadlines: r.Deadlines, reactions: reactions}
	if r.Overdue == FireOverdue {
		// What has become due since the import began is left to the running system.
		if err := all.advance(ctx, r.began); err != nil {
			return err
		}
	}

	overdue, err := all.findDue(ctx)
	if err != nil {
		return err
	}

	for _, found := range overdue {
		stream := found.deadline.Type.At(found.streams[0].Tenant, event.StreamID(found.streams[0].ID))
		r.report.Overdue = append(r.report.Overdue, Overdue{found.deadline.Name(), found.first(), stream.String()})
	}

	r.report.NeedsDecision = len(overdue) > 0 && r.Overdue != KeepOverdue
	return r.resumeDeadlines(ctx)
}

// tenantOf returns the tenant of the import's streams of a type.
func (r *run) tenantOf(t *aggregates.Type) string { return t.At(r.Plan.Tenant, "").Tenant }
