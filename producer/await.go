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
	// Sees reports whether the caller may know of an outcome; the wait goes on after others. If nil, all count. It may
	// block.
	Sees func(context.Context, event.Outcome) bool
	// Past returns what has followed from a command before, possibly without states. It is asked repeatedly if the command
	// turns out to be a repeat, with the repeat's outcome. Without it, only what follows during the wait is noticed.
	Past func(ctx context.Context, repeat event.Outcome, events []string) ([]event.Outcome, error)
}

// wants reports whether an outcome has one of the events.
func (u *Until) wants(o event.Outcome) bool {
	return slices.ContainsFunc(o.Events, func(r event.Ref) bool { return slices.Contains(u.Events, r.Type) })
}

// ends returns the first of some outcomes that ends the wait for what follows from the events of first.
func (u *Until) ends(ctx context.Context, first event.Outcome, outcomes []event.Outcome) (event.Outcome, bool) {
	origins := first.Origins()
	for _, o := range outcomes {
		follows := slices.Contains(origins, o.Origin) && (u.wants(o) || o.Kind != event.Accepted && !o.Parked)
		if follows && (u.Sees == nil || u.Sees(ctx, o)) {
			return o, true
		}
	}
	return event.Outcome{}, false
}

// Await is Do, but if the command is accepted, it goes on waiting for one of the events that u names. It returns the
// outcomes of the command and of the one that ended the wait, which can be the same. What follows from the command is what
// reactors have done because of its events (event.Command.Origin), whatever IDs other callers use. If ctx ends after the command
// was accepted, the error is event.ErrOutcomeUnknown, and first is set: the same command can be sent again to wait on.
func (p *Publisher) Await(ctx context.Context, c event.Command, aggregate, contentType string, body []byte, u Until) (first, last event.Outcome, err error) {
	if c.ID == "" {
		c.ID = NewCommandID()
	}
	c.Awaited = true
	// What follows can arrive before the command's own outcome, which has the versions of its events.
	stream := aggregate + "/" + string(c.Stream)
	f := p.wait.follow(stream)
	defer p.wait.leave(stream, f)
	first, err = p.Do(ctx, c, aggregate, contentType, body)
	if err != nil || first.Kind != event.Accepted {
		return first, last, err
	}
	if u.wants(first) && (u.Sees == nil || u.Sees(ctx, first)) {
		return first, first, nil
	}
	look := &time.Timer{}
	if first.Replayed && u.Past != nil {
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
			outcomes, unread = u.Past(ctx, first, u.Events)
			look.Reset(lookEvery)
		case <-ctx.Done():
			return first, last, fmt.Errorf("%w: command %s was accepted, but %s did not follow in time: %w", event.ErrOutcomeUnknown, c.ID, strings.Join(u.Events, " or "),
				errors.Join(ctx.Err(), unread))
		case <-p.open.Done():
			return first, last, fmt.Errorf("%w: command %s was accepted: %w", event.ErrOutcomeUnknown, c.ID, context.Cause(p.open))
		}
		if o, ended := u.ends(ctx, first, outcomes); ended {
			return first, o, nil
		}
	}
}

// lookEvery is how often Await looks for what followed before, because read models can be behind.
const lookEvery = 250 * time.Millisecond

// follower gets all outcomes whose origin is an event of one stream.
type follower struct {
	outcomes []event.Outcome // guarded by waiters.mu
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

func (ws *waiters) follow(stream string) *follower {
	f := &follower{more: make(chan struct{}, 1)}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.mu.followers[stream] = append(ws.mu.followers[stream], f)
	return f
}

func (ws *waiters) leave(stream string, f *follower) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	rest := slices.DeleteFunc(ws.mu.followers[stream], func(other *follower) bool { return other == f })
	if ws.mu.followers[stream] = rest; len(rest) == 0 {
		delete(ws.mu.followers, stream)
	}
}

// take returns the outcomes that have arrived since the last call.
func (ws *waiters) take(f *follower) []event.Outcome {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	all := f.outcomes
	f.outcomes = nil
	return all
}
