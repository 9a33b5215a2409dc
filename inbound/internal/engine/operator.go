package engine

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

var _ consumeradmin.Inbound = (*Engine)(nil)

const (
	// maxListedRecords is how many dead letters, and how many waiting records, the status lists.
	maxListedRecords = 20
	// extentTimeout limits the status's requests to Kafka, so that a broken topic does not hide the rest of the status.
	extentTimeout = 2 * time.Second
)

// Status implements consumeradmin.Inbound.
func (e *Engine) Status(ctx context.Context) (api.Consumer, error) {
	state, err := e.cfg.Store.State(ctx)
	if err != nil {
		return api.Consumer{}, err
	}

	topic := &api.InboundTopic{Partitions: []api.FlowPartition{}}
	status := api.Consumer{
		Name:    e.cfg.Name,
		Kind:    "inbound",
		Topic:   e.cfg.Topic,
		Problem: state.Problem,
		Running: state.Owner != "",
		Reads:   []api.ConsumerOf{},
		Streams: []api.DeadLetteredStream{},
		Inbound: topic,
	}
	if topic.Waiting, status.DeadLettered, err = e.cfg.Store.Count(ctx); err != nil {
		return api.Consumer{}, err
	}

	if topic.Records, err = e.firstRecords(ctx); err != nil {
		return api.Consumer{}, err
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

	for partition, end := range extent.Ends {
		lag := extent.Lag(state.Progress, partition)
		status.Lag += lag
		topic.Read += end - lag
		topic.Partitions = append(topic.Partitions,
			api.FlowPartition{Partition: int32(partition), Owner: state.Owner, Lag: lag})
	}

	return status, nil
}

// firstRecords returns the first dead letters, followed by the first waiting records.
func (e *Engine) firstRecords(ctx context.Context) ([]api.InboundRecord, error) {
	summaries := []api.InboundRecord{}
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

func summaryOf(record store.Record) api.InboundRecord {
	quotedKey := strconv.Quote(string(record.Kafka.Key))
	return api.InboundRecord{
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

// DeadLetters implements consumeradmin.Inbound.
func (e *Engine) DeadLetters(ctx context.Context) ([]api.InboundRecord, error) {
	records, err := e.cfg.Store.List(ctx, true, 0)
	summaries := make([]api.InboundRecord, len(records))
	for i, record := range records {
		summaries[i] = summaryOf(record)
	}

	return summaries, err
}

// Record implements consumeradmin.Inbound.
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

// Retry implements consumeradmin.Inbound.
func (e *Engine) Retry(ctx context.Context, id int64) (int, error) {
	if e.isRemoved() {
		return 0, fmt.Errorf("%w: the inbound %s has been removed from the program, so nothing would retry its records",
			event.ErrInvalid, e.cfg.Name)
	}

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

// Drop implements consumeradmin.Inbound.
func (e *Engine) Drop(ctx context.Context, id int64) (int, error) {
	count, err := e.cfg.Store.Drop(ctx, id)
	if count > 0 && err == nil {
		e.cfg.Log.Warn("an operator has dropped records of an inbound topic", "records", count)
	}

	return count, err
}

// Forget deletes the progress and the records of a removed inbound. The error wraps event.ErrInvalid if the inbound is
// still in use.
func (e *Engine) Forget(ctx context.Context) error {
	if !e.isRemoved() {
		return fmt.Errorf("%w: %s is in the program; only a removed inbound can be forgotten",
			event.ErrInvalid, e.cfg.Name)
	}

	forgotten, err := e.cfg.Store.Forget(ctx)
	if err != nil {
		return err
	}
	if !forgotten {
		return fmt.Errorf("%w: a process of another release still reads %s", event.ErrInvalid, e.cfg.Name)
	}

	e.cfg.Log.Warn("an operator has deleted the state of a removed inbound")
	return nil
}
