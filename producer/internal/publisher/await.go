package publisher

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// endCondition decides whether outcomes end the wait of one call of [KafkaTransport.Await].
type endCondition struct {
	transport.Until

	// mayHaveMissed is set when Visible has refused an outcome without a state. Visible then depends on the history,
	// which may only have been behind, so Await asks History again.
	mayHaveMissed bool
}

// findEvent reports whether refs, which are events of o, contain an awaited event in a visible stream. If so, it
// returns the outcome for that stream.
func (u *endCondition) findEvent(ctx context.Context, o wire.Outcome, refs []event.Ref) (wire.Outcome, bool) {
	for _, ref := range refs {
		if !slices.Contains(u.Events, ref.Type) {
			continue
		}

		streamOutcome := o.ForStream(o.AddressOf(ref))
		if u.isVisible(ctx, streamOutcome) {
			return streamOutcome, true
		}
	}

	return wire.Outcome{}, false
}

// eventsAfter returns the events of an outcome that are in the given streams, after the given versions.
func eventsAfter(o *wire.Outcome, versions map[event.Address]event.Version) (later []event.Ref) {
	for _, ref := range o.Events {
		version, isAwaited := versions[o.AddressOf(ref)]
		if isAwaited && ref.Version > version {
			later = append(later, ref)
		}
	}

	return later
}

// eventsOfAnyCause returns the awaited event types that can end the wait without the command's origin.
func (u *endCondition) eventsOfAnyCause() (names []string) {
	for _, typ := range u.Types {
		for _, name := range u.Events {
			if typ.AwaitAnyCause && slices.Contains(typ.Appended, name) {
				names = append(names, name)
			}
		}
	}

	return names
}

// hasOwnEvent reports whether a command has appended an event of one of the types to the stream that it was sent to.
func hasOwnEvent(o *wire.Outcome, types ...string) bool {
	return slices.ContainsFunc(o.Events, func(ref event.Ref) bool {
		return slices.Contains(types, ref.Type) && o.AddressOf(ref) == o.Address()
	})
}

func (u *endCondition) isVisible(ctx context.Context, o wire.Outcome) bool {
	isVisible := u.Visible == nil || u.Visible(ctx, o)
	if !isVisible && o.State == nil {
		u.mayHaveMissed = true
	}

	return isVisible
}

// findEnd searches the outcomes for one that ends the wait. It considers only outcomes that result from the events in
// commandOutcome, the outcome of the command that Await has sent.
func (u *endCondition) findEnd(
	ctx context.Context,
	commandOutcome wire.Outcome,
	outcomes []wire.Outcome,
) (wire.Outcome, bool) {
	origins := commandOutcome.Origins()
	versions := aggregates.AwaitedStreams(u.Types, &commandOutcome)
	for _, outcome := range outcomes {
		later := eventsAfter(&outcome, versions)
		if streamOutcome, ok := u.findEvent(ctx, outcome, later); ok {
			return streamOutcome, true
		}

		if !slices.Contains(origins, outcome.Origin) {
			continue
		}

		failedFinally := outcome.Kind != event.Accepted && !outcome.DeadLettered
		if failedFinally && u.isVisible(ctx, outcome) {
			return outcome, true
		}

		if streamOutcome, ok := u.findEvent(ctx, outcome, outcome.Events); ok {
			return streamOutcome, true
		}
	}

	return wire.Outcome{}, false
}

// Await is like [KafkaTransport.Do], but after the command is accepted, it continues to wait for an event of one of the
// types in Until.Events. Only the command's own events, and events that reactors cause in response to them, end the
// wait. Await identifies these events by [wire.Command.Origin], which other clients cannot forge. Until.Types
// describes the exception.
//
// Await returns two outcomes: the outcome of the command itself, and the outcome that ended the wait. They are the same
// if the command itself appended an awaited event. If the second outcome belongs to a transaction, it describes the
// stream of the awaited event (see [wire.Outcome.ForStream]).
//
// If ctx ends after the command was accepted, Await returns the command's outcome and an error that wraps
// [event.ErrOutcomeUnknown]. Send the same command again to continue waiting.
func (p *KafkaTransport) Await(
	ctx context.Context,
	cmd wire.Command,
	aggregate, contentType string,
	body []byte,
	awaited transport.Until,
) (first, last wire.Outcome, err error) {
	if cmd.ID == "" {
		cmd.ID = transport.NewCommandID()
	}

	until := endCondition{Until: awaited}
	cmd.Awaited = true
	cmd.AwaitedEvents = until.Events
	cmd.Aggregate = aggregate

	// Start following before the command is sent, because the outcomes of reactions can arrive before the command's
	// own outcome.
	reactions := &follower{events: until.eventsOfAnyCause(), notify: make(chan struct{}, 1)}
	if cmd.Boundary == "" {
		p.waiters.follow(reactions, cmd.Address().String())
	} else {
		p.waiters.follow(reactions, anyStream)
	}
	defer p.waiters.follow(reactions) // without streams, this unregisters the follower

	first, err = p.Do(ctx, cmd, aggregate, contentType, body)
	if err != nil || first.Kind != event.Accepted {
		return first, last, err
	}

	if own, found := until.findEvent(ctx, first, first.Events); found {
		return first, own, nil
	}

	// A deleted stream has no owner who could see it, but the sender of the deletion knows its events anyway.
	if hasOwnEvent(&first, aggregates.DeletedType) && hasOwnEvent(&first, until.Events...) {
		return first, first.ForStream(first.Address()), nil
	}

	// From now on, follow only the streams that the command has changed.
	var streams []string
	for _, ref := range first.Events {
		streams = append(streams, first.AddressOf(ref).String())
	}

	slices.Sort(streams)
	p.waiters.follow(reactions, slices.Compact(streams)...)

	last, err = p.awaitEnd(ctx, first, reactions, &until)
	return first, last, err
}

// awaitEnd returns the outcome that ends the wait after the accepted command with the outcome first.
func (p *KafkaTransport) awaitEnd(
	ctx context.Context,
	first wire.Outcome,
	reactions *follower,
	until *endCondition,
) (last wire.Outcome, err error) {
	var historyDue <-chan time.Time
	if first.Replayed && until.History != nil {
		historyDue = time.After(0)
	}

	var historyErr error
	for {
		var outcomes []wire.Outcome
		select {
		case <-reactions.notify:
			outcomes = p.waiters.take(reactions)
		case <-historyDue:
			outcomes, historyErr = until.History(ctx, first, until.Events)
			historyDue = time.After(historyPollInterval)
		case <-ctx.Done():
			err = fmt.Errorf("%w: command %s was accepted, but %s did not follow in time: %w",
				event.ErrOutcomeUnknown, first.CommandID, strings.Join(until.Events, " or "),
				errors.Join(ctx.Err(), historyErr))
			// historyErr may wrap ErrUnavailable, which would wrongly suggest that the command was not accepted.
			return last, wire.OneCategory(err)
		case <-p.lifetime.Done():
			return last, fmt.Errorf("%w: command %s was accepted: %w",
				event.ErrOutcomeUnknown, first.CommandID, context.Cause(p.lifetime))
		}

		if o, ended := until.findEnd(ctx, first, outcomes); ended {
			return o, nil
		}

		if until.mayHaveMissed && until.History != nil && historyDue == nil {
			historyDue = time.After(historyPollInterval)
		}
	}
}

// historyPollInterval is how often Await calls Until.History. One call is not enough, because read models can lag.
const historyPollInterval = 250 * time.Millisecond

// anyStream matches all streams. Await follows it until a transaction's outcome shows which streams have changed.
const anyStream = ""

// follower collects the outcomes whose origin is an event in one of its streams, and the outcomes that add an event of
// certain types to one of its streams.
type follower struct {
	// events are these types.
	events   []string
	streams  []string       // guarded by waiters.mu
	outcomes []wire.Outcome // guarded by waiters.mu
	// notify receives a value when an outcome is added.
	notify chan struct{}
}

// add stores an outcome, and wakes up the goroutine that waits in Await. The caller must hold waiters.mu.
func (f *follower) add(o wire.Outcome) {
	f.outcomes = append(f.outcomes, o)
	select {
	case f.notify <- struct{}{}:
	default:
	}
}

// follow replaces the streams that a follower follows. Without streams, it unregisters the follower.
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

// notifyFollowers passes an outcome to its followers, possibly more than once. The caller must hold ws.mu.
func (ws *waiters) notifyFollowers(outcome *wire.Outcome) {
	if len(ws.mu.followers) == 0 {
		return
	}

	// Only the rejection of a reactor's command is final. The job of a subscriber can be retried.
	if outcome.Kind != event.Accepted && outcome.Reactor == "" {
		return
	}

	// The origin identifies an event. The text before its last slash is the address of the event's stream.
	if end := strings.LastIndexByte(outcome.Origin, '/'); end > 0 {
		for _, f := range ws.followersOf(outcome.Origin[:end]) {
			f.add(*outcome)
		}
	}

	for _, ref := range outcome.Events {
		for _, f := range ws.followersOf(outcome.AddressOf(ref).String()) {
			if slices.Contains(f.events, ref.Type) {
				f.add(*outcome)
			}
		}
	}
}

// followersOf returns the followers of a stream. The caller must hold ws.mu, and must not modify the result.
func (ws *waiters) followersOf(stream string) []*follower {
	return append(slices.Clip(ws.mu.followers[anyStream]), ws.mu.followers[stream]...)
}

// take returns the outcomes that have arrived since the last call.
func (ws *waiters) take(f *follower) []wire.Outcome {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	all := f.outcomes
	f.outcomes = nil
	return all
}
