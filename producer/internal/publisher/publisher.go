package publisher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/base/tracing"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Config configures a KafkaTransport. Zero fields have the defaults given below.
type Config struct {
	// Kafka are the options for connecting to the brokers. Required.
	Kafka []kgo.Opt
	// Prefix is the prefix of the topics' names. Default "cqrsflow".
	Prefix string
	// Aggregates are the names of the aggregate types to publish to. For a type in a consistency boundary, use the name
	// of the boundary. Required.
	Aggregates []string
	// ReplyTopic, if set, is read instead of the outcomes topics (see record.Reply).
	ReplyTopic string
	// EventBytes is the setting processor.event_bytes, which can raise the size of the largest command. Optional.
	EventBytes int
	// InFlight is the maximum number of commands from Enqueue that can wait for their outcomes at once. Default 10,000.
	InFlight int
	// Sign sets a command's Auth just before it is published, as signature.ServiceKey does. It is not called if Auth is
	// already set. If nil, commands are anonymous. It is called concurrently.
	Sign func(c *wire.Command, contentType string, body []byte) error
	// PoliciesChecksum, if set, returns the value of wire.Command.Policies. It is called concurrently.
	PoliciesChecksum func() string
	// OnWaitEnd, if set, is called when Do or Enqueue stops waiting for an outcome. It receives the duration of the
	// wait, and an error if no outcome arrived. It is called concurrently and must return quickly.
	OnWaitEnd func(aggregate string, took time.Duration, err error)
	// OnOverload, if set, is called concurrently for each command that is shed. It must return quickly.
	OnOverload func(aggregate string)
	// OnOutcome, if set, is called for every outcome that the publisher reads, in order, including the outcomes of
	// other senders. It must return quickly.
	OnOutcome func(wire.Outcome)
	// Tracer creates a span for every command whose trace is sampled. The span ends when the broker acknowledges the
	// command. Optional.
	Tracer trace.Tracer
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// KafkaTransport sends commands to their topics and receives their outcomes. Create it with [New], and call
// [KafkaTransport.Close] when it is no longer needed. It is safe for concurrent use.
type KafkaTransport struct {
	cfg     Config
	client  *kgo.Client // used only to produce
	batcher batcher
	// writeTime is how long the brokers took to acknowledge the latest command, in nanoseconds.
	writeTime atomic.Int64
	targets   map[string]*target // by the names in Config.Aggregates
	// slots is a semaphore that enforces InFlight.
	slots   chan struct{}
	waiters waiters
	backlog backlog
	// callers is the number of calls of Admit and Do that are in progress.
	callers atomic.Int64
	// smallTurns and largeTurns are the semaphores of Admit.
	smallTurns, largeTurns chan struct{}
	// ready is closed once the publisher reads outcomes.
	ready chan struct{}
	// lifetime is canceled, with the reason as its cause, when the publisher starts to close. stop cancels it. The last
	// channel signals that the publisher has finished closing.
	lifetime context.Context
	stop     context.CancelCauseFunc
	closed   chan struct{}
}

// target is the destination for commands of an aggregate type.
type target struct {
	topics     topology.Topics
	partitions int32
}

const (
	// defaultInFlight is the default of Config.InFlight.
	defaultInFlight = 10_000
	// defaultRequestBytes is the largest request that the client and the brokers accept by default.
	defaultRequestBytes = 100 << 20
	// deliveryTimeout is how long the Kafka client tries to send a command to the broker.
	deliveryTimeout = 30 * time.Second
)

// New connects to the brokers, reads the topics' partition counts, and starts to read the outcomes. ctx limits
// only the call itself; Close ends the publisher. Errors wrap event.ErrConfig or event.ErrUnavailable.
func New(ctx context.Context, cfg Config) (*KafkaTransport, error) {
	cfg.Prefix = cmp.Or(cfg.Prefix, topology.DefaultPrefix)
	cfg.InFlight = cmp.Or(cfg.InFlight, defaultInFlight)
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	if len(cfg.Kafka) == 0 || len(cfg.Aggregates) == 0 {
		return nil, fmt.Errorf("%w: publisher: Kafka and Aggregates are required", event.ErrConfig)
	}

	var sizeLimits map[string]int // set before the first command is sent
	client, err := kafkaclient.New(append(slices.Clip(cfg.Kafka),
		kgo.ProducerBatchMaxBytesFn(func(topic string) int32 { return cfg.batchBytes(sizeLimits[topic]) }),
		kgo.BrokerMaxWriteBytes(max(defaultRequestBytes, cfg.batchBytes(0))),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.MaxBufferedRecords(max(cfg.InFlight, 1)*2),
		kgo.RecordDeliveryTimeout(deliveryTimeout),
	)...)
	if err != nil {
		return nil, fmt.Errorf("%w: publisher: %w", event.ErrConfig, err)
	}

	p := &KafkaTransport{
		cfg:        cfg,
		client:     client,
		targets:    map[string]*target{},
		slots:      make(chan struct{}, cfg.InFlight),
		smallTurns: make(chan struct{}, smallTurns),
		largeTurns: make(chan struct{}, largeTurns),
		ready:      make(chan struct{}),
		closed:     make(chan struct{}),
	}
	p.backlog.queues = map[queueKey]*queue{}
	p.waiters.onEnd = cfg.OnWaitEnd
	p.waiters.mu.byID = map[waitKey][]*waiter{}
	p.waiters.mu.followers = map[string][]*follower{}
	names := make([]string, 0, len(cfg.Aggregates))
	for _, aggregate := range cfg.Aggregates {
		p.targets[aggregate] = &target{topics: topology.TopicsOf(cfg.Prefix, aggregate)}
		names = append(names, p.targets[aggregate].topics.Commands)
	}

	details, err := kadm.NewClient(client).ListTopics(ctx, names...)
	if err != nil {
		client.Close()
		return nil, fmt.Errorf("%w: publisher: topics: %w", event.ErrUnavailable, err)
	}

	for _, t := range p.targets {
		detail := details[t.topics.Commands]
		if detail.Err == nil && len(detail.Partitions) == 0 {
			detail.Err = kerr.UnknownTopicOrPartition
		}

		if detail.Err != nil {
			client.Close()
			return nil, fmt.Errorf("%w: publisher: topic %s: %w; `cqrsflow topology apply` creates missing topics",
				event.ErrUnavailable, t.topics.Commands, detail.Err)
		}

		t.partitions = int32(len(detail.Partitions))
	}

	sizeLimits = kafkaclient.SizeLimits(ctx, client, names...)
	if cfg.ReplyTopic != "" {
		if _, err := foreigntopic.Describe(ctx, client, cfg.ReplyTopic, foreigntopic.Read); err != nil {
			client.Close()
			return nil, fmt.Errorf("publisher: ReplyTopic: %w", err)
		}
	}

	p.lifetime, p.stop = context.WithCancelCause(context.WithoutCancel(ctx))
	go p.run()
	return p, nil
}

// batchBytes returns the size of the batches for a topic with a max.message.bytes, which is 0 if it is unknown. Kafka
// refuses a whole batch, whereas the client refuses only the command that is too large.
func (c Config) batchBytes(topicLimit int) int32 {
	const (
		keyAndHeaders = 40_000 // With the default settings, a batch then stays within the brokers' default limit.
		minBytes      = 512    // the client's minimum; a closed topic has a lower limit, until it is opened again
	)
	largest := maxsize.Command(c.EventBytes) + keyAndHeaders
	if topicLimit < minBytes {
		return int32(largest)
	}

	return int32(min(topicLimit, largest))
}

var errClosed = errors.New("the publisher is closed")

// Close closes the connections and stops reading outcomes. Call it after all outcomes have arrived: calls that are
// still waiting fail with [event.ErrOutcomeUnknown], and later calls fail with [event.ErrUnavailable]. Close can be
// called more than once, but must not be called from a callback of [KafkaTransport.Enqueue].
func (p *KafkaTransport) Close() {
	p.stop(errClosed)
	<-p.closed
}

// checkOpen returns an error that wraps event.ErrUnavailable if the publisher is closed.
func (p *KafkaTransport) checkOpen() error {
	if p.lifetime.Err() != nil {
		return fmt.Errorf("%w: %w", event.ErrUnavailable, context.Cause(p.lifetime))
	}

	return nil
}

// Partitions returns the number of partitions for a name in [Config.Aggregates], or 0 for any other name.
func (p *KafkaTransport) Partitions(aggregate string) int32 {
	if t := p.targets[aggregate]; t != nil {
		return t.partitions
	}

	return 0
}

// Publish sends a command and waits until the broker has stored it. It does not wait for the outcome, and does not
// validate the body. If cmd.ID is empty, Publish generates an ID. The caller must set cmd.Tenant and cmd.Boundary if
// the stream has a tenant or a boundary.
//
// Errors wrap one of these categories:
//
//   - [event.ErrInvalid]: the command ID, the stream ID or the metadata is invalid, or the record is too large.
//   - [event.ErrUnknownType]: the aggregate type is not in [Config.Aggregates].
//   - [event.ErrUnavailable]: the command was not stored.
//   - [event.ErrOutcomeUnknown]: the command may have been stored.
func (p *KafkaTransport) Publish(
	ctx context.Context,
	cmd wire.Command,
	aggregate, contentType string,
	body []byte,
) (transport.Receipt, error) {
	if err := p.checkOpen(); err != nil {
		return transport.Receipt{CommandID: cmd.ID}, err
	}

	rec, span, err := p.newRecord(&cmd, aggregate, contentType, body)
	if err != nil {
		return transport.Receipt{CommandID: cmd.ID}, err
	}

	done := make(chan error, 1)
	p.produce(ctx, &cmd, rec, func(err error) { done <- err })
	err = <-done
	endSpan(span, rec, err)
	if err != nil {
		return transport.Receipt{CommandID: cmd.ID}, produceError(aggregate, rec, err)
	}

	return transport.Receipt{CommandID: cmd.ID, Partition: rec.Partition, Offset: rec.Offset}, nil
}

// Do publishes a command and waits for its outcome until ctx ends. A rejection is not an error: check the outcome's
// Kind.
//
// The errors are the same as for [KafkaTransport.Publish]. In addition, if no outcome arrives in time, the error wraps
// [event.ErrOutcomeUnknown]. If the broker has acknowledged the command by then, the error also wraps
// a [transport.PendingError].
func (p *KafkaTransport) Do(
	ctx context.Context,
	cmd wire.Command,
	aggregate, contentType string,
	body []byte,
) (wire.Outcome, error) {
	p.callers.Add(1)
	defer p.callers.Add(-1)

	type result struct {
		outcome wire.Outcome
		err     error
	}
	results := make(chan result, 1)
	pending, err := p.send(ctx, &cmd, aggregate, contentType, body, func(o wire.Outcome, err error) {
		o = cmd.RestoreRejection(o)
		results <- result{o, err}
	})
	if err != nil {
		return wire.Outcome{CommandID: cmd.ID}, err
	}

	select {
	case r := <-results:
		return r.outcome, r.err
	case <-ctx.Done():
		p.waiters.finish(pending, wire.Outcome{},
			fmt.Errorf("%w: command %s: no outcome in time: %w",
				p.timeoutError(pending), cmd.ID, ctx.Err()))
		r := <-results // the outcome, if it arrived just before finish was called
		return r.outcome, r.err
	}
}

// timeoutError returns the category for an outcome that did not arrive in time: ErrPending if the broker has
// acknowledged the command, and otherwise event.ErrOutcomeUnknown.
func (p *KafkaTransport) timeoutError(w *waiter) error {
	p.waiters.mu.Lock()
	defer p.waiters.mu.Unlock()
	if w.offset >= 0 {
		return transport.PendingError{Offset: w.offset}
	}

	return event.ErrOutcomeUnknown
}

// Enqueue publishes a command without waiting for its outcome. It blocks while [Config.InFlight] other
// commands are waiting for their outcomes.
//
// If Enqueue returns an error, the command was not published and onDone is not called. Otherwise onDone is called
// exactly once, from another goroutine, with the outcome or the error that [KafkaTransport.Do] would have returned. The
// callback must not block. If ctx ends before the outcome arrives, the callback receives an error.
func (p *KafkaTransport) Enqueue(
	ctx context.Context,
	cmd wire.Command,
	aggregate, contentType string,
	body []byte,
	onDone func(wire.Outcome, error),
) error {
	select {
	case p.slots <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("%w: too many commands are waiting for their outcomes: %w", event.ErrUnavailable, ctx.Err())
	}

	var pending *waiter
	var stopWatching func() bool
	// The callback can run before send returns, so it waits until stopWatching is set.
	stopIsSet := make(chan struct{})
	pending, err := p.send(ctx, &cmd, aggregate, contentType, body, func(o wire.Outcome, err error) {
		o = cmd.RestoreRejection(o)
		<-stopIsSet
		if stopWatching != nil {
			stopWatching()
		}

		<-p.slots
		onDone(o, err)
	})
	if err != nil {
		<-p.slots
		return err
	}

	stopWatching = context.AfterFunc(ctx, func() {
		p.waiters.finish(pending, wire.Outcome{},
			fmt.Errorf("%w: command %s: %w", event.ErrOutcomeUnknown, cmd.ID, ctx.Err()))
	})
	close(stopIsSet)
	return nil
}

// Ready returns a channel that is closed once the publisher has started to read outcomes. Do and Enqueue wait for this
// automatically.
func (p *KafkaTransport) Ready() <-chan struct{} { return p.ready }

// newRecord completes, validates and signs a command, and returns its Kafka record and its tracing span.
func (p *KafkaTransport) newRecord(
	cmd *wire.Command,
	aggregate, contentType string,
	body []byte,
) (*kgo.Record, tracing.Span, error) {
	noSpan := tracing.Span{}
	cmd.Aggregate = aggregate
	destination := p.targets[cmd.Address().Log()]
	if destination == nil {
		return nil, noSpan, fmt.Errorf("%w: aggregate %q", event.ErrUnknownType, cmd.Address().Log())
	}
	if cmd.ID == "" {
		cmd.ID = transport.NewCommandID()
	}

	if err := wire.CheckCommandID(cmd.ID); err != nil {
		return nil, noSpan, err
	}

	if err := cmd.Address().Check(); err != nil {
		return nil, noSpan, err
	}

	if err := cmd.Metadata.Check(); err != nil {
		return nil, noSpan, err
	}

	if p.cfg.ReplyTopic != "" {
		if cmd.Awaited {
			return nil, noSpan, fmt.Errorf("%w: a publisher with a ReplyTopic cannot await events", event.ErrConfig)
		}

		cmd.ReturnState = false
	}

	if p.cfg.PoliciesChecksum != nil {
		cmd.Policies = p.cfg.PoliciesChecksum()
	}

	if p.cfg.Sign != nil && cmd.Auth == "" {
		if err := p.cfg.Sign(cmd, contentType, body); err != nil {
			return nil, noSpan, fmt.Errorf("command %s of %s/%s: %w", cmd.ID, aggregate, cmd.Stream, err)
		}
	}

	partition := topology.PartitionOf(cmd.RecordKey(), destination.partitions)
	var span tracing.Span
	if tracing.Wanted(p.cfg.Tracer, cmd.TraceParent) {
		span = tracing.Start(p.cfg.Tracer, cmd.TraceParent, tracing.Send(destination.topics.Commands, partition,
			attribute.String("cqrsflow.command", cmd.Type), attribute.String("messaging.message.id", cmd.ID)))
		cmd.TraceParent = span.Parent()
	}

	var enc record.Encoder
	return enc.Command(cmd, destination.topics.Commands, partition, contentType, body), span, nil
}

// endSpan ends a command's span with the broker's response.
func endSpan(span tracing.Span, r *kgo.Record, err error) {
	if err != nil {
		span.Fail(errorType(err), err.Error())
	} else {
		span.Set(attribute.Int64("messaging.kafka.offset", r.Offset))
	}

	span.End()
}

// errorType returns the attribute error.type for a record that was not sent: the name of Kafka's error code, or the
// value that OpenTelemetry defines for all other errors.
func errorType(err error) string {
	if kafkaErr, ok := errors.AsType[*kerr.Error](err); ok {
		return kafkaErr.Message
	}

	return "_OTHER"
}

// send publishes a command and registers the onDone callback for its outcome. If send returns an error, onDone is not
// called.
func (p *KafkaTransport) send(
	ctx context.Context,
	cmd *wire.Command,
	aggregate, contentType string,
	body []byte,
	onDone func(wire.Outcome, error),
) (*waiter, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w: no time was left to publish: %w", event.ErrUnavailable, err)
	}

	select {
	case <-p.ready:
	case <-p.lifetime.Done():
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: outcomes are not being read: %w", event.ErrUnavailable, ctx.Err())
	}

	if err := p.checkOpen(); err != nil {
		return nil, err
	}

	rec, span, err := p.newRecord(cmd, aggregate, contentType, body)
	if err != nil {
		return nil, err
	}

	pending := p.waiters.add(waitKey{cmd.Address(), cmd.ID}, rec.Partition, onDone)
	// The broker may receive the command even after the caller has stopped waiting, so the caller's context must not
	// cancel the request.
	p.produce(context.WithoutCancel(ctx), cmd, rec, func(err error) {
		endSpan(span, rec, err)
		if err != nil {
			p.waiters.finish(pending, wire.Outcome{}, produceError(aggregate, rec, err))
			return
		}

		p.waiters.setOffset(pending, rec.Offset)
	})
	return pending, nil
}

// produce writes a record with the next batch, and then calls onResult, which must not block.
func (p *KafkaTransport) produce(ctx context.Context, cmd *wire.Command, rec *kgo.Record, onResult func(error)) {
	partition := p.queueOf(cmd)
	p.backlog.addUnstored(partition, 1)
	interval := batchInterval(time.Duration(p.writeTime.Load()), p.waiters.count())
	p.batcher.send(interval, func() {
		sent := time.Now()
		p.client.TryProduce(ctx, rec, func(_ *kgo.Record, err error) {
			p.writeTime.Store(int64(time.Since(sent)))
			if err == nil {
				p.backlog.stored(partition, rec.Offset)
			}

			p.backlog.addUnstored(partition, -1)
			onResult(err)
		})
	})
}

// produceError categorizes an error of the Kafka client by whether the record may have been stored. The client reports
// a timeout only if no attempt to send the record can have succeeded (see kgo.RecordDeliveryTimeout).
func produceError(aggregate string, rec *kgo.Record, err error) error {
	// No working system rejects a record of this size. The command is valid, and its sender must keep it.
	const smallValueBytes = 64 << 10
	if errors.Is(err, kerr.MessageTooLarge) && len(rec.Value) < smallValueBytes {
		return fmt.Errorf("%w: publish to %s: %w; `cqrsflow backup --final` has probably closed the topic %s",
			event.ErrUnavailable, aggregate, err, rec.Topic)
	}

	category := event.ErrOutcomeUnknown
	switch {
	case errors.Is(err, kerr.MessageTooLarge), errors.Is(err, kerr.RecordListTooLarge):
		return fmt.Errorf("%w: publish to %s: the command has %d bytes, which is more than processor.event_bytes or "+
			"the topic's max.message.bytes allows: %w", event.ErrInvalid, aggregate, len(rec.Value), err)
	case errors.Is(err, kgo.ErrRecordTimeout), errors.Is(err, kgo.ErrMaxBuffered), errors.Is(err, kgo.ErrRecordRetries):
		category = event.ErrUnavailable
	}

	return fmt.Errorf("%w: publish to %s: %w", category, aggregate, err)
}
