package isolation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

const (
	// probeInterval is the pause between two rounds of probes, and failingInterval the pause after a failed round.
	probeInterval   = 3 * time.Second
	failingInterval = time.Second
	// requestTimeout limits each request, and each attempt to connect to one host.
	requestTimeout = 3 * time.Second
	// longOutage is how long the probes of PostgreSQL must fail before all earlier connections are given up. TCP
	// doubles its pauses, so such a connection could stay silent for as long again.
	longOutage = 10 * time.Second
)

// Monitor probes the servers of a process. All exported fields are required.
type Monitor struct {
	Kafka    Kafka
	Postgres Postgres
	// Work is suspended while the process is isolated.
	Work *lifecycle.Switch
	// Readers is restarted when PostgreSQL may have lost data that the work keeps in memory, such as checkpoints.
	Readers *lifecycle.Switch
	Log     *slog.Logger

	detector detector
	// kafkaErr and postgresErr are the results of the last probes.
	kafkaErr, postgresErr error
	// primary is the last known primary server. missingSince is when the probes of PostgreSQL began to fail, or zero.
	primary      pg.ServerID
	missingSince time.Time
	// hasWarned is true once a heartbeat could not be written.
	hasWarned bool
}

// Run probes until ctx ends, and then returns nil.
func (m *Monitor) Run(ctx context.Context) error {
	for {
		pause := probeInterval
		if m.detector.isFailing() {
			pause = failingInterval
		}

		if backoff.Sleep(ctx, pause) != nil {
			return nil
		}

		observed := m.probe(ctx)
		if ctx.Err() != nil {
			return nil
		}

		m.apply(m.detector.observe(observed))
		if !observed.failed {
			m.writeHeartbeats(ctx)
		}
	}
}

// probe runs one round.
func (m *Monitor) probe(ctx context.Context) observation {
	observed := observation{began: time.Now(), heartbeat: m.readHeartbeat(ctx)}
	var probes sync.WaitGroup
	probes.Go(func() { m.kafkaErr = m.Kafka.probe(ctx) })
	probes.Go(func() {
		var primary pg.ServerID
		primary, m.postgresErr = m.Postgres.probe(ctx)
		m.followPrimary(primary)
	})
	probes.Wait()

	observed.ended = time.Now()
	observed.failed = m.kafkaErr != nil || m.postgresErr != nil
	observed.allFailed = errors.Is(m.kafkaErr, errNoBroker) && m.lacksPostgres()
	return observed
}

// followPrimary handles the result of a probe of PostgreSQL. If the server is another one than before, it closes the
// connections to the former server, and restarts the readers. They would otherwise notice a checkpoint that has moved
// back only with their next event, and a partition may never get one.
func (m *Monitor) followPrimary(primary pg.ServerID) {
	if m.lacksPostgres() && m.missingSince.IsZero() {
		m.missingSince = time.Now()
	}
	if primary == "" {
		return
	}

	kept := primary
	if !m.missingSince.IsZero() && time.Since(m.missingSince) >= longOutage {
		kept = ""
	}

	closed := m.Postgres.Connections.Keep(kept)
	if closed > 0 || (m.primary != "" && m.primary != primary) {
		m.Log.Warn("PostgreSQL has restarted, failed over or been unreachable; consumers read their progress again",
			"closedConnections", closed)
		m.Readers.Restart()
	}

	m.primary = primary
	m.missingSince = time.Time{}
}

func (m *Monitor) lacksPostgres() bool {
	return m.postgresErr != nil && !errors.Is(m.postgresErr, errWrongClock)
}

// readHeartbeat returns the heartbeat in the one server that has passed its last probe, or "".
func (m *Monitor) readHeartbeat(ctx context.Context) string {
	if (m.kafkaErr == nil) == (m.postgresErr == nil) {
		return ""
	}

	read := m.Kafka.readHeartbeat
	if m.kafkaErr != nil {
		read = m.Postgres.readHeartbeat
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	heartbeat, err := read(ctx)
	if err != nil {
		m.Log.Debug("cannot read the heartbeat of the other processes", "error", err)
		return ""
	}

	return heartbeat
}

func (m *Monitor) writeHeartbeats(ctx context.Context) {
	writeCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := errors.Join(m.Kafka.writeHeartbeat(writeCtx), m.Postgres.writeHeartbeat(writeCtx))
	if err != nil && ctx.Err() == nil && !m.hasWarned {
		m.hasWarned = true
		m.Log.Warn("cannot write a heartbeat; without heartbeats, a process that is cut off keeps its work",
			"error", err)
	}
}

// apply suspends or resumes the work of the process.
func (m *Monitor) apply(isIsolated bool) {
	if !isIsolated {
		m.Postgres.Connections.Allow()
		if m.Work.Set(nil) {
			m.Log.Info("this process resumes its work")
		}

		return
	}

	reason := fmt.Errorf("%w: %w", event.ErrUnavailable, errors.Join(m.kafkaErr, m.postgresErr))
	if m.Work.Set(reason) {
		m.Log.Error("this process is cut off from a server, or has a wrong clock; it leaves its work to the others",
			"error", reason)
	}

	// Statements would otherwise wait for a response, and keep their workers from leaving the consumer groups.
	if m.lacksPostgres() {
		m.Postgres.Connections.Refuse(errCutOff)
	} else {
		m.Postgres.Connections.Allow()
	}
}

// errCutOff is the error of connections to PostgreSQL while the process is isolated.
var errCutOff = errors.New("this process is cut off from the server")

// Ready reports whether the process is connected well enough to get requests, and otherwise the reason.
func (m *Monitor) Ready() (bool, string) {
	if reason := m.Work.Reason(); reason != nil {
		return false, "this process is cut off from a server, or has a wrong clock: " + reason.Error()
	}

	return true, ""
}
