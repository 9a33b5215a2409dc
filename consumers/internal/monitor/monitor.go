// Package monitor measures the pipeline of a system for GET /v1/pipeline and the console: the rate and latency of
// commands, and the lag and dead letters of consumers. It reads the state that all roles leave in Kafka and PostgreSQL,
// so it needs no connection to the other processes.
package monitor

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

const (
	// cacheTTL is how long callers share one measurement, so that many browsers cost as much as one browser.
	cacheTTL = time.Second
	// measureTimeout limits a measurement. It leaves time for the statuses after both steps of Measure have timed out.
	measureTimeout = 2*admin.ListingStepTimeout + 2*time.Second
	// maxRateInterval is the longest time between two measurements from which a rate is calculated.
	maxRateInterval = 10 * time.Second
)

// Monitor implements operator.Monitor. It is safe for concurrent use.
type Monitor struct {
	consumers *admin.Admin
	// builtInLogs are the logs of cqrsflow's own aggregate types.
	builtInLogs []string

	// commands contains the statistics of commands, by aggregate type. visibility contains, by projection, the delays
	// from recording an event until queries can read it.
	commands, visibility meter
	// lastRequest is the time of the last call of Status, in Unix nanoseconds.
	lastRequest atomic.Int64
	// samples passes outcomes to Run, which measures when their events become visible.
	samples chan wire.Outcome

	// mu guards the fields below. It is held during a measurement, so that other callers wait for the result.
	mu sync.Mutex
	// last is the result of the last successful measurement, or nil.
	last *operator.PipelineStatus
	// lastEnded is when that measurement ended. During an outage, that is several seconds after last.Time.
	lastEnded time.Time
	// processed is the number of records that each consumer had processed at the last measurement.
	processed map[string]int64
}

// New returns a Monitor for the consumers, whose connections, prefix and logs it also uses. It measures only when
// Status is called.
func New(consumers *admin.Admin, builtInLogs []string) *Monitor {
	return &Monitor{
		consumers:   consumers,
		builtInLogs: builtInLogs,
		samples:     make(chan wire.Outcome, 1),
		processed:   map[string]int64{},
	}
}

// Status implements operator.Monitor. Callers share the result, and must not change it.
func (m *Monitor) Status(ctx context.Context) (*operator.PipelineStatus, error) {
	m.lastRequest.Store(time.Now().UnixNano())
	m.mu.Lock()
	defer m.mu.Unlock()

	switch {
	case ctx.Err() != nil: // The caller has waited too long for the lock.
		return nil, ctx.Err()
	case m.last != nil && time.Since(m.lastEnded) < cacheTTL:
		return m.last, nil
	}

	// Other callers may be waiting for the result, so this caller must not cancel the measurement.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), measureTimeout)
	defer cancel()

	status, err := m.measure(ctx)
	if err != nil {
		return nil, err
	}

	m.last = status
	m.lastEnded = time.Now()
	return status, nil
}

// ClearCache implements operator.Monitor.
func (m *Monitor) ClearCache() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last = nil
}
