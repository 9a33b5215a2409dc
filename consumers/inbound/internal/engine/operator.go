package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
)

var _ consumeradmin.RecordConsumer = (*Engine)(nil)

const (
	// maxListedRecords is how many dead letters, and how many waiting records, the status lists.
	maxListedRecords = 20
	// extentTimeout limits the status's requests to Kafka, so that a broken topic does not hide the rest of the status.
	extentTimeout = 2 * time.Second
)

// Kind implements consumeradmin.Consumer.
func (e *Engine) Kind() contract.Kind { return contract.Inbound }

// Groups implements consumeradmin.Consumer.
func (e *Engine) Groups() []consumerstate.Group {
	return []consumerstate.Group{{ID: groupName(e.cfg.Prefix, e.cfg.Name)}, {ID: e.markerName()}}
}

// Status implements consumeradmin.Consumer. It does not use the measurement.
func (e *Engine) Status(ctx context.Context, _ *consumeradmin.Measurement) (pipelineapi.Consumer, error) {
	state, err := e.cfg.Store.State(ctx)
	if err != nil {
		return pipelineapi.Consumer{}, err
	}

	topic := &pipelineapi.InboundTopic{Partitions: []pipelineapi.FlowPartition{}}
	status := pipelineapi.Consumer{
		Topic:   e.cfg.Topic,
		Problem: state.Problem,
		Running: state.Owner != "",
		Inbound: topic,
	}
	if status.Waiting, status.DeadLettered, err = e.cfg.Store.Count(ctx); err != nil {
		return pipelineapi.Consumer{}, err
	}

	if topic.Records, err = e.firstRecords(ctx); err != nil {
		return pipelineapi.Consumer{}, err
	}

	if e.isRemoved() {
		return status, nil
	}

	extentCtx, cancel := context.WithTimeout(ctx, extentTimeout)
	defer cancel()
	extent, err := ExtentOf(extentCtx, e.cfg.Client, e.cfg.Topic)
	if err != nil {
		status.Problem = cmp.Or(status.Problem, err.Error())
		return status, nil
	}

	if !status.Running { // An owner publishes this problem itself.
		if err := e.Check(extentCtx); errors.Is(err, ErrNeedsOperator) {
			status.Problem = err.Error()
		}
	}

	for partition, end := range extent.Ends {
		lag := extent.Lag(state.Progress, partition)
		status.Lag += lag
		topic.Read += end - lag
		topic.Partitions = append(topic.Partitions,
			pipelineapi.FlowPartition{Partition: int32(partition), Owner: state.Owner, Lag: lag})
	}

	return status, nil
}

// firstRecords returns the first dead letters, followed by the first waiting records.
func (e *Engine) firstRecords(ctx context.Context) ([]pipelineapi.InboundRecord, error) {
	summaries := []pipelineapi.InboundRecord{}
	for _, isDead := range []bool{true, false} {
		records, err := e.cfg.Store.List(ctx, isDead, maxListedRecords)
		if err != nil {
			return nil, err
		}

		for _, record := range records {
			summaries = append(summaries, summaryOf(record))
		}
	}

	return summaries, nil
}

func summaryOf(record store.Record) pipelineapi.InboundRecord {
	quotedKey := strconv.Quote(string(record.Kafka.Key))
	return pipelineapi.InboundRecord{
		ID:        record.ID,
		Partition: record.Kafka.Partition,
		Offset:    record.Kafka.Offset,
		Key:       quotedKey[1 : len(quotedKey)-1],
		Waiting:   !record.Dead,
		Reason:    cmp.Or(record.Reason, "it follows another record of its key"),
		Attempts:  record.Attempts,
		Since:     record.Since.UTC(),
	}
}

// DeadLetters implements consumeradmin.Consumer.
func (e *Engine) DeadLetters(ctx context.Context) ([]consumeradmin.DeadLetter, error) {
	records, err := e.cfg.Store.List(ctx, true, 0)
	letters := make([]consumeradmin.DeadLetter, len(records))
	for i, record := range records {
		summary := summaryOf(record)
		letters[i] = consumeradmin.DeadLetter{
			Record:         summary.ID,
			Key:            summary.Key,
			Source:         consumeradmin.Records,
			Partition:      summary.Partition,
			Offset:         summary.Offset,
			Reason:         summary.Reason,
			Attempts:       summary.Attempts,
			DeadLetteredAt: summary.Since,
		}
	}

	return letters, err
}

// Record implements consumeradmin.RecordConsumer.
func (e *Engine) Record(ctx context.Context, id int64) (consumeradmin.RecordCopy, error) {
	record, err := e.cfg.Store.Get(ctx, id)
	if err != nil {
		return consumeradmin.RecordCopy{}, err
	}
	if record == nil {
		return consumeradmin.RecordCopy{}, fmt.Errorf("%w: %s has no record %d", event.ErrNotFound, e.cfg.Name, id)
	}

	copied := consumeradmin.RecordCopy{
		InboundRecord: summaryOf(*record),
		Topic:         record.Kafka.Topic,
		Timestamp:     record.Kafka.Timestamp.UnixMilli(),
		KeyBytes:      record.Kafka.Key,
		Value:         record.Kafka.Value,
	}
	for _, header := range record.Kafka.Headers {
		copied.Headers = append(copied.Headers, consumeradmin.RecordHeader(header))
	}

	return copied, nil
}

// Retry implements consumeradmin.Consumer.
func (e *Engine) Retry(ctx context.Context, request consumeradmin.DeadLetterRequest) (int, error) {
	id := request.Record
	blocker, err := e.cfg.Store.Blocker(ctx, id)
	if err != nil {
		return 0, err
	}
	if blocker != 0 {
		return 0, fmt.Errorf("%w: record %d waits for record %d, which has the same key; retry or drop that record",
			event.ErrInvalid, id, blocker)
	}

	return e.cfg.Store.Retry(ctx, id, e.cfg.Now())
}

// Drop implements consumeradmin.Consumer.
func (e *Engine) Drop(ctx context.Context, request consumeradmin.DeadLetterRequest) (int, error) {
	selection := store.Selection{ID: request.Record, Waiting: request.Waiting}
	count, err := e.cfg.Store.Drop(ctx, selection)
	if count > 0 && err == nil {
		e.cfg.Log.Warn("an operator has dropped records of an inbound topic", "records", count)
	}

	return count, err
}

// Forget implements consumeradmin.Consumer.
func (e *Engine) Forget(ctx context.Context) error {
	forgotten, err := e.cfg.Store.Forget(ctx)
	if err == nil && !forgotten {
		return fmt.Errorf("%w: a process of another release still reads %s", event.ErrInvalid, e.cfg.Name)
	}

	return err
}
