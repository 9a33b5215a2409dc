package producer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Until is what the caller of Publisher.Await waits for.
type Until struct {
	// Events are types of events, such as "ticket.v1.Closed". The first one that follows from the command, in whatever
	// stream, ends the wait. So does a command that follows from it and that its aggregate rejects. One that is parked
	// does not, because it is sent again. Required.
	Events []string
	// Visible reports whether the caller may know of an outcome; the wait goes on after others. If nil, all count. It
	// may block.
	Visible func(context.Context, event.Outcome) bool
	// History returns what has followed from a command before, possibly without states. It is asked repeatedly if the
	// command turns out to be a repeat, with the repeat's outcome. Without it, only what follows during the wait is
	// noticed.
	History func(ctx context.Context, repeat event.Outcome, events []string) ([]event.Outcome, error)
}

// sees reports whether an outcome has one of the events in a stream that the caller may know of, and returns it as that
// stream has it.
func (u *Until) sees(ctx context.Context, o event.Outcome) (event.Outcome, bool) {
	for _, r := range o.Events {
		if slices.Contains(u.Events, r.Type) {
			if about := o.ForStream(o.AddressOf(r)); u.Visible == nil || u.Visible(ctx, about) {
				return about, true
			}
		}
	}

	return event.Outcome{}, false
}

// ends returns the first of some outcomes that ends the wait for what follows from the events of first.
func (u *Until) ends(ctx context.Context, first event.Outcome, outcomes []event.Outcome) (event.Outcome, bool) {
	origins := first.Origins()
	for _, o := range outcomes {
		if !slices.Contains(origins, o.Origin) {
			continue
		}
		if o.Kind != event.Accepted && !o.DeadLettered && (u.Visible == nil || u.Visible(ctx, o)) {
			return o, true
		}

		if about, ok := u.sees(ctx, o); ok {
			return about, true
		}
	}

	return event.Outcome{}, false
}

// Await is Do, but if the command is accepted, it goes on waiting for one of the events that u names. It returns the
// outcomes of the command and of the one that ended the wait, which can be the same; of a transaction, the second is
// about the stream of the awaited event (event.Outcome.About). What follows from the command is what reactors have done
// because of its events (event.Command.Origin), whatever IDs other callers use. If ctx ends after the command was
// accepted, the error is event.ErrOutcomeUnknown, and first is set: the same command can be sent again to wait on.
func (p *Publisher) Await(
	ctx context.Context,
	c event.Command,
	aggregate, contentType string,
	body []byte,
	u Until,
) (first, last event.Outcome, err error) {
	if c.ID == "" {
		c.ID = NewCommandID()
	}

	c.Awaited, c.Aggregate = true, aggregate
	// What follows can arrive before the command's own outcome, which has the versions of its events.
	f := &follower{more: make(chan struct{}, 1)}
	if c.Boundary == "" {
		p.wait.follow(f, c.Address().String())
	} else {
		p.wait.follow(f, anyStream)
	}
	defer p.wait.follow(f)
	first, err = p.Do(ctx, c, aggregate, contentType, body)
	if err != nil || first.Kind != event.Accepted {
		return first, last, err
	}

	if own, ends := u.sees(ctx, first); ends {
		return first, own, nil
	}

	var streams []string
	for _, r := range first.Events {
		streams = append(streams, first.AddressOf(r).String())
	}

	p.wait.follow(f, slices.Compact(slices.Sorted(slices.Values(streams)))...)
	look := &time.Timer{}
	if first.Replayed && u.History != nil {
		look = time.NewTimer(0)
		defer look.Stop()
	}

	var unread error
	for {
		var outcomes []event.Outcome
		select {
		case <-f.more:
			outcomes = p.wait.take(f)
		case <-look.C:
			outcomes, unread = u.History(ctx, first, u.Events)
			look.Reset(lookEvery)
		case <-ctx.Done():
			err = fmt.Errorf("%w: command %s was accepted, but %s did not follow in time: %w",
				event.ErrOutcomeUnknown, c.ID, strings.Join(u.Events, " or "),
				errors.Join(ctx.Err(), unread))
			// unread may be ErrUnavailable, which means that nothing was accepted
			return first, last, event.OneCategory(err)
		case <-p.open.Done():
			return first, last, fmt.Errorf("%w: command %s was accepted: %w",
				event.ErrOutcomeUnknown, c.ID, context.Cause(p.open))
		}

		if o, ended := u.ends(ctx, first, outcomes); ended {
			return first, o, nil
		}
	}
}

// lookEvery is how often Await looks for what followed before, because read models can be behind.
const lookEvery = 250 * time.Millisecond

// anyStream is followed until the outcome of a transaction tells which streams it has changed.
const anyStream = ""

// follower gets all outcomes whose origin is an event of some streams.
type follower struct {
	streams  []string        // guarded by waiters.mu
	outcomes []event.Outcome // likewise
	// more has a value if there are outcomes.
	more chan struct{}
}

func (f *follower) add(o event.Outcome) {
	f.outcomes = append(f.outcomes, o)
	select {
	case f.more <- struct{}{}:
	default:
	}
}

// follow replaces the streams of a follower.
func (ws *waiters) follow(f *follower, streams ...string) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, stream := range f.streams {
		rest := slices.DeleteFunc(ws.mu.followers[stream], func(other *follower) bool { return other == f })
		ws.mu.followers[stream] = rest
		if len(rest) == 0 {
			delete(ws.mu.followers, stream)
		}
	}

	for _, stream := range streams {
		ws.mu.followers[stream] = append(ws.mu.followers[stream], f)
	}

	f.streams = streams
}

// take returns the outcomes that have arrived since the last call.
func (ws *waiters) take(f *follower) []event.Outcome {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	all := f.outcomes
	f.outcomes = nil
	return all
}
