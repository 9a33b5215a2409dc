package apitest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Processor decides commands in memory, as far as the tests of responses need it.
type Processor struct {
	Types map[string]*aggregates.Type
	// Override, if set, provides the outcome instead.
	Override func(c wire.Command, aggregate, contentType string, body []byte) (wire.Outcome, error)
	// Backlog, if set, returns how long the outcome of a command would take.
	Backlog func(*wire.Command) time.Duration
	// Logged is the only command in the log.
	Logged *LoggedCommand
	// Follow are the outcomes that follow from each accepted command.
	Follow []wire.Outcome

	mu struct {
		sync.Mutex
		offset    int64
		streams   map[string]aggregates.Snapshot
		known     map[string]wire.Outcome
		published []wire.Command
		// lastDelivery is closed when the outcome of the latest call of Enqueue has been delivered.
		lastDelivery chan struct{}
	}
}

// NewProcessor returns a processor whose streams are empty.
func NewProcessor(all []*aggregates.Type) *Processor {
	p := &Processor{Types: map[string]*aggregates.Type{}}
	for _, t := range all {
		p.Types[t.Name] = t
	}

	p.mu.streams = map[string]aggregates.Snapshot{}
	p.mu.known = map[string]wire.Outcome{}
	return p
}

// Admit is like CheckBacklog.
func (p *Processor) Admit(_ context.Context, c *wire.Command, wait time.Duration, _ int64) error {
	return p.CheckBacklog(c, wait)
}

// CheckBacklog returns an error if Backlog exceeds the wait.
func (p *Processor) CheckBacklog(c *wire.Command, wait time.Duration) error {
	if p.Backlog == nil {
		return nil
	}

	if expected := p.Backlog(c); expected > wait {
		return &transport.OverloadError{Excess: expected - wait}
	}

	return nil
}

// Publish decides a command, and returns only its receipt.
func (p *Processor) Publish(
	ctx context.Context,
	c wire.Command,
	aggregate, contentType string,
	body []byte,
) (transport.Receipt, error) {
	_, err := p.Do(ctx, c, aggregate, contentType, body)
	return transport.Receipt{CommandID: c.ID}, err
}

// Enqueue decides a command, and passes the outcome to done in another goroutine. Like the publisher, it keeps the
// order of the outcomes.
func (p *Processor) Enqueue(
	ctx context.Context,
	c wire.Command,
	aggregate, contentType string,
	body []byte,
	done func(wire.Outcome, error),
) error {
	o, err := p.Do(ctx, c, aggregate, contentType, body)
	delivered := make(chan struct{})
	p.mu.Lock()
	previous := p.mu.lastDelivery
	p.mu.lastDelivery = delivered
	p.mu.Unlock()

	go func() {
		defer close(delivered)
		if previous != nil {
			<-previous
		}

		done(o, err)
	}()
	return nil
}

// Sent returns Logged if it is the command of the outcome.
func (p *Processor) Sent(_ context.Context, o wire.Outcome) (*transport.Sent, error) {
	if p.Logged == nil || o.CommandOffset != p.Logged.Offset {
		return nil, event.ErrNotFound
	}

	return &p.Logged.Sent, nil
}

// Do records a command as published, and decides it.
func (p *Processor) Do(
	_ context.Context,
	c wire.Command,
	aggregate, contentType string,
	body []byte,
) (wire.Outcome, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.published = append(p.mu.published, c)
	if p.Override != nil {
		return p.Override(c, aggregate, contentType, body)
	}

	t := p.Types[aggregate]
	p.mu.offset++
	o := wire.Outcome{
		Aggregate:     aggregate,
		Stream:        c.Stream,
		CommandID:     c.ID,
		Kind:          event.Accepted,
		CommandOffset: p.mu.offset,
	}
	key := aggregate + "/" + string(c.Stream)
	s, ok := p.mu.streams[key]
	if !ok {
		s = t.EmptySnapshot()
	}

	decoded, err := t.Codec.DecodeCommand(c.Type, contentType, body)
	if err != nil {
		return o, err
	}

	if fields := t.Codec.ValidateCommand(decoded); len(fields) > 0 {
		o.Kind = event.Invalid
		o.Code = "invalid_command"
		o.Message = "the command breaks the rules of its schema"
		o.Fields = fields
		return o, nil
	}

	if first, ok := p.mu.known[key+"/"+c.ID]; ok {
		o = first
		o.Replayed = true
	} else if c.ExpectedVersion != nil && *c.ExpectedVersion != s.Version {
		o.Kind = event.Conflict
		o.Code = "version_conflict"
		o.Message = "expected another version"
	} else if s, err = p.decide(t, c, decoded, s, &o); err != nil {
		return o, err
	}

	p.mu.streams[key] = s
	o.Version = s.Version
	if s.Version > 0 && c.ReturnState {
		o.State, err = t.Codec.EncodeState(nil, s.State)
	}
	if o.Kind == event.Accepted {
		p.mu.known[key+"/"+c.ID] = o
	}

	return o, err
}

// Await returns the outcomes in Follow, like a publisher that finds them.
func (p *Processor) Await(
	ctx context.Context,
	c wire.Command,
	aggregate, contentType string,
	body []byte,
	u transport.Until,
) (first, last wire.Outcome, err error) {
	if first, err = p.Do(ctx, c, aggregate, contentType, body); err != nil || first.Kind != event.Accepted {
		return first, last, err
	}

	for _, o := range p.Follow {
		if u.Visible(ctx, o) {
			return first, o, nil
		}
	}

	return first, last, event.ErrOutcomeUnknown
}

func (p *Processor) decide(
	t *aggregates.Type,
	c wire.Command,
	body any,
	s aggregates.Snapshot,
	o *wire.Outcome,
) (aggregates.Snapshot, error) {
	c.Time, c.RecordedTime = Start, Start
	events, err := t.Decide(c, body, s.State)
	if rejection, ok := errors.AsType[*event.Rejection](err); ok {
		o.Kind = event.Rejected
		o.Code = rejection.Code
		o.Message = rejection.Message
		return s, nil
	} else if err != nil {
		return s, err
	}

	for _, e := range events {
		typ, _, _, err := t.Codec.EncodeEvent(nil, e)
		if err != nil {
			return s, err
		}

		s.State = t.Evolve(s.State, e)
		s.Version = s.Version + 1
		o.Events = append(o.Events, event.Ref{Type: typ, Version: s.Version})
	}

	o.Position = event.Position{Aggregate: t.Name, Partition: 3, Offset: p.mu.offset}
	return s, nil
}

// Published returns the commands that have been published, in order.
func (p *Processor) Published() []wire.Command {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.mu.published)
}

// LoggedCommand is a command in the log.
type LoggedCommand struct {
	transport.Sent
	Offset int64
}
