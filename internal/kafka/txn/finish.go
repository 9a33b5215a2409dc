package txn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

const (
	// maxReceiptBytes is Kafka's default for offset.metadata.max.bytes, 4,096, less a reserve for the receipt of a
	// repair, whose numbers can have more digits.
	maxReceiptBytes = 3600
	// finishTimeout is how long a session tries to confirm or finish a transaction. It must outlast two failovers of a
	// coordinator, because no later session can finish a transaction whose offsets are missing.
	finishTimeout = time.Minute
)

// ErrReceiptTooLarge means that the records of one input partition go to too many partitions for one transaction.
var ErrReceiptTooLarge = errors.New("the records go to more partitions than the metadata of an offset can list")

// CommitAndFinish is like Commit, but also reads the transaction back, even if the commit has failed. If Kafka has
// committed only a part of the transaction, CommitAndFinish writes the other parts again.
//
// Its errors are those of Commit, and ErrReceiptTooLarge. If the log has lost a record, the error also wraps
// event.ErrCorrupt.
func (t *Transaction) CommitAndFinish(ctx context.Context) error {
	for _, text := range t.metadata {
		if len(text) > maxReceiptBytes {
			return ErrReceiptTooLarge
		}
	}

	commitErr := t.Commit(ctx)
	wasNotEnded := commitErr != nil && t.unknownResult == nil
	if !t.open || wasNotEnded {
		return commitErr
	}

	f := finisher{
		session:     t.session,
		offsets:     t.sent,
		receipts:    t.receipts,
		isCommitted: commitErr == nil,
		hasFailed:   commitErr != nil,
	}
	if err := f.run(ctx); err != nil {
		t.unknownResult = fmt.Errorf("%w: confirm a transaction: %w", event.ErrOutcomeUnknown, err)
		return t.unknownResult
	}

	if !f.isCommitted {
		return commitErr
	}

	t.session.markCommitted()
	return nil
}

// Finish finishes the transaction that has committed the current offset of an owned partition, if that transaction is
// torn. Call it between transactions. After an error, the session must be closed.
func (s *Session) Finish(ctx context.Context, input Input) error {
	committed, err := s.stableOffset(ctx, input)
	if err != nil {
		return err
	}

	f := finisher{session: s, offsets: offsets{}, receipts: receiptsOf([]kadm.Offset{committed}), isCommitted: true}
	if len(f.receipts[input].Topics) == 0 {
		return nil
	}

	f.offsets.raise(input, kgo.EpochOffset{Epoch: committed.LeaderEpoch, Offset: committed.At})
	return f.run(ctx)
}

// finisher ensures that a transaction which is committed in one partition takes effect in all. A repair is a
// transaction with all missing parts, and can be torn itself. So each repair takes the place of the transaction before
// it, until one is whole.
type finisher struct {
	session *Session
	offsets offsets
	// receipts lists the records of the latest transaction.
	receipts map[Input]partitionlog.Receipt
	// isCommitted is true once the coordinator or any partition has shown that the first transaction is committed.
	isCommitted bool
	// hasFailed is true after a failure, which may have left a transaction open or hanging.
	hasFailed bool
	// isRepaired is true once a repair has been sent, and repeated contains the records of the first repair.
	isRepaired bool
	repeated   []*kgo.Record
}

// run returns nil when the transaction is committed everywhere or nowhere, or when its partitions have other owners.
func (f *finisher) run(ctx context.Context) error {
	const minPause, maxPause = 10 * time.Millisecond, time.Second
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	for attempt := 0; ; attempt++ {
		isDone, err := f.step(ctx)
		if isDone {
			break
		}
		if err == nil {
			continue
		}

		f.hasFailed = true
		isPermanent := errors.Is(err, event.ErrCorrupt) || errors.Is(err, kerr.TopicAuthorizationFailed)
		if isPermanent || backoff.Wait(ctx, minPause, maxPause, attempt) != nil {
			return err
		}
	}

	if f.isRepaired {
		f.session.cfg.Repaired(f.repeated)
	}

	return nil
}

// step reads the latest transaction back, and sends a repair if a part of it is missing.
func (f *finisher) step(ctx context.Context) (isDone bool, err error) {
	s := f.session
	if f.hasFailed {
		for _, p := range s.producers {
			if err := p.restart(ctx); err != nil {
				return false, err
			}
		}

		f.hasFailed = false
	}

	parts, hasOffsets, err := f.readBack(ctx)
	if err != nil {
		return false, err
	}

	if lost := WithStatus(parts, partitionlog.Lost); len(lost) > 0 {
		return false, fmt.Errorf("%w: the log lost data: the records %v are gone", event.ErrCorrupt, lost[0].Span)
	}

	f.isCommitted = f.isCommitted || hasOffsets || len(WithStatus(parts, partitionlog.Committed)) > 0
	aborted := WithStatus(parts, partitionlog.Aborted)
	if !f.isCommitted || (hasOffsets && len(aborted) == 0) {
		return true, nil
	}

	// The new owner of a partition finishes that partition's share.
	member, kept := s.keptOffsets(f.offsets)
	aborted = slices.DeleteFunc(aborted, func(part Part) bool { return !kept.has(part.Cause) })
	hasShare := slices.ContainsFunc(slices.Collect(maps.Keys(f.receipts)), kept.has)
	if !hasShare || (hasOffsets && len(aborted) == 0) {
		return true, nil
	}

	return false, f.repair(ctx, member, kept, aborted)
}

// readBack returns the parts of the latest transaction, and reports whether its offsets are committed.
func (f *finisher) readBack(ctx context.Context) (parts []Part, hasOffsets bool, err error) {
	s := f.session
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	if parts, err = s.readBack(ctx, f.receipts); err != nil {
		return nil, false, err
	}

	// All offsets of a group are in one partition, so one offset proves them all. The others are needed only if a new
	// owner has already replaced that offset.
	for input, receipt := range f.receipts {
		committed, err := s.stableOffset(ctx, input)
		if err != nil {
			return nil, false, err
		}

		if committed.Metadata == receipt.Metadata() {
			return parts, true, nil
		}
	}

	return parts, false, nil
}

// repair writes the aborted records again, and commits them with the offsets.
func (f *finisher) repair(ctx context.Context, member membership, kept offsets, aborted []Part) error {
	s := f.session
	t, err := s.Begin(ctx)
	if err != nil {
		return err
	}
	defer s.dropRecords()

	t.member = member
	slices.SortFunc(aborted, func(a, b Part) int { return cmp.Compare(a.From, b.From) })
	for _, part := range aborted {
		if err := t.produceAgain(ctx, part); err != nil {
			return err
		}
	}

	repeated := slices.Clone(s.records)
	if err := t.Flush(ctx); err != nil {
		return err
	}

	if !t.open { // Only the offsets are missing.
		t.setReceipts(f.receipts)
	}

	err = t.commitOffsets(ctx, kept)
	if err != nil && t.unknownResult == nil {
		return err
	}

	f.receipts = t.receipts
	if !f.isRepaired {
		f.isRepaired = true
		f.repeated = repeated
	}

	return err
}

// produceAgain adds copies of the records of an aborted part to the transaction.
func (t *Transaction) produceAgain(ctx context.Context, part Part) error {
	var offsets []int64
	client := t.session.checker.Client
	err := partitionlog.ReadWithAborted(ctx, client, part.Span, nil, func(rec *kgo.Record, isAborted bool) error {
		if isAborted && partitionlog.ProducerOf(rec) == part.Last.Producer {
			offsets = append(offsets, rec.Offset)
			t.Produce(part.Cause, kafkaclient.CloneRecord(rec))
		}

		return nil
	})
	if err != nil {
		return err
	}

	if !slices.Contains(offsets, part.From) || !slices.Contains(offsets, part.Last.Offset) {
		return fmt.Errorf("%w: Kafka has aborted the records %v of a committed transaction, and has deleted them",
			event.ErrCorrupt, part.Span)
	}

	return nil
}

// keptOffsets returns the current membership, and the offsets of those partitions that the session owns and that have
// not been revoked since the last poll.
func (s *Session) keptOffsets(all offsets) (membership, offsets) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := offsets{}
	if s.mu.assignedAs == (membership{}) {
		return membership{}, kept
	}

	for name, topic := range all {
		for number, offset := range topic.partitions {
			if input := (Input{name, number}); s.mu.owned[input] && !s.mu.revoked[input] {
				kept.set(input, topic.id, offset)
			}
		}
	}

	return s.mu.assignedAs, kept
}
