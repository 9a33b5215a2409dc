package txn

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// createReceipts lists the records that have just been written.
func (t *Transaction) createReceipts(ctx context.Context) error {
	s := t.session
	receipts := map[Input]partitionlog.Receipt{}
	for _, span := range spansOf(s.records, s.causes) {
		topicID, err := s.checker.TopicID(ctx, span.Topic)
		if err != nil {
			return err
		}

		receipt := receipts[span.cause]
		receipt.Producer = partitionlog.ProducerOf(s.records[0])
		receipt.Add(span.Span, topicID)
		receipts[span.cause] = receipt
	}

	t.setReceipts(receipts)
	return nil
}

// setReceipts sets the receipts that are committed with the offsets.
func (t *Transaction) setReceipts(receipts map[Input]partitionlog.Receipt) {
	t.receipts = receipts
	for input, receipt := range receipts {
		t.metadata[input] = receipt.Metadata()
	}
}

// causedSpan is a span in which all records of a transaction have the same cause.
type causedSpan struct {
	partitionlog.Span
	cause Input
}

// spansOf divides written records into spans. Each record belongs to only one input, because the inputs can get
// different owners, of which only one may repair the record.
func spansOf(records []*kgo.Record, causes []Input) (spans []causedSpan) {
	type output struct {
		topic     string
		partition int32
	}
	latest := map[output]int{} // indexes of spans
	for i, rec := range records {
		to := output{rec.Topic, rec.Partition}
		if last, ok := latest[to]; ok && spans[last].cause == causes[i] {
			spans[last].To = rec.Offset + 1
			continue
		}

		latest[to] = len(spans)
		span := partitionlog.Span{Topic: rec.Topic, Partition: rec.Partition, From: rec.Offset, To: rec.Offset + 1}
		spans = append(spans, causedSpan{Span: span, cause: causes[i]})
	}

	return spans
}

// Part is a span of a transaction's records, with its status.
type Part struct {
	partitionlog.Written
	Cause  Input
	Status partitionlog.Status
}

// ReadBack waits until the transaction has ended in all partitions of its records, and returns the results. It ends the
// transaction if that hangs. Call it after Commit. It may run concurrently with the session's next transaction.
//
// If ctx ends first, the error wraps event.ErrUnavailable, and some parts have the status partitionlog.Unknown.
func (t *Transaction) ReadBack(ctx context.Context) ([]Part, error) {
	return t.session.readBack(ctx, t.receipts)
}

// RaiseEpoch replaces the transaction's producer. Call it between transactions, unless ReadBack has found all records
// committed. An aborted transaction is thus always the last one of its epoch, even with version 1 of the protocol.
// After an error, the session must be closed.
func (t *Transaction) RaiseEpoch(ctx context.Context) error { return t.producer.restart(ctx) }

func (s *Session) readBack(ctx context.Context, receipts map[Input]partitionlog.Receipt) ([]Part, error) {
	reader := ReceiptReader{Checker: s.checker, Unreadable: s.cfg.Unreadable}
	if !s.restricted {
		reader.Hanging = &s.cfg.Hanging
	}

	return reader.read(ctx, receipts)
}

// ReceiptReader checks the records that receipts list.
type ReceiptReader struct {
	// Checker is required.
	Checker *partitionlog.Checker
	// Unreadable lists topics whose records are left out.
	Unreadable []string
	// Hanging ends the transactions that hang. If it is nil, the reader only waits.
	Hanging *Hanging
}

// Read returns the parts that the receipts of committed offsets list. Errors wrap event.ErrUnavailable.
func (r ReceiptReader) Read(ctx context.Context, committed ...kadm.Offset) ([]Part, error) {
	return r.read(ctx, receiptsOf(committed))
}

func receiptsOf(committed []kadm.Offset) map[Input]partitionlog.Receipt {
	receipts := map[Input]partitionlog.Receipt{}
	for _, offset := range committed {
		receipts[Input{offset.Topic, offset.Partition}] = partitionlog.ParseReceipt(offset.Metadata)
	}

	return receipts
}

func (r ReceiptReader) read(ctx context.Context, receipts map[Input]partitionlog.Receipt) ([]Part, error) {
	var parts []Part
	var refs []partitionlog.Ref
	for input, receipt := range receipts {
		for _, written := range receipt.Spans() {
			if !slices.Contains(r.Unreadable, written.Topic) {
				parts = append(parts, Part{Written: written, Cause: input})
				refs = append(refs, written.Last)
			}
		}
	}

	statuses, err := r.Checker.Check(ctx, refs, r.endHanging)
	for i, status := range statuses {
		parts[i].Status = status
	}

	return parts, err
}

// endHanging never fails, because the transaction may also end without it.
func (r ReceiptReader) endHanging(ctx context.Context, partitions kadm.TopicsSet) error {
	if r.Hanging == nil {
		return nil
	}

	if err := r.Hanging.End(ctx, partitions); err != nil && ctx.Err() == nil {
		r.Hanging.Log.Debug("cannot look for hanging transactions, or end one", "error", err)
	}

	return nil
}

// WithStatus returns the parts that have a status.
func WithStatus(parts []Part, status partitionlog.Status) []Part {
	return slices.DeleteFunc(slices.Clone(parts), func(part Part) bool { return part.Status != status })
}
