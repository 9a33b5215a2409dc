package logtail

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Partition is a partition of a log, up to given offsets.
type Partition struct {
	Client *kgo.Client
	// Log is the name of the aggregate type or boundary.
	Log    string
	Topics topology.Topics
	Number int32
	// Recovery is nil if the log has never been recovered or restored.
	Recovery *topology.Recovery
	// Start and End contain the offsets of the events, outcomes and dead-letter topics, by name. End includes open
	// transactions. A missing start counts as 0.
	Start, End map[string]int64
	// OnStuck, if set, is called about every second while a read of a topic waits for an open transaction.
	OnStuck func(ctx context.Context, topic string) error
}

// Span returns the offsets of a topic, without those before from.
func (p *Partition) Span(topic string, from int64) partitionlog.Span {
	return partitionlog.Span{Topic: topic, Partition: p.Number, From: max(from, p.Start[topic]), To: p.End[topic]}
}

// read visits the committed and the aborted records of a span.
func (p *Partition) read(ctx context.Context, span partitionlog.Span, visit func(*kgo.Record, bool)) error {
	var onStuck func(context.Context) error
	if p.OnStuck != nil {
		onStuck = func(ctx context.Context) error { return p.OnStuck(ctx, span.Topic) }
	}

	return partitionlog.ReadWithAborted(ctx, p.Client, span, onStuck, func(rec *kgo.Record, isAborted bool) error {
		visit(rec, isAborted)
		return nil
	})
}

// ending describes the end of a span.
type ending struct {
	// last is the last committed record, or nil. Its decision has the command -1 in that case.
	last     *kgo.Record
	decision Witness
	// rest contains the offsets after last. abortedAt is the time of an aborted record there, or zero if there is none.
	rest      partitionlog.Span
	abortedAt time.Time
}

// findEnding searches a span backwards for the last committed record whose command is at most maxCommand.
func (p *Partition) findEnding(ctx context.Context, span partitionlog.Span, maxCommand int64) (ending, error) {
	const firstStep, maxStep = 8, 1 << 16
	found := ending{decision: Witness{Command: -1}, rest: span}
	for step := int64(firstStep); found.last == nil && span.To > span.From; step = min(8*step, maxStep) {
		window := span
		window.From = max(span.From, span.To-step)
		span.To = window.From

		var abortedAt time.Time
		err := p.read(ctx, window, func(rec *kgo.Record, isAborted bool) {
			decision, ok := decisionOf(rec)
			switch {
			case !ok:
			case isAborted:
				abortedAt = cmp.Or(abortedAt, rec.Timestamp)
			case decision.Command < found.decision.Command:
				// A processor writes in the order of the commands, so another program has copied an earlier record.
			case decision.Command <= maxCommand:
				found.last = kafkaclient.CloneRecord(rec)
				found.decision = decision
				found.rest.From = rec.Offset + 1
				abortedAt = time.Time{}
			}
		})
		if err != nil {
			return found, err
		}

		found.abortedAt = cmp.Or(abortedAt, found.abortedAt)
	}

	return found, nil
}

// findTornRun returns the aborted records after an ending that belong to a witnessed transaction.
func (p *Partition) findTornRun(ctx context.Context, end ending, known witnesses) ([]*kgo.Record, error) {
	if end.abortedAt.IsZero() {
		return nil, nil
	}

	run := tornRun{witnesses: known}
	err := p.read(ctx, end.rest, func(rec *kgo.Record, isAborted bool) {
		if decision, ok := decisionOf(rec); ok && isAborted && decision.Command > end.decision.Command {
			run.offer(rec, decision)
		}
	})
	return run.records, err
}

// readLetters visits the records of the dead-letter topic that can belong to a transaction at a time, and all later
// ones.
func (p *Partition) readLetters(ctx context.Context, at time.Time, visit func(*kgo.Record, bool)) error {
	const (
		// shortTopic is the number of offsets that are read without a search.
		shortTopic = 1000
		// clockMargin allows for topics whose timestamps come from the clocks of different brokers.
		clockMargin = time.Hour
	)
	span := p.Span(p.Topics.DeadLetters, 0)
	if span.To-span.From > shortTopic {
		since := at.Add(-clockMargin).UnixMilli()
		recent, err := partitionlog.Since(ctx, kadm.NewClient(p.Client), p.Number, since, span.Topic)
		if err != nil {
			return err
		}

		span.From = max(span.From, recent[span.Topic])
	}

	return p.read(ctx, span, visit)
}
