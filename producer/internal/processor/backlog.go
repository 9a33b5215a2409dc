package processor

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The backlog consists of the commands after the group's offsets. It is read from the brokers, because a worker sees
// neither the commands behind an open transaction nor those of a partition that it does not fetch.

const (
	// backlogInterval is how often the backlog is checked, and backlogTimeout limits one check.
	backlogInterval = 5 * time.Second
	backlogTimeout  = 30 * time.Second
	// blockingLogInterval is how often a partition's open transaction is logged.
	blockingLogInterval = time.Minute
)

// backlog is the result of the last check.
type backlog struct {
	// oldest is the age of the oldest undecided command, by log.
	oldest atomic.Pointer[map[string]time.Duration]
	// loggedAt is when a partition's open transaction was last logged. It belongs to the checking goroutine.
	loggedAt map[topicPartition]time.Time
}

// OldestUndecided returns the age of the oldest undecided command in this process's partitions of each log, or 0 if
// there is none. The result is nil before the first check, and must not be modified.
func (p *Processor) OldestUndecided() map[string]time.Duration {
	if oldest := p.backlog.oldest.Load(); oldest != nil {
		return *oldest
	}

	return nil
}

// watchBacklog checks the backlog until ctx ends.
func (p *Processor) watchBacklog(ctx context.Context) {
	for backoff.Sleep(ctx, backlogInterval) == nil {
		if err := p.checkBacklog(ctx, time.Now()); err != nil && ctx.Err() == nil {
			p.cfg.Logger.Debug("cannot check the backlog of commands", "error", err) // the workers report outages
		}
	}
}

// checkBacklog updates OldestUndecided, logs the open transactions that commands wait for, and reports gaps. A
// partition that cannot be read does not hide the others.
func (p *Processor) checkBacklog(ctx context.Context, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, backlogTimeout)
	defer cancel()
	spans, err := p.undecidedSpans(ctx)
	if err != nil {
		return err
	}

	oldest := map[string]time.Duration{}
	for _, typ := range p.types {
		oldest[typ.Name] = 0
	}

	for _, span := range spans {
		first, readErr := partitionlog.FirstUnread(ctx, p.admin, span)
		err = errors.Join(err, readErr)
		p.reportGap(span, first)
		if first.Exists {
			log := p.types[span.Topic].Name
			oldest[log] = max(oldest[log], now.Sub(first.Time))
			p.logIfBlocked(ctx, span, first, now)
		}
	}

	p.backlog.oldest.Store(&oldest)
	return err
}

// undecidedSpans returns the offsets after the group's in the partitions of this process. While a worker is outside the
// group, it returns them for all partitions, because these may have no owner.
func (p *Processor) undecidedSpans(ctx context.Context) ([]partitionlog.Span, error) {
	admin := kadm.NewClient(p.admin)
	decided, err := admin.FetchOffsets(ctx, p.cfg.group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, err
	}

	ends, err := admin.ListEndOffsets(ctx, slices.Collect(maps.Keys(p.types))...)
	if len(ends) == 0 {
		return nil, err
	}

	parts, joined, _ := p.Status()
	owned := map[topicPartition]bool{}
	for _, part := range parts {
		owned[topicPartition{topology.TopicsOf(p.cfg.Prefix, part.Aggregate).Commands, part.Number}] = true
	}

	var spans []partitionlog.Span
	ends.Each(func(end kadm.ListedOffset) {
		from, _ := decided.Lookup(end.Topic, end.Partition)
		isWatched := !joined || owned[topicPartition{end.Topic, end.Partition}]
		if isWatched && end.Err == nil && from.Err == nil && end.Offset > max(from.At, 0) {
			span := partitionlog.Span{Topic: end.Topic, Partition: end.Partition, From: max(from.At, 0), To: end.Offset}
			spans = append(spans, span)
		}
	})
	return spans, nil
}

// logIfBlocked logs the transaction of a partition's first undecided command, if it has been open for long.
func (p *Processor) logIfBlocked(
	ctx context.Context, span partitionlog.Span, first partitionlog.Unread, now time.Time,
) {
	tp := topicPartition{span.Topic, span.Partition}
	isBlocked := first.IsOpen && now.Sub(first.Time) >= txn.BlockingAge
	if !isBlocked || now.Sub(p.backlog.loggedAt[tp]) < blockingLogInterval {
		return
	}

	p.backlog.loggedAt[tp] = now
	p.cfg.Logger.Warn("commands wait for an open transaction", "topic", span.Topic, "partition", span.Partition,
		"why", txn.DescribeBlocking(ctx, kadm.NewClient(p.admin), span, first, now))
}
