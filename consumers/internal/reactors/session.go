package reactors

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/topology"
)

// transactionTimeout is how long the brokers wait before they abort the transaction of a dead member.
const transactionTimeout = 10 * time.Second

// endGrace is how long a transaction may take to end after the reactor was stopped.
const endGrace = 6 * time.Second

// runSession runs one transactional member of the group until ctx ends or an error occurs.
func (r *Reactor) runSession(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	target, err := r.openTarget(ctx)
	if err != nil {
		return err
	}

	// A hanging transaction is still open in a partition although its coordinator has completed it (see txn.Hanging).
	// The reactor must end those in the target's topics itself, because no other role writes transactions there.
	written, err := txn.OffsetsOf(ctx, r.admin, r.group)
	if err != nil {
		return fmt.Errorf("%w: %s: %w", event.ErrUnavailable, r, err)
	}

	targetPartitions := target.partitions()
	written.Merge(targetPartitions)
	transactions := transactor{reactor: r, target: target, assignments: &assignments{}}
	transactions.session, err = txn.Open(ctx, txn.Config{
		Kafka:    r.cfg.Client,
		Consumer: r.consumerOptions(),
		Producer: r.producerOptions(),
		Group:    r.group,
		ID:       r.group + "-" + r.cfg.Instance,
		Timeout:  transactionTimeout,
		Hanging:  r.hanging(),
		Written:  func() kadm.TopicsSet { return written },
		Topics:   slices.Concat(r.deadLetterTopics(), targetPartitions.Topics()),
		Assigned: transactions.onAssigned,
		Revoked:  transactions.assignments.remove,
		Starting: func(ctx context.Context, offsets map[string]map[int32]kgo.Offset) error {
			err := transactions.onStarting(ctx, offsets)
			if err != nil && ctx.Err() == nil { // after a rebalance, which ends ctx, the client calls it again
				cancel(err)
			}

			return err
		},

		KeepMarkers:  true, // so that the committed offset passes a transaction's marker and lag becomes 0
		SharedReader: r.cfg.Admin,
		Unreadable:   target.unreadable(),
		Repaired:     r.reportRepair,
	})
	if err != nil {
		return fmt.Errorf("%s: %w", r, err)
	}

	r.assignments.Store(transactions.assignments)
	defer func() {
		r.resending.Lock()
		r.assignments.Store(&assignments{})
		r.resending.Unlock()

		if err := transactions.session.Close(); err != nil {
			r.cfg.Logger.Info(
				"leaving the consumer group failed; its other members wait until this one's session times out",
				"error", err)
		}
	}()

	for ctx.Err() == nil {
		if err := target.await(ctx); err != nil {
			return err
		}

		if err := transactions.pollOnce(ctx); err != nil {
			return err
		}

		r.clearFailureIfRecovered(transactions.assignments)
	}

	return context.Cause(ctx)
}

// consumerOptions returns the options of a session's consumer.
func (r *Reactor) consumerOptions() []kgo.Opt {
	return []kgo.Opt{
		kgo.ConsumeTopics(slices.Collect(maps.Keys(r.topics))...),
		kgo.SessionTimeout(r.cfg.SessionTimeout),
		kgo.HeartbeatInterval(min(time.Second, r.cfg.SessionTimeout/3)),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.FetchMaxWait(time.Second), // a newly assigned partition waits for the fetch in flight
	}
}

// onStarting prepares newly assigned partitions before they are read from the offsets.
func (t *transactor) onStarting(ctx context.Context, offsets map[string]map[int32]kgo.Offset) error {
	// The pause is read as a member. A process that was frozen during a seek thus does not run from the new offsets,
	// and no further seek succeeds while it is a member.
	if err := t.reactor.cfg.CheckPause(ctx); err != nil {
		return err
	}

	if err := t.commitStartOffsets(ctx, offsets); err != nil {
		return err
	}

	return t.restoreAssigned(ctx, offsets)
}

// onAssigned records that the group has been joined, and the membership for commitStartOffsets, which runs next.
func (t *transactor) onAssigned(consumer *kgo.Client, added map[string][]int32) {
	t.member.id, t.member.generation = consumer.GroupMetadata()
	t.assignments.expect(added)
	t.reactor.mu.Lock()
	defer t.reactor.mu.Unlock()
	t.reactor.mu.status.Joined = true
}

// commitStartOffsets commits the start offsets of newly assigned partitions that prepare could not commit, now as a
// member of the group, and sets them in offsets.
func (t *transactor) commitStartOffsets(ctx context.Context, offsets map[string]map[int32]kgo.Offset) error {
	starts := kadm.Offsets{}
	for topic, partitions := range offsets {
		for number, offset := range partitions {
			if start, ok := t.reactor.uncommittedStarts.Lookup(topic, number); ok && offset.EpochOffset().Offset < 0 {
				starts.Add(start)
				partitions[number] = kgo.NewOffset().At(start.At)
			}
		}
	}

	if len(starts) == 0 {
		return nil
	}

	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = t.reactor.group
	req.MemberID = t.member.id
	req.Generation = t.member.generation
	for topic, partitions := range starts {
		requestTopic := kmsg.NewOffsetCommitRequestTopic()
		requestTopic.Topic = topic
		for number, offset := range partitions {
			requestPartition := kmsg.NewOffsetCommitRequestTopicPartition()
			requestPartition.Partition = number
			requestPartition.Offset = offset.At
			requestPartition.Metadata = new(offset.Metadata)
			requestTopic.Partitions = append(requestTopic.Partitions, requestPartition)
		}

		req.Topics = append(req.Topics, requestTopic)
	}

	if err := txn.SendOffsetCommit(ctx, t.reactor.cfg.Admin, req); err != nil {
		return fmt.Errorf("%w: %s: commit the start offsets: %w", event.ErrUnavailable, t.reactor, err)
	}

	t.reactor.cfg.Logger.Info("start offsets were committed", "partitions", len(starts.Sorted()))
	return nil
}

// hanging returns the helper that finds and ends the hanging transactions of this reactor's members.
func (r *Reactor) hanging() txn.Hanging {
	return txn.Hanging{Admin: r.cfg.Admin, Prefix: r.group + "-", Log: r.cfg.Logger}
}

// deadLetterTopics returns the dead-letter topics of the logs that the reactor reads.
func (r *Reactor) deadLetterTopics() []string {
	var names []string
	for _, source := range r.topics {
		names = append(names, topology.TopicsOf(r.cfg.Prefix, source).DeadLetters)
	}

	return names
}

// transactor runs the transactions of one session. Only one goroutine uses it, except for commitStartOffsets and
// restoreAssigned, which the Kafka client calls.
type transactor struct {
	reactor *Reactor
	target  target
	session *txn.Session
	// assignments contains the partitions that the group has assigned to this session.
	assignments *assignments
	// limit reduces the number of events in a transaction, if the target needs that.
	limit batchLimit
	// enc encodes commands. It reuses its memory after each transaction.
	enc record.Encoder
	// names caches strings that occur in many records, to save allocations.
	names record.Names
	// deadCommands is updated only while events are read again.
	deadCommands deadCommandNames
	// member is the session's identity in the group. It is only used by the client's callbacks.
	member struct {
		id         string
		generation int32
	}
	// requestsReadAt is when requests were last read.
	requestsReadAt time.Time
	// isDraining is true if drain has ended early, and must continue after the next poll.
	isDraining bool
	// committed reports whether the last transaction was committed.
	committed bool
	pacer     pacer
	// skippedSince is when the oldest skipped event whose offset is not committed yet was polled. It is zero if there
	// is no such event.
	skippedSince time.Time
}

// pollOnce polls a batch and processes it in one transaction. Then it retries dead letters that operators have marked.
func (t *transactor) pollOnce(ctx context.Context) error {
	// The poll ends regularly, so that requests are read even if no event arrives. This is done even if there
	// are no dead letters now, because a partition with dead letters may be assigned during the poll.
	timeout := t.reactor.cfg.DeadLetterPollInterval
	if t.isDraining {
		timeout = time.Millisecond // takes only the events that have been fetched
		t.isDraining = false
	}

	waiting, cancel := context.WithTimeout(ctx, timeout)
	fetches := t.session.Poll(waiting, t.limit.apply(t.reactor.cfg.BatchRecords))
	cancel()
	if ctx.Err() != nil || fetches.IsClientClosed() {
		return context.Cause(ctx)
	}

	for _, fetchErr := range fetches.Errors() {
		if !errors.Is(fetchErr.Err, context.DeadlineExceeded) {
			return fmt.Errorf("%w: read %s/%d: %w", event.ErrUnavailable, fetchErr.Topic, fetchErr.Partition,
				fetchErr.Err)
		}
	}

	if err := t.finishTorn(ctx); err != nil {
		return err
	}

	if t.wantsNone(fetches) {
		if err := t.skipUnwanted(ctx, fetches.NumRecords()); err != nil {
			return err
		}

		t.assignments.noteSkipped(lastOffsets(fetches))
	} else {
		if err := t.processBatch(ctx, fetches); err != nil {
			return &recordsError{lastOffsets: lastOffsets(fetches), err: err}
		}
		if !t.committed {
			return nil
		}

		if t.pacer.pauseAfter(time.Now(), fetches.NumRecords() >= t.limit.apply(largeBatch)) {
			_ = backoff.Sleep(ctx, busyPause) // the next poll notices if ctx has ended
		}
	}

	t.assignments.advance(lastOffsets(fetches))

	if !t.areRequestsDue() {
		return nil
	}

	upToDate, err := t.readRequests(ctx)
	if err != nil {
		return err
	}

	return t.drain(ctx, upToDate)
}

// areRequestsDue reports whether the requests must be read again.
func (t *transactor) areRequestsDue() bool {
	return time.Since(t.requestsReadAt) >= t.reactor.cfg.DeadLetterPollInterval
}
