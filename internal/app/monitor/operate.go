package monitor

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// Consumers implements pipelineapi.Pipeline.
func (m *Monitor) Consumers(
	ctx context.Context, log string, stream event.StreamKey,
) ([]operator.ConsumerStatus, error) {
	if log == "" {
		return m.consumers.List(ctx, "")
	}

	measurement, err := m.consumers.Measure(ctx, consumeradmin.Scope{Consumers: m.consumers.Consumers})
	if err != nil {
		return nil, err
	}

	statuses, err := measurement.Statuses(ctx)
	if err != nil {
		return nil, err
	}

	isLog := func(input operator.ConsumerOf) bool { return input.Aggregate == log }
	statuses = slices.DeleteFunc(statuses, func(status operator.ConsumerStatus) bool {
		return !slices.ContainsFunc(status.Reads, isLog)
	})
	return statuses, measurement.SetFirstUnread(ctx, statuses, log, stream)
}

// Rebuild implements pipelineapi.Pipeline.
func (m *Monitor) Rebuild(ctx context.Context, consumer string) (int, error) {
	defer m.clearCache()
	result, err := m.consumers.Rebuild(ctx, operator.VersionRequest{Projection: consumer})
	return result.Version, err
}

// Pause implements pipelineapi.Pipeline.
func (m *Monitor) Pause(ctx context.Context, consumer, reason string) error {
	defer m.clearCache()
	request := operator.PauseRequest{Consumer: consumer, Reason: reason}
	_, err := m.consumers.Pause(ctx, request)
	return err
}

// Resume implements pipelineapi.Pipeline.
func (m *Monitor) Resume(ctx context.Context, request operator.ResumeRequest) error {
	defer m.clearCache()
	_, err := m.consumers.Resume(ctx, request)
	return err
}

// Seek implements pipelineapi.Pipeline.
func (m *Monitor) Seek(ctx context.Context, request operator.SeekRequest) (operator.SeekPlan, error) {
	defer m.clearCache()
	return m.consumers.Seek(ctx, request)
}

// Forget implements pipelineapi.Pipeline.
func (m *Monitor) Forget(ctx context.Context, request operator.ForgetRequest) error {
	defer m.clearCache()
	_, err := m.consumers.Forget(ctx, request)
	return err
}
