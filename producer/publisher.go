package producer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/telemetry/tracing"
	"github.com/cqrsflow/cqrsflow/topology"
)

// PublisherConfig configures a Publisher. Zero fields have the defaults given below.
type PublisherConfig struct {
	// Kafka are the options for connecting to the brokers. Required.
	Kafka []kgo.Opt
	// Prefix is the prefix of the topics' names. Default "cqrsflow".
	Prefix string
	// Aggregates are the names of the aggregate types to publish to; for those in a consistency boundary, the
	// boundary's. Required.
	Aggregates []string
	// InFlight is the maximum number of commands that Enqueue has accepted and that have no answer yet. Default 10,000.
	InFlight int
	// Sign sets a command's Auth just before it is published, as principal.Signer does. It is not called if Auth is
	// already set. If nil, commands are not signed. It is called concurrently.
	Sign func(c *event.Command, contentType string, body []byte) error
	// OnWaitEnd, if set, is called for every command of Do and Enqueue, with the time that its caller has waited, and
	// an error if there was no outcome. It is called concurrently and must return soon.
	OnWaitEnd func(aggregate string, took time.Duration, err error)
	// OnOutcome, if set, is called for every outcome in the log, whoever sent the command, in the order in which they
	// are read. It must return soon.
	OnOutcome func(event.Outcome)
	// Tracer creates a span for every command whose trace is sampled. The span ends when the broker has the command.
	// Optional.
	Tracer trace.Tracer
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// Publisher sends commands to their topics and receives their outcomes, from NewPublisher until Close. It is safe for
// concurrent use.
type Publisher struct {
	cfg   PublisherConfig
	cl    *kgo.Client // produces
	nagle nagle
	types map[string]*target
	slots chan struct{}
	wait  waiters
	ready chan struct{}
	// open ends when the publisher closes, and its cause is why. closed is closed when that is done.
	open   context.Context
	stop   context.CancelCauseFunc
	closed chan struct{}
}

// target is the destination for commands of an aggregate type.
type target struct {
	topics     topology.Topics
	partitions int32
}

// ErrPending is the event.ErrOutcomeUnknown for a command that the broker has, so it will be decided.
var ErrPending = fmt.Errorf("%w: the command is in the log but not decided yet", event.ErrOutcomeUnknown)

// Receipt is a command's position in the log.
type Receipt struct {
	CommandID string
	Partition int32
	Offset    int64
}

// NewPublisher connects to the brokers, reads the topics' partition counts, and starts to read the outcomes. ctx limits
// only the call itself; Close ends the publisher. Errors wrap event.ErrConfig or event.ErrUnavailable.
func NewPublisher(ctx context.Context, cfg PublisherConfig) (*Publisher, error) {
	cfg.Prefix = cmp.Or(cfg.Prefix, topology.DefaultPrefix)
	cfg.InFlight = cmp.Or(cfg.InFlight, 10_000)
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	if len(cfg.Kafka) == 0 || len(cfg.Aggregates) == 0 {
		return nil, fmt.Errorf("%w: publisher: Kafka and Aggregates are required", event.ErrConfig)
	}

	cl, err := kafkaclient.New(append(cfg.Kafka[:len(cfg.Kafka):len(cfg.Kafka)],
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.MaxBufferedRecords(max(cfg.InFlight, 1)*2),
		kgo.RecordDeliveryTimeout(30*time.Second),
	)...)
	if err != nil {
		return nil, fmt.Errorf("%w: publisher: %w", event.ErrConfig, err)
	}

	p := &Publisher{
		cfg:    cfg,
		cl:     cl,
		types:  map[string]*target{},
		slots:  make(chan struct{}, cfg.InFlight),
		ready:  make(chan struct{}),
		closed: make(chan struct{}),
	}
	p.wait.ended = cfg.OnWaitEnd
	p.wait.mu.byID = map[waitKey][]*waiter{}
	p.wait.mu.followers = map[string][]*follower{}
	names := make([]string, 0, len(cfg.Aggregates))
	for _, a := range cfg.Aggregates {
		p.types[a] = &target{topics: topology.TopicsOf(cfg.Prefix, a)}
		names = append(names, p.types[a].topics.Commands)
	}

	details, err := kadm.NewClient(cl).ListTopics(ctx, names...)
	if err != nil {
		cl.Close()
		return nil, fmt.Errorf("%w: publisher: topics: %w", event.ErrUnavailable, err)
	}

	for _, t := range p.types {
		d := details[t.topics.Commands]
		if d.Err == nil && len(d.Partitions) == 0 {
			d.Err = kerr.UnknownTopicOrPartition
		}

		if d.Err != nil {
			cl.Close()
			return nil, fmt.Errorf("%w: publisher: topic %s: %w; `cqrsflow topology apply` creates missing topics",
				event.ErrUnavailable, t.topics.Commands, d.Err)
		}

		t.partitions = int32(len(d.Partitions))
	}

	p.open, p.stop = context.WithCancelCause(context.WithoutCancel(ctx))
	go p.run()
	return p, nil
}

var errClosed = errors.New("the publisher is closed")

// Close closes the connections and stops reading outcomes. Call it when nothing more is published and all outcomes have
// arrived: commands that still wait for theirs end with event.ErrOutcomeUnknown. Later ones are not accepted. It can be
// called repeatedly, but not from a callback of Enqueue.
func (p *Publisher) Close() {
	p.stop(errClosed)
	<-p.closed
}

// usable returns an error that wraps event.ErrUnavailable if the publisher is closed.
func (p *Publisher) usable() error {
	if p.open.Err() != nil {
		return fmt.Errorf("%w: %w", event.ErrUnavailable, context.Cause(p.open))
	}

	return nil
}

// Partitions returns the number of partitions of one of the Aggregates; 0 for any other name.
func (p *Publisher) Partitions(aggregate string) int32 {
	if t := p.types[aggregate]; t != nil {
		return t.partitions
	}

	return 0
}

// NewCommandID returns a new command ID. It is a UUIDv7 (RFC 9562), so IDs sort by time.
func NewCommandID() string {
	id, err := uuid.NewV7()
	if err != nil {
		return rand.Text()
	}

	return id.String()
}

// Publish sends a command to its topic and waits until the broker has it, but not until it is decided. It does not
// check the body. A command without an ID gets one. c.Tenant and c.Boundary must be set if the stream has them.
//
// The error is event.ErrInvalid for an invalid command or stream ID, or a record that is too large for the broker. It
// is event.ErrUnknownType for an aggregate type that is not configured, event.ErrUnavailable if the command was not
// accepted, and event.ErrOutcomeUnknown if it may have been.
func (p *Publisher) Publish(
	ctx context.Context,
	c event.Command,
	aggregate, contentType string,
	body []byte,
) (Receipt, error) {
	if err := p.usable(); err != nil {
		return Receipt{CommandID: c.ID}, err
	}

	rec, span, err := p.record(&c, aggregate, contentType, body)
	if err != nil {
		return Receipt{CommandID: c.ID}, err
	}

	done := make(chan error, 1)
	p.nagle.send(func() { p.cl.TryProduce(ctx, rec, func(_ *kgo.Record, err error) { done <- err }) })
	err = <-done
	sent(span, rec, err)
	if err != nil {
		return Receipt{CommandID: c.ID}, produceError(aggregate, err)
	}

	return Receipt{CommandID: c.ID, Partition: rec.Partition, Offset: rec.Offset}, nil
}

// Do publishes a command and waits for its outcome until ctx ends. In addition to the errors of Publish, it returns
// event.ErrOutcomeUnknown if no outcome arrived in time, or ErrPending, which wraps it, if the broker has the command.
func (p *Publisher) Do(
	ctx context.Context,
	c event.Command,
	aggregate, contentType string,
	body []byte,
) (event.Outcome, error) {
	type answer struct {
		o   event.Outcome
		err error
	}
	got := make(chan answer, 1)
	w, err := p.send(ctx, &c, aggregate, contentType, body, func(o event.Outcome, err error) { got <- answer{o, err} })
	if err != nil {
		return event.Outcome{CommandID: c.ID}, err
	}

	select {
	case a := <-got:
		return a.o, a.err
	case <-ctx.Done():
		p.wait.give(w, event.Outcome{},
			fmt.Errorf("%w: command %s: no outcome in time: %w", p.late(w), c.ID, ctx.Err()))
		a := <-got
		return a.o, a.err
	}
}

// late returns the error for a missing outcome: ErrPending if the broker has the command, otherwise
// event.ErrOutcomeUnknown.
func (p *Publisher) late(w *waiter) error {
	p.wait.mu.Lock()
	defer p.wait.mu.Unlock()
	if w.offset >= 0 {
		return ErrPending
	}

	return event.ErrOutcomeUnknown
}

// Enqueue publishes a command without waiting for its outcome. It blocks while InFlight other commands have no answer.
// If it returns an error, the command was not published, and done is not called. Otherwise done is called exactly once,
// from another goroutine, with the outcome or the error that Do would have returned. It must not block. When ctx ends,
// the wait for the outcome ends, too.
func (p *Publisher) Enqueue(
	ctx context.Context,
	c event.Command,
	aggregate, contentType string,
	body []byte,
	done func(event.Outcome, error),
) error {
	select {
	case p.slots <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("%w: too many commands have no answer yet: %w", event.ErrUnavailable, ctx.Err())
	}

	var w *waiter
	var stop func() bool
	ready := make(chan struct{})
	w, err := p.send(ctx, &c, aggregate, contentType, body, func(o event.Outcome, err error) {
		<-ready
		if stop != nil {
			stop()
		}

		<-p.slots
		done(o, err)
	})
	if err != nil {
		<-p.slots
		return err
	}

	stop = context.AfterFunc(ctx, func() {
		p.wait.give(w, event.Outcome{}, fmt.Errorf("%w: command %s: %w", event.ErrOutcomeUnknown, c.ID, ctx.Err()))
	})
	close(ready)
	return nil
}

// Ready returns a channel that is closed when outcomes are being read. Do and Enqueue wait for it.
func (p *Publisher) Ready() <-chan struct{} { return p.ready }

func (p *Publisher) record(
	c *event.Command,
	aggregate, contentType string,
	body []byte,
) (*kgo.Record, tracing.Span, error) {
	none := tracing.Span{}
	c.Aggregate = aggregate
	t := p.types[c.Address().Log()]
	if t == nil {
		return nil, none, fmt.Errorf("%w: aggregate %q", event.ErrUnknownType, c.Address().Log())
	}
	if c.ID == "" {
		c.ID = NewCommandID()
	}

	if err := event.CheckCommandID(c.ID); err != nil {
		return nil, none, err
	}

	if err := c.Address().Check(); err != nil {
		return nil, none, err
	}

	if p.cfg.Sign != nil && c.Auth == "" {
		if err := p.cfg.Sign(c, contentType, body); err != nil {
			return nil, none, fmt.Errorf("command %s of %s/%s: %w", c.ID, aggregate, c.Stream, err)
		}
	}

	partition := topology.PartitionOf(c.Address().RecordKey(), t.partitions)
	var span tracing.Span
	if tracing.Wanted(p.cfg.Tracer, c.TraceParent) {
		span = tracing.Start(p.cfg.Tracer, c.TraceParent, tracing.Send(t.topics.Commands, partition,
			attribute.String("cqrsflow.command", c.Type), attribute.String("messaging.message.id", c.ID)))
		c.TraceParent = span.Parent()
	}

	var enc record.Encoder
	return enc.Command(c, t.topics.Commands, partition, contentType, body), span, nil
}

// sent ends a command's span after the broker has answered.
func sent(span tracing.Span, r *kgo.Record, err error) {
	if err != nil {
		span.Fail(err.Error())
	} else {
		span.Set(attribute.Int64("messaging.kafka.offset", r.Offset))
	}

	span.End()
}

func (p *Publisher) send(
	ctx context.Context,
	c *event.Command,
	aggregate, contentType string,
	body []byte,
	done func(event.Outcome, error),
) (*waiter, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w: no time was left to publish: %w", event.ErrUnavailable, err)
	}

	select {
	case <-p.ready:
	case <-p.open.Done():
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: outcomes are not being read: %w", event.ErrUnavailable, ctx.Err())
	}

	if err := p.usable(); err != nil {
		return nil, err
	}

	rec, span, err := p.record(c, aggregate, contentType, body)
	if err != nil {
		return nil, err
	}

	w := p.wait.add(waitKey{c.Address(), c.ID}, rec.Partition, done)
	// The broker may receive the command even if the caller no longer waits, so the caller's context must not cancel
	// this.
	p.nagle.send(func() {
		p.cl.TryProduce(context.WithoutCancel(ctx), rec, func(r *kgo.Record, err error) {
			sent(span, r, err)
			if err != nil {
				p.wait.give(w, event.Outcome{}, produceError(aggregate, err))
				return
			}

			p.wait.placed(w, r.Offset)
		})
	})
	return w, nil
}

// produceError distinguishes "not accepted" from "may have been accepted". The client reports a timeout only if no
// attempt to send the record can have succeeded (kgo.RecordDeliveryTimeout).
func produceError(aggregate string, err error) error {
	category := event.ErrOutcomeUnknown
	switch {
	case errors.Is(err, kerr.MessageTooLarge), errors.Is(err, kerr.RecordListTooLarge):
		category = event.ErrInvalid
	case errors.Is(err, kgo.ErrRecordTimeout), errors.Is(err, kgo.ErrMaxBuffered), errors.Is(err, kgo.ErrRecordRetries):
		category = event.ErrUnavailable
	}

	return fmt.Errorf("%w: publish to %s: %w", category, aggregate, err)
}
