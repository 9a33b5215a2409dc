package txn

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Unwritten is the offset of a record that was passed to [Transaction.Produce], but has not been written.
const Unwritten = math.MaxInt64

// Transaction writes records and commits them with the offsets of the session's polled records. Call Produce for each
// record, then Flush, then Commit. After an error, or to give up for any other reason, call Abort.
//
// A transaction belongs to the session's last poll. It cannot be committed if the group has rebalanced since then.
type Transaction struct {
	session  *Session
	producer *producer
	// open is true once the coordinator may know the transaction.
	open bool
	// minimums contains the offsets from CommitAtLeast and Recommit.
	minimums []kadm.Offset
	// batchBytes is the limit from LimitBatches, or 0.
	batchBytes int
	// member is the membership with which the offsets are committed.
	member membership
	// receipts lists the written records by their input. metadata is committed with the offsets.
	receipts map[Input]partitionlog.Receipt
	metadata metadata
	// sent contains the offsets that Commit has sent.
	sent offsets
	// unknownResult is the error of a commit that may have succeeded.
	unknownResult error
}

// Begin begins a transaction. The previous transaction must have been committed or aborted. After an error, the session
// must be closed.
func (s *Session) Begin(ctx context.Context) (*Transaction, error) {
	// A late commit without records could move an offset back. Only a new member ID makes the group reject it.
	if s.consumerRequests.anyUnanswered() {
		return nil, fmt.Errorf("%w: a commit of offsets got no response", event.ErrUnavailable)
	}

	if err := s.recoverFromOutage(ctx); err != nil {
		return nil, err
	}

	// Check all producers, not only the next one. A late request could otherwise commit an old offset after this
	// transaction has committed a newer one.
	for _, p := range s.producers {
		if !p.requests.anyUnanswered() {
			continue
		}

		s.cfg.Hanging.Log.Info("a transactional request got no response; raising the producer's epoch",
			"transactionalId", p.id)
		if err := p.restart(ctx); err != nil {
			return nil, err
		}
	}

	next := s.producers[s.turn]
	if !s.epochPerTransaction {
		if err := next.gate.checkIfDisconnected(ctx); err != nil {
			return nil, fmt.Errorf("%w: look for hanging transactions: %w", event.ErrUnavailable, err)
		}
	}

	return &Transaction{session: s, producer: next, member: s.polledAs, metadata: metadata{}}, nil
}

// Produce adds a record to the transaction, on behalf of an input partition. The record's partition must be set.
// Nothing is sent before Flush, because all partitions are registered with one request.
func (t *Transaction) Produce(cause Input, record *kgo.Record) {
	record.Offset = Unwritten
	t.session.records = append(t.session.records, record)
	t.session.causes = append(t.session.causes, cause)
}

// Flush writes the records and sets their offsets. It must be called once. When it returns, even with an error, the
// Kafka client no longer uses the records, and those that were not acknowledged have the offset [Unwritten]. Errors
// wrap event.ErrUnavailable or wire.ErrFenced.
func (t *Transaction) Flush(ctx context.Context) error {
	s := t.session
	defer s.dropRecords()
	if len(s.records) == 0 {
		return nil
	}

	// The brokers abort the transaction after the timeout. Without the same limit here, a partition without a leader
	// would block all others forever.
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	t.open = true
	s.turn = (s.turn + 1) % len(s.producers)
	if err := t.producer.begin(ctx, s.records, s.epochPerTransaction); err != nil {
		return categorize("register the partitions of a transaction", err)
	}

	if err := t.write(ctx, s.records); err != nil {
		return categorize("write the records of a transaction", err)
	}

	if err := t.createReceipts(ctx); err != nil {
		return categorize("list the records of a transaction", err)
	}

	return nil
}

// Probe writes copies of some of the transaction's records again, to find out whether the brokers accept them. Call it
// only after the brokers have rejected a record during Flush, and then call Abort. It returns the same errors as Flush.
func (t *Transaction) Probe(ctx context.Context, records []*kgo.Record) error {
	if t.producer.client == nil {
		return categorize("probe records", errors.New("the producer has been stopped"))
	}

	copies := make([]*kgo.Record, len(records))
	for i, record := range records {
		copies[i] = new(*record)
		copies[i].Context = nil // the client has stored the context of Flush, which has ended
	}

	if err := t.write(ctx, copies); err != nil {
		return categorize("probe records", err)
	}

	return nil
}

// dropRecords empties the list of records, but keeps its memory.
func (s *Session) dropRecords() {
	clear(s.records)
	s.records = s.records[:0]
	s.causes = s.causes[:0]
}

// CommitAtLeast makes the transaction commit the given offset of a partition, unless later records were polled. Use it
// if the caller knows that the records before the offset have been processed, although the group does not.
func (t *Transaction) CommitAtLeast(topic string, partition int32, offset int64) {
	const unknownEpoch = -1
	minimum := kadm.Offset{Topic: topic, Partition: partition, At: offset, LeaderEpoch: unknownEpoch}
	t.minimums = append(t.minimums, minimum)
}

// Recommit makes the transaction commit a partition's offset even if no record of the partition was polled. The offset
// stays the same; if the group has none, fallback is committed.
//
// Call it for a transaction that writes on behalf of a partition without having polled it. Kafka checks the membership,
// and makes the partition's next owner wait, only if a transaction commits an offset of the partition (KIP-447). Errors
// wrap event.ErrUnavailable.
func (t *Transaction) Recommit(ctx context.Context, topic string, partition int32, fallback int64) error {
	committed, err := t.session.stableOffset(ctx, Input{topic, partition})
	if err != nil {
		return err
	}

	if committed.At < 0 {
		committed.At = fallback
	}

	t.minimums = append(t.minimums, committed)
	return nil
}

// KeepReceipts makes the offsets of Recommit keep their receipts. Call it after Flush, if the transaction's records are
// only a cache, which the next owner need not check.
func (t *Transaction) KeepReceipts() {
	for _, offset := range t.minimums {
		t.metadata[Input{offset.Topic, offset.Partition}] = offset.Metadata
	}
}

// Commit commits the records and the offsets. Without records, it commits the offsets outside a transaction. The caller
// must confirm the commit with ReadBack before it commits the next transaction.
//
// If the error wraps event.ErrOutcomeUnknown, the transaction may have been committed. After any other error, it was
// not. Such an error wraps wire.ErrFenced if the group has rebalanced, and otherwise event.ErrUnavailable.
func (t *Transaction) Commit(ctx context.Context) error {
	toCommit, err := t.offsets()
	if err != nil {
		return err
	}

	if err := t.commitOffsets(ctx, toCommit); err != nil {
		return err
	}

	t.session.markCommitted()
	return nil
}

// commitOffsets commits the transaction with the given offsets.
func (t *Transaction) commitOffsets(ctx context.Context, toCommit offsets) error {
	ctx, cancel := context.WithTimeout(ctx, t.session.cfg.Timeout)
	defer cancel()
	t.sent = toCommit
	if t.open {
		return t.commitWithRecords(ctx, toCommit)
	}

	return t.commitWithoutRecords(ctx, toCommit)
}

// offsets returns the offsets of the polled records, raised to the minimums.
func (t *Transaction) offsets() (offsets, error) {
	if len(t.session.records) > 0 {
		return nil, errors.New("commit a transaction: its records were not flushed")
	}

	all, err := t.session.offsetsToCommit()
	if err != nil {
		return nil, err
	}

	for _, minimum := range t.minimums {
		key := Input{minimum.Topic, minimum.Partition}
		all.raise(key, kgo.EpochOffset{Epoch: minimum.LeaderEpoch, Offset: minimum.At})
	}

	return all, nil
}

// commitWithRecords adds the offsets to the open transaction, and commits it.
func (t *Transaction) commitWithRecords(ctx context.Context, toCommit offsets) error {
	s := t.session
	if len(toCommit) == 0 {
		return errors.New("commit a transaction: it has no offset, so the group could not fence it")
	}

	// With version 2 of the protocol, the group coordinator registers the offsets itself.
	if !s.epochPerTransaction {
		if err := t.producer.registerOffsets(ctx); err != nil {
			return categorize("register the offsets of a transaction", err)
		}
	}

	req := toCommit.transactionalRequest(s.cfg.Group, t.member, t.metadata)
	if err := t.producer.writeOffsets(ctx, req); err != nil {
		return categorize("write the offsets of a transaction", err)
	}

	// The client repeats the request after a failure, so no error proves that the first attempt has failed.
	epochRaised, err := t.producer.commit(ctx)
	if err != nil {
		t.unknownResult = fmt.Errorf("%w: end a transaction: %w", event.ErrOutcomeUnknown, err)
		return t.unknownResult
	}

	s.epochPerTransaction = epochRaised
	return nil
}

// commitWithoutRecords commits the offsets with a single request.
func (t *Transaction) commitWithoutRecords(ctx context.Context, toCommit offsets) error {
	if len(toCommit) == 0 {
		return nil
	}

	s := t.session
	if err := SendOffsetCommit(ctx, s.consumer, toCommit.plainRequest(s.cfg.Group, t.member, t.metadata)); err != nil {
		return categorize("commit offsets", err)
	}

	return nil
}

// Abort aborts the transaction, and makes Poll return the uncommitted records again.
//
// After an error, the session must be closed. If the error wraps event.ErrOutcomeUnknown, it is too late to abort: the
// next session must read from the log whether the transaction was committed.
func (t *Transaction) Abort(ctx context.Context) error {
	if t.unknownResult != nil {
		return t.unknownResult
	}

	t.session.dropRecords()
	if t.open {
		// A new epoch aborts the transaction. Unlike EndTxn, it needs no response to the requests in flight, which may
		// be waiting for a frozen broker, and it makes the brokers reject them if they arrive later.
		if err := t.producer.restart(ctx); err != nil {
			return fmt.Errorf("abort a transaction: %w", err)
		}
	}

	t.session.rewind()
	return nil
}

// categorize wraps the error of a request with its category and with what was being done.
func categorize(doing string, err error) error {
	category := event.ErrUnavailable
	rebalanced := errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.UnknownMemberID) ||
		errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.GroupIDNotFound)
	if rebalanced {
		category = wire.ErrFenced
	}

	return fmt.Errorf("%w: %s: %w", category, doing, err)
}
