package inmemory

import (
	"cmp"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Reactor turns events into commands.
type Reactor struct {
	Name string
	// MaxReactions is reactor.Spec.MaxReactions.
	MaxReactions int
	// Wants selects the events for React, which returns the commands that an event causes.
	Wants func(*event.Envelope) bool
	React func(*event.Recorded) []Reaction
}

// Reaction is a command that an event causes, in the tenant of that event.
type Reaction struct {
	To     *aggregates.Type
	Stream event.StreamID
	Body   proto.Message
}

// reactorStream is a stream whose events a reactor reads.
type reactorStream struct {
	reactor string
	stream  event.Address
}

// reactorPrincipal sends the commands of reactors and deadlines.
var reactorPrincipal = principal.Principal{Kind: principal.Service, ID: wire.ReactorService}.String()

var errBlocked = errors.New("an earlier event of the stream is a dead job")

// runReactors handles events until no reactor has any left.
func (r *Runtime) runReactors() {
	for i := 0; i < len(r.unhandled); i++ { // The commands add events.
		e := r.unhandled[i]
		for j := range r.cfg.Reactors {
			if reactor := &r.cfg.Reactors[j]; reactor.Wants(&e.Envelope) {
				r.react(reactor, e)
			}
		}
	}

	r.unhandled = r.unhandled[:0]
}

// react sends the commands of a reactor for an event.
func (r *Runtime) react(reactor *Reactor, e *event.Recorded) {
	reactions, commands, err := r.derive(reactor, e)
	if err != nil {
		r.blocked[reactorStream{reactor.Name, e.Address()}] = true
		r.deadJobs = append(r.deadJobs, DeadJob{
			Consumer: reactor.Name, Stream: e.Address(), Err: fmt.Errorf("%s: %w", e.Type, err),
		})
		return
	}

	for i := range commands {
		command, body := &commands[i], reactions[i].Body
		command.Principal = reactorPrincipal
		if err := r.execute(command, body).Err; err != nil {
			r.deadJobs = append(r.deadJobs, DeadJob{
				Consumer: reactor.Name, Stream: e.Address(), Command: body,
				Err: fmt.Errorf("%s of %s: %w", command.Type, command.Address(), err),
			})
		}
	}
}

// derive returns the commands that an event causes, with their bodies.
func (r *Runtime) derive(reactor *Reactor, e *event.Recorded) ([]Reaction, []wire.Command, error) {
	if r.blocked[reactorStream{reactor.Name, e.Address()}] {
		return nil, nil, errBlocked
	}

	own := *e // A handler may modify its event, or put parts of it into a command.
	own.Body = codec.Clone(e.Body.(proto.Message))
	reactions, err := usercode.CatchResult(func() ([]Reaction, error) { return reactor.React(&own), nil })
	if err != nil {
		return nil, nil, err
	}

	targets := make([]causation.Target, len(reactions))
	for i, reaction := range reactions {
		to := reaction.To.At(e.Tenant, reaction.Stream)
		targets[i] = causation.Target{To: to, Keyed: reaction.To.Keyed, Type: codec.Name(reaction.Body)}
	}

	maxReactions := cmp.Or(reactor.MaxReactions, causation.DefaultMaxReactions)
	commands, err := causation.Reactions(reactor.Name, maxReactions, &e.Envelope, targets)
	return reactions, commands, err
}
