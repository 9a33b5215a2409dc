//go:build integration || full

package soak_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// step is a fault or an operator's task. It runs under load, and ends its fault before it returns.
type step struct {
	name string
	run  func(*testing.T)
}

// round returns one step of each kind, in random order.
func (s *soak) round() []step {
	steps := []step{
		{"process killed", s.killProcess},
		{"process frozen", s.freezeProcess},
		{"PostgreSQL killed", s.killPostgres},
		{"PostgreSQL frozen", s.freezePostgres},
		{"erasure", s.eraseStudent},
		{"backup", s.takeBackup},
	}
	for _, fault := range faults.BrokerFaults {
		steps = append(steps, step{"broker " + fault.Name, func(t *testing.T) { s.failBroker(t, fault) }})
	}

	s.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	return steps
}

// performRounds performs steps until the given time, but at least one whole round.
func (s *soak) performRounds(t *testing.T, until time.Time) {
	for round := 0; ; round++ {
		for _, next := range s.round() {
			if round > 0 && time.Now().After(until) {
				return
			}

			s.perform(t, next)
			s.sampler.observeCalm(t)
		}
	}
}

// perform runs a step, and waits until the system has recovered. It ends the test after any failure.
func (s *soak) perform(t *testing.T, next step) {
	began := time.Now()
	t.Logf("%s %s", began.Format(time.TimeOnly), next.name)
	next.run(t)
	s.awaitHealthy(t)
	s.load.awaitProgress()
	s.steps[next.name]++
	if t.Failed() {
		t.FailNow()
	}
}

// killProcess restarts the victim only after the survivor has taken over all its work.
func (s *soak) killProcess(t *testing.T) {
	require.NoError(t, s.victim.Kill9())
	s.load.awaitProgress()
	s.victim.start(t, secondRelease)
}

// freezeProcess freezes the processes in turn. The frozen process continues after the other one has taken over, with
// the requests and the transactions that it had begun.
func (s *soak) freezeProcess(t *testing.T) {
	frozen := s.processes()[s.steps["process frozen"]%2]
	require.NoError(t, frozen.Freeze())
	s.load.awaitProgress()
	require.NoError(t, frozen.Thaw())
}

// failBroker requires that commands are decided while a random broker is unavailable.
func (s *soak) failBroker(t *testing.T, fault faults.BrokerFault) {
	_, err := fault.Apply(t.Context(), s.kafka, s.random.IntN(len(s.kafka.All)), s.load.awaitProgress)
	require.NoError(t, err)
}

func (s *soak) killPostgres(t *testing.T) {
	require.NoError(t, s.postgres.Kill(t.Context()))
	s.prolongOutage()
	require.NoError(t, s.postgres.Restart(t.Context()))
}

func (s *soak) freezePostgres(t *testing.T) {
	require.NoError(t, s.postgres.Pause(t.Context()))
	s.prolongOutage()
	require.NoError(t, s.postgres.Unpause(t.Context()))
}

// prolongOutage lets an outage of PostgreSQL last for 2 to 25 seconds, so that some outages outlast timeouts and
// leases. There is no progress to wait for, because commands with personal data need PostgreSQL.
func (s *soak) prolongOutage() {
	<-time.After(time.Duration(2+s.random.IntN(24)) * time.Second)
}

// rollingUpdate replaces each process by the second release, and waits until the new roster has replaced the old one.
func (s *soak) rollingUpdate(t *testing.T) {
	for _, p := range s.processes() {
		p.Terminate(t)
		p.start(t, secondRelease)
		p.awaitReady(t) // the first release is no longer ready once the new roster is active
		s.load.awaitProgress()
	}

	conn, err := s.SQL(t.Context())
	require.NoError(t, err)
	defer conn.Close(t.Context())

	var retired int
	poll.Eventually(t, harness.Timeout, "the first version of the roster is retired", func() error {
		const sql = `SELECT version FROM versions WHERE consumer = 'roster' AND state = 'retired'`
		return conn.QueryRow(t.Context(), sql).Scan(&retired)
	})

	// Erasures do not reach a retired version.
	s.Must(t, "projection", "drop", "roster", "--version", fmt.Sprint(retired))
}
