package consumeradmin

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

// DeadLetterResult contains the number of events or records that were marked for a retry or dropped.
type DeadLetterResult struct {
	Events int `json:"events"`
}

// DeadLetters returns the dead letters of one consumer or, if the name is empty, of all consumers, including the
// removed ones. The error wraps event.ErrNotFound if there is no such consumer.
func (a *Admin) DeadLetters(ctx context.Context, name string) ([]DeadLetter, error) {
	consumers, err := a.oneOrAll(ctx, name)
	if err != nil {
		return nil, err
	}

	return DeadLettersOf(ctx, consumers...)
}

// DeadLettersOf returns the dead letters of some consumers. The result is never nil on success.
func DeadLettersOf(ctx context.Context, consumers ...Consumer) ([]DeadLetter, error) {
	all := []DeadLetter{}
	for _, consumer := range consumers {
		letters, err := consumer.DeadLetters(ctx)
		if err != nil {
			return nil, err
		}

		for _, letter := range letters {
			letter.Consumer = consumer.Name()
			all = append(all, letter)
		}
	}

	return all, nil
}

// newDeadLetter converts the dead letter of an event.
func newDeadLetter(stored runner.DeadLetter, aggregate string, source runner.Source, partition int32) DeadLetter {
	return DeadLetter{
		Aggregate:      aggregate,
		Stream:         stored.Stream,
		Source:         source,
		Partition:      partition,
		Offset:         stored.Offset,
		Reason:         stored.Reason,
		Attempts:       stored.Attempts,
		Retry:          stored.Retry,
		DeadLetteredAt: stored.DeadLetteredAt.UTC(),
	}
}

// consumerOf returns the consumer that a request names, if the request selects dead letters in the right way for it.
func (a *Admin) consumerOf(ctx context.Context, request DeadLetterRequest) (_ Consumer, isRemoved bool, err error) {
	consumer, isRemoved, err := a.find(ctx, request.Consumer)
	if err != nil {
		return nil, false, err
	}

	return consumer, isRemoved, checkSelection(consumer, request)
}

// checkSelection returns an error if a request selects streams of a consumer that has records, or the reverse.
func checkSelection(consumer Consumer, request DeadLetterRequest) error {
	_, hasRecords := consumer.(RecordConsumer)
	switch {
	case !hasRecords && request.Record != 0:
		return fmt.Errorf("%w: the dead letters of %[2]s are events, which are selected by stream: write "+
			"AGGREGATE/ID as `dead-letters list %[2]s` shows it", event.ErrInvalid, request.Consumer)
	case hasRecords && (request.Aggregate != "" || request.Stream != ""):
		return fmt.Errorf("%w: the dead letters of %s are records, not streams", event.ErrInvalid, request.Consumer)
	case request.All && (request.Stream != "" || request.Record != 0):
		return fmt.Errorf("%w: select either all dead letters, or one stream or record", event.ErrInvalid)
	case request.Waiting && (!request.All || request.Unverified):
		return fmt.Errorf("%w: --waiting needs the argument all, and excludes --unverified", event.ErrInvalid)
	case request.Unverified && consumer.Kind() != contract.Reactor:
		return fmt.Errorf("%w: only a reactor can have unverified dead letters", event.ErrInvalid)
	}

	return nil
}

func errNothingRetries(name string) error {
	return fmt.Errorf("%w: %s has been removed from the program, so nothing would retry its dead letters",
		event.ErrInvalid, name)
}

// RetryDeadLetters marks the selected dead letters for a retry. The error wraps event.ErrNotFound if there are none.
func (a *Admin) RetryDeadLetters(ctx context.Context, request DeadLetterRequest) (DeadLetterResult, error) {
	consumer, isRemoved, err := a.consumerOf(ctx, request)
	if err != nil {
		return DeadLetterResult{}, err
	}
	if isRemoved {
		return DeadLetterResult{}, errNothingRetries(request.Consumer)
	}

	count, err := consumer.Retry(ctx, request)
	a.logChange("an operator has retried dead letters", request, count, err)
	return newDeadLetterResult(count, err)
}

// dropDeadLetters discards the selected dead letters. The error wraps event.ErrNotFound if there are none.
func (a *Admin) dropDeadLetters(ctx context.Context, request DeadLetterRequest) (DeadLetterResult, error) {
	consumer, _, err := a.consumerOf(ctx, request)
	if err != nil {
		return DeadLetterResult{}, err
	}

	if request.Stream == "" && request.Record == 0 && !request.All {
		return DeadLetterResult{}, fmt.Errorf("%w: a stream, a record or all is required", event.ErrInvalid)
	}

	count, err := consumer.Drop(ctx, request)
	a.logChange("an operator has dropped dead letters", request, count, err)
	return newDeadLetterResult(count, err)
}

// logChange logs a request that has affected dead letters, because it can repeat or cancel an effect such as a payment.
// If err is not nil, the request may have been carried out only in part.
func (a *Admin) logChange(message string, request DeadLetterRequest, count int, err error) {
	if count == 0 {
		return
	}

	log := a.Log.With("consumer", request.Consumer, "count", count)
	if request.Stream != "" {
		log = log.With("aggregate", request.Aggregate, "stream", request.Stream)
	}
	if request.Record != 0 {
		log = log.With("record", request.Record)
	}
	if err != nil {
		log = log.With("error", err)
	}

	log.Warn(message)
}

// showRecord returns the copy of the record that a request selects.
func (a *Admin) showRecord(ctx context.Context, request DeadLetterRequest) (RecordCopy, error) {
	consumer, _, err := a.find(ctx, request.Consumer)
	if err != nil {
		return RecordCopy{}, err
	}

	withRecords, hasRecords := consumer.(RecordConsumer)
	if !hasRecords {
		return RecordCopy{}, fmt.Errorf("%w: %s is not an inbound topic; use `dead-letters show` with AGGREGATE/ID "+
			"for it", event.ErrInvalid, request.Consumer)
	}

	if request.Record == 0 {
		return RecordCopy{}, fmt.Errorf("%w: the number of one record is required", event.ErrInvalid)
	}

	return withRecords.Record(ctx, request.Record)
}

// newDeadLetterResult returns the result of a retry or a drop. It is an error if no event was affected.
func newDeadLetterResult(events int, err error) (DeadLetterResult, error) {
	if err != nil {
		return DeadLetterResult{Events: events}, err
	}

	if events == 0 {
		return DeadLetterResult{}, fmt.Errorf("%w: there are no such dead letters", event.ErrNotFound)
	}

	return DeadLetterResult{Events: events}, nil
}
