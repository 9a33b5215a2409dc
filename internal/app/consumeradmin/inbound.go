package consumeradmin

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Inbound is a consumer that turns the records of a foreign topic into commands. Its dead letters are copies of records
// instead of events, so they are identified by numbers instead of streams.
type Inbound interface {
	Name() string
	// Status measures the progress of the consumer, in whichever process it runs.
	Status(context.Context) (api.Consumer, error)
	// DeadLetters lists all dead letters.
	DeadLetters(context.Context) ([]api.InboundRecord, error)
	// Record returns a dead letter or a waiting record. The error wraps event.ErrNotFound if there is none.
	Record(ctx context.Context, id int64) (RecordCopy, error)
	// Retry and Drop act on one dead letter or waiting record or, if id is 0, on all dead letters. They return the
	// number of records.
	Retry(ctx context.Context, id int64) (int, error)
	Drop(ctx context.Context, id int64) (int, error)
}

// RecordCopy is the stored copy of a record of an inbound topic.
type RecordCopy struct {
	api.InboundRecord
	Topic string `json:"topic"`
	// Timestamp is in Unix milliseconds.
	Timestamp int64          `json:"timestamp"`
	KeyBytes  []byte         `json:"keyBytes"`
	Value     []byte         `json:"value"`
	Headers   []RecordHeader `json:"headers,omitempty"`
}

// RecordHeader is a header of a RecordCopy.
type RecordHeader struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

// findInbound returns the inbound with the given name, or nil.
func (a *Admin) findInbound(name string) Inbound {
	for _, inbound := range slices.Concat(a.Inbounds, a.RemovedInbounds) {
		if inbound.Name() == name {
			return inbound
		}
	}

	return nil
}

// inboundFor returns the inbound that a request is for, or nil if the request is for another kind of consumer.
func (a *Admin) inboundFor(request DeadLetterRequest) (Inbound, error) {
	inbound := a.findInbound(request.Projection)
	switch {
	case inbound == nil && (request.Record != 0 || request.AllRecords):
		if err := a.checkConsumer(request.Projection); err != nil {
			return nil, err
		}

		return nil, fmt.Errorf("%w: the dead letters of %[2]s are events, which are selected by stream: write "+
			"AGGREGATE/ID as `dead-letters list %[2]s` shows it", event.ErrInvalid, request.Projection)
	case inbound != nil && (request.Aggregate != "" || request.Stream != ""):
		return nil, fmt.Errorf("%w: the dead letters of %s are records, not streams", event.ErrInvalid, inbound.Name())
	}

	return inbound, nil
}

// inboundDeadLetters returns the dead letters of all inbounds.
func (a *Admin) inboundDeadLetters(ctx context.Context) (list []DeadLetter, err error) {
	for _, inbound := range slices.Concat(a.Inbounds, a.RemovedInbounds) {
		records, err := inbound.DeadLetters(ctx)
		if err != nil {
			return nil, err
		}

		for _, record := range records {
			list = append(list, DeadLetter{
				Projection:     inbound.Name(),
				Record:         record.ID,
				Key:            record.Key,
				Partition:      record.Partition,
				Offset:         record.Offset,
				Reason:         record.Reason,
				Attempts:       record.Attempts,
				DeadLetteredAt: record.Since,
			})
		}
	}

	return list, nil
}

// showRecord returns the copy of the record that a request selects.
func (a *Admin) showRecord(ctx context.Context, request DeadLetterRequest) (RecordCopy, error) {
	inbound, err := a.inboundFor(request)
	if err != nil {
		return RecordCopy{}, err
	}
	if inbound == nil || request.Record == 0 {
		return RecordCopy{}, fmt.Errorf("%w: projection and record are required", event.ErrInvalid)
	}

	return inbound.Record(ctx, request.Record)
}
