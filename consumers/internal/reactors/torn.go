package reactors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// A session finishes its own torn transactions (txn.Transaction.CommitAndFinish). This file handles the transactions
// that an earlier session could not check. The receipt of each committed offset lists their records.

// errRepaired ends a session without counting as a failure. The next session reads the repaired dead letters.
var errRepaired = errors.New("a torn transaction was finished")

// readReceipts returns the parts of the last transactions in those partitions for which wants returns true.
func (r *Reactor) readReceipts(
	ctx context.Context,
	reader txn.ReceiptReader,
	wants func(txn.Input) bool,
) ([]txn.Part, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*transactionTimeout)
	defer cancel()
	fetched, err := kafkaclient.Complete(r.admin.FetchOffsets(ctx, r.group))
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("%w: %s: read its offsets: %w", event.ErrUnavailable, r, err)
	}

	committed := fetched.Offsets()
	committed.KeepFunc(func(o kadm.Offset) bool { return wants(txn.Input{Topic: o.Topic, Partition: o.Partition}) })
	reader.Checker = &partitionlog.Checker{Client: r.cfg.Admin}
	parts, err := reader.Read(ctx, committed.Sorted()...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r, err)
	}

	return parts, nil
}

// markTorn sets isTorn in new assignments. If the log has lost records of their last transactions, the error wraps
// event.ErrCorrupt.
func (t *transactor) markTorn(ctx context.Context, added []*assignment) error {
	byInput := map[txn.Input]*assignment{}
	for _, assigned := range added {
		byInput[assigned.input()] = assigned
	}

	r := t.reactor
	reader := txn.ReceiptReader{Unreadable: t.target.unreadable(), Hanging: new(r.hanging())}
	parts, err := r.readReceipts(ctx, reader, func(input txn.Input) bool { return byInput[input] != nil })
	if err != nil {
		return err
	}

	if lost := txn.WithStatus(parts, partitionlog.Lost); len(lost) > 0 {
		cause := byInput[lost[0].Cause]
		return fmt.Errorf("%w: %s: the log lost data: the records %v for the events before %s/%d@%d are gone; check "+
			"the brokers first, because the data may come back; otherwise set where to continue with "+
			"`cqrsflow consumer seek %s`",
			event.ErrCorrupt, r, lost[0].Span, cause.topic, cause.partition, cause.next, r.cfg.Name)
	}

	for _, part := range txn.WithStatus(parts, partitionlog.Aborted) {
		byInput[part.Cause].isTorn = true
	}

	return nil
}

// finishTorn finishes the transactions that markTorn has found. It returns errRepaired if there were any.
func (t *transactor) finishTorn(ctx context.Context) error {
	torn := slices.DeleteFunc(t.assignments.all(), func(assigned *assignment) bool { return !assigned.isTorn })
	if len(torn) == 0 {
		return nil
	}

	ctx, cancel := txn.WithGracePeriod(ctx, endGrace)
	defer cancel()
	for _, assigned := range torn {
		if err := t.session.Finish(ctx, assigned.input()); err != nil {
			return fmt.Errorf("%s: finish a torn transaction: %w", t.reactor, err)
		}
	}

	return errRepaired
}

func (r *Reactor) reportRepair(records []*kgo.Record) {
	r.cfg.Logger.Error("Kafka has torn a transaction; its aborted records and offsets were written again",
		"records", len(records), "ids", record.DescribeIDs(records))
	if r.cfg.OnRepair != nil {
		r.cfg.OnRepair()
	}
}

// findUnrepaired returns the aborted records of torn transactions. While there are any, the group's offsets claim work
// that has not been done. Errors wrap event.ErrUnavailable.
func (r *Reactor) findUnrepaired(ctx context.Context) (spans []partitionlog.Span, err error) {
	isRead := func(input txn.Input) bool { return r.topics[input.Topic] != "" }
	parts, err := r.readReceipts(ctx, txn.ReceiptReader{}, isRead)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		parts, err = r.readReceipts(ctx, txn.ReceiptReader{Unreadable: []string{r.Topic()}}, isRead)
	}

	for _, part := range txn.WithStatus(parts, partitionlog.Aborted) {
		spans = append(spans, part.Span)
	}

	return spans, err
}

// awaitRepair waits until findUnrepaired finds nothing, because a backup would lose that work.
func (r *Reactor) awaitRepair(ctx context.Context) error {
	const pause = 200 * time.Millisecond
	for deadline := time.Now().Add(3 * transactionTimeout); ; {
		spans, err := r.findUnrepaired(ctx)
		if err != nil || len(spans) == 0 {
			return err
		}

		if time.Now().After(deadline) || backoff.Sleep(ctx, pause) != nil {
			return fmt.Errorf("%w: %s has not repaired the records %v of a torn transaction yet; let it run, and "+
				"repeat the command", event.ErrUnavailable, r, spans)
		}
	}
}

// checkRepairedBeforeSeek returns an error if a seek would discard the receipt of a torn transaction by accident. With
// --all, a seek only gets a note, because it is the remedy if a repair is not possible.
func (r *Reactor) checkRepairedBeforeSeek(ctx context.Context, request seek.Request, plan *operator.SeekPlan) error {
	spans, err := r.findUnrepaired(ctx)
	if err != nil || len(spans) == 0 {
		return err
	}

	if !request.All && r.cfg.Outbound == nil {
		return fmt.Errorf("%w: %s has not repaired the records %v of a torn transaction yet; resume it first, or seek "+
			"to a time before them with --all", event.ErrInvalid, r, spans)
	}

	plan.Note("Kafka has aborted the records %v of a torn transaction. They are lost unless this seek repeats their "+
		"events. Without a seek, the consumer repairs them when it is resumed.", spans)
	return nil
}
