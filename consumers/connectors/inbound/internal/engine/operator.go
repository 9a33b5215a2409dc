package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

var _ admin.Consumer = (*Engine)(nil)

// extentTimeout limits the status's requests to Kafka, so that a broken topic does not hide the rest of the status.
const extentTimeout = 2 * time.Second

// Kind implements admin.Consumer.
func (e *Engine) Kind() consumerinfo.Kind { return consumerinfo.Inbound }

// RetainedGroups implements admin.Consumer.
func (e *Engine) RetainedGroups() []consumerstate.Group {
	return []consumerstate.Group{{ID: groupName(e.cfg.Prefix, e.cfg.Name)}, {ID: e.markerName()}}
}

// Status implements admin.Consumer. It does not use the measurement.
func (e *Engine) Status(ctx context.Context, _ *admin.Measurement) (operator.ConsumerStatus, error) {
	topic := &operator.InboundTopic{Partitions: []operator.FlowPartition{}}
	state, stateErr := e.cfg.Store.State(ctx)
	summary, summaryErr := e.cfg.Store.Summary(ctx)
	if err := cmp.Or(stateErr, summaryErr); err != nil {
		status := admin.UnknownStatus()
		status.Topic = e.cfg.Topic
		status.Group = groupName(e.cfg.Prefix, e.cfg.Name)
		status.Inbound = topic
		return status, err
	}

	status := operator.ConsumerStatus{
		Topic:        e.cfg.Topic,
		Group:        groupName(e.cfg.Prefix, e.cfg.Name),
		Problem:      state.Problem,
		Running:      state.Owner != "" || summary.HasCalls,
		Waiting:      summary.Waiting,
		DeadLettered: summary.Dead,
		Inbound:      topic,
	}
	if e.isRemoved() {
		return status, nil
	}

	extentCtx, cancel := context.WithTimeout(ctx, extentTimeout)
	defer cancel()
	extent, err := ExtentOf(extentCtx, e.cfg.Client, e.cfg.Topic)
	if err != nil {
		status.Lag = operator.Unknown
		if !errors.Is(err, event.ErrConfig) {
			return status, err
		}

		status.Problem = cmp.Or(status.Problem, err.Error()) // The topic is missing, or may not be read.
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
		topic.Partitions = append(topic.Partitions, operator.FlowPartition{
			Partition: int32(partition),
			Owner:     state.Owner,
			Offset:    extent.Next(state.Progress, partition),
			End:       end,
			Lag:       lag,
		})
	}

	return status, nil
}

// Forget implements admin.Consumer.
func (e *Engine) Forget(ctx context.Context) error {
	forgotten, err := e.cfg.Store.Forget(ctx)
	if err == nil && !forgotten {
		return fmt.Errorf("%w: a process of another release still reads %s", event.ErrInvalid, e.cfg.Name)
	}

	return err
}
