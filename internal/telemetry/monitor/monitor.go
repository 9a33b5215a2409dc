// Package monitor measures the pipeline of a system for GET /v1/pipeline and the console: the rate and latency of
// commands, and the lag and dead letters of consumers. It reads the state that all roles leave in Kafka and PostgreSQL,
// so it needs no connection to the other processes.
package monitor

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/telemetry/commandstats"
)

const (
	// cacheTTL is how long callers share one measurement, so that many browsers cost as much as one browser.
	cacheTTL = time.Second
	// measureTimeout limits a measurement.
	measureTimeout = 5 * time.Second
	// maxRateInterval is the longest time between two measurements from which a rate is calculated.
	maxRateInterval = 10 * time.Second
	// reactorRefreshInterval is how often the dead letters of reactors are read from Kafka.
	reactorRefreshInterval = 15 * time.Second
	// maxListedStreams is how many dead-lettered streams are listed for each consumer.
	maxListedStreams = 20
)

// Config contains the dependencies of a Monitor.
type Config struct {
	// Consumers are the projections and reactors to measure. The monitor also uses their connections and prefix.
	Consumers *consumeradmin.Admin
	// Logs are the aggregate types that have topics.
	Logs []*aggregates.Type
	// CommandGroup is the ID of the command processor's consumer group.
	CommandGroup string
	Client       *kgo.Client
}

// Monitor implements api.Pipeline. It is safe for concurrent use.
type Monitor struct {
	consumers    *consumeradmin.Admin
	logs         []*aggregates.Type
	commandGroup string

	// commands contains the statistics of commands, by aggregate type. visibility contains, by projection, the delays
	// from recording an event until queries can read it.
	commands, visibility commandstats.Meter
	// lastRequest is the time of the last call of Status, in Unix nanoseconds.
	lastRequest atomic.Int64
	// samples passes outcomes to Run, which measures when their events become visible.
	samples chan event.Outcome

	// mu guards the fields below. It is held during a measurement, so that other callers wait for the result.
	mu sync.Mutex
	// last is the result of the last successful measurement, or nil.
	last *api.PipelineStatus
	// lastErr is the error of the measurement that ended at lastAttempt.
	lastErr     error
	lastAttempt time.Time
	// processed is the number of records that each consumer had processed at the last measurement.
	processed map[string]int64
	lags      *lagCounter
	// reactorDeadLetters are the dead-lettered streams of each reactor, and reactorProblems the reasons why outbound
	// topics cannot be written, both as of reactorsReadAt.
	reactorDeadLetters map[string][]api.DeadLetteredStream
	reactorProblems    map[string]string
	reactorsReadAt     time.Time
}

// New returns a Monitor. It measures only when Status is called.
func New(cfg Config) *Monitor {
	return &Monitor{
		consumers:          cfg.Consumers,
		logs:               cfg.Logs,
		commandGroup:       cfg.CommandGroup,
		samples:            make(chan event.Outcome, 1),
		processed:          map[string]int64{},
		lags:               newLagCounter(cfg.Client),
		reactorDeadLetters: map[string][]api.DeadLetteredStream{},
		reactorProblems:    map[string]string{},
	}
}

// Status implements api.Pipeline. Callers share the result, and must not change it.
func (m *Monitor) Status(ctx context.Context) (*api.PipelineStatus, error) {
	m.lastRequest.Store(time.Now().UnixNano())
	m.mu.Lock()
	defer m.mu.Unlock()

	switch {
	case ctx.Err() != nil: // The caller has waited too long for the lock.
		return nil, ctx.Err()
	case m.last != nil && time.Since(m.last.Time) < cacheTTL:
		return m.last, nil
	case m.lastErr != nil && time.Since(m.lastAttempt) < cacheTTL:
		return nil, m.lastErr
	}

	// Other callers may be waiting for the result, so this caller must not cancel the measurement.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), measureTimeout)
	defer cancel()

	status, err := m.measure(ctx)
	m.lastErr = err
	m.lastAttempt = time.Now()
	if err != nil {
		return nil, err
	}

	m.last = status
	return status, nil
}

// Retry implements api.Pipeline.
func (m *Monitor) Retry(ctx context.Context, consumer, aggregate string, stream event.StreamKey) (int, error) {
	request := consumeradmin.DeadLetterRequest{Projection: consumer, Aggregate: aggregate, Stream: stream}
	result, err := m.consumers.RetryDeadLetters(ctx, request)
	m.clearCache()
	return result.Events, err
}

// RetryRecord implements api.Pipeline.
func (m *Monitor) RetryRecord(ctx context.Context, consumer string, record int64) (int, error) {
	request := consumeradmin.DeadLetterRequest{Projection: consumer, Record: record}
	result, err := m.consumers.RetryDeadLetters(ctx, request)
	m.clearCache()
	return result.Events, err
}

// Rebuild implements api.Pipeline.
func (m *Monitor) Rebuild(ctx context.Context, consumer string) (int, error) {
	projection, err := m.consumers.Projection(consumer)
	if err != nil {
		return 0, err
	}

	if projection.Kind == consumeradmin.Subscriber {
		return 0, fmt.Errorf("%w: cannot rebuild a subscriber, because that would repeat its side effects",
			event.ErrNotFound)
	}

	result, err := m.consumers.Rebuild(ctx, consumeradmin.VersionRequest{Projection: consumer})
	m.clearCache()
	return result.Version, err
}

// clearCache makes the next call of Status measure again.
func (m *Monitor) clearCache() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last = nil
	m.reactorsReadAt = time.Time{}
}
