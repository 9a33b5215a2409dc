package monitor

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
)

// Consumers implements pipelineapi.Pipeline.
func (m *Monitor) Consumers(ctx context.Context, log string, stream event.StreamKey) ([]pipelineapi.Consumer, error) {
	if stream == "" {
		return m.consumers.List(ctx, "")
	}

	scope := consumeradmin.Scope{Consumers: m.consumers.Consumers, Aggregate: log, Stream: stream}
	measurement, err := m.consumers.Measure(ctx, scope)
	if err != nil {
		return nil, err
	}

	statuses, err := measurement.Statuses(ctx)
	return slices.DeleteFunc(statuses, func(status pipelineapi.Consumer) bool {
		readsLog := slices.ContainsFunc(status.Reads, func(input pipelineapi.ConsumerOf) bool {
			return input.Aggregate == log
		})
		return !readsLog && len(status.Streams) == 0
	}), err
}

// Retry implements pipelineapi.Pipeline.
func (m *Monitor) Retry(ctx context.Context, consumer, aggregate string, stream event.StreamKey) (int, error) {
	defer m.clearCache()
	request := consumeradmin.DeadLetterRequest{Consumer: consumer, Aggregate: aggregate, Stream: stream}
	result, err := m.consumers.RetryDeadLetters(ctx, request)
	return result.Events, err
}

// RetryRecord implements pipelineapi.Pipeline.
func (m *Monitor) RetryRecord(ctx context.Context, consumer string, record int64) (int, error) {
	defer m.clearCache()
	request := consumeradmin.DeadLetterRequest{Consumer: consumer, Record: record}
	result, err := m.consumers.RetryDeadLetters(ctx, request)
	return result.Events, err
}

// Rebuild implements pipelineapi.Pipeline.
func (m *Monitor) Rebuild(ctx context.Context, consumer string) (int, error) {
	defer m.clearCache()
	result, err := m.consumers.Rebuild(ctx, consumeradmin.VersionRequest{Projection: consumer})
	return result.Version, err
}

// Pause implements pipelineapi.Pipeline.
func (m *Monitor) Pause(ctx context.Context, consumer, reason string) error {
	defer m.clearCache()
	request := consumeradmin.PauseRequest{Consumer: consumer, Reason: reason, By: principal.FromContext(ctx).String()}
	_, err := m.consumers.Pause(ctx, request)
	return err
}

// Resume implements pipelineapi.Pipeline.
func (m *Monitor) Resume(ctx context.Context, request pipelineapi.ResumeRequest) error {
	defer m.clearCache()
	_, err := m.consumers.Resume(ctx, request)
	return err
}

// Seek implements pipelineapi.Pipeline.
func (m *Monitor) Seek(ctx context.Context, request pipelineapi.SeekRequest) (seek.Plan, error) {
	defer m.clearCache()
	return m.consumers.Seek(ctx, request)
}

// Forget implements pipelineapi.Pipeline.
func (m *Monitor) Forget(ctx context.Context, request pipelineapi.ForgetRequest) error {
	defer m.clearCache()
	_, err := m.consumers.Forget(ctx, request)
	return err
}
