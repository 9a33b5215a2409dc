//go:build integration || full

// Package soak_test runs the sample school for half an hour, in two processes on three brokers, under steady load and
// with faults. An independent model then checks the log, the rows and the outbound topic. README.md
// describes the test.
package soak_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestMain(m *testing.M) {
	harness.Program = "github.com/cqrsflow/cqrsflow/integration/soak/program"
	harness.Logs = harness.LogCounts{Partitioned: len(logs)}
	containers.Main(m)
	harness.Clean()
}

// soak is the state of one run.
type soak struct {
	*system
	random  *rand.Rand
	load    *load
	sampler *sampler

	// steps counts the faults and operations by name.
	steps map[string]int
	// erased are the students whose erasure has been requested.
	erased []stream
	backup backup
}

func TestSoak(t *testing.T) {
	testmode.RequireFull(t)
	if runtime.GOOS != "linux" {
		t.Skip("this test counts connections in /proc, which needs Linux")
	}

	duration, err := time.ParseDuration(cmp.Or(os.Getenv("CQRSFLOW_DURATION"), "30m"))
	require.NoError(t, err, "CQRSFLOW_DURATION")

	s := &soak{random: faults.Random(t), system: newSystem(t), steps: map[string]int{}, backup: newBackup(t)}
	s.load = newLoad(t, s.system)
	s.load.openSchools()
	rosters := s.watchRosters(t)
	stopLoad := s.load.start(s.random)
	began := time.Now()

	// The rolling update comes first, because the survivor must not be restarted after it.
	s.load.awaitProgress()
	s.perform(t, step{"rolling update", s.rollingUpdate})
	s.sampler = startSampler(t, s.system, s.survivor)
	s.sampler.observeCalm(t)
	s.performRounds(t, began.Add(duration))

	samples := s.sampler.stop()
	stopLoad()
	t.Logf("after %v:\n%s", time.Since(began).Round(time.Second), formatCounts(s.steps))
	t.Logf("commands and responses:\n%s", formatCounts(s.load.counts()))
	t.Logf("usage of the process that was not restarted:\n%s", formatUsage(samples))

	t.Run("memory, goroutines and connections stay flat", func(t *testing.T) { assert.NoError(t, checkFlat(samples)) })
	s.checkResults(t, rosters)
}

// checkResults compares everything that the system has produced with the model.
func (s *soak) checkResults(t *testing.T, rosters []*liveRoster) {
	inputs := inputs{calls: s.load.completed(), erased: s.erased, ended: time.Now()}
	var decisions []decision
	var replayed *replay
	explained := t.Run("the model explains the log", func(t *testing.T) {
		settle(t, func() (err error) {
			decisions, err = readDecisions(t.Context(), s.Target)
			if err != nil {
				return err
			}

			replayed, err = replayLog(inputs, decisions)
			require.NoError(t, err) // waiting cannot correct a wrong event
			return replayed.checkComplete()
		})
		t.Logf("the log:\n%s", formatCounts(replayed.counts))
	})
	if !explained {
		return
	}

	t.Run("the rows equal the model", func(t *testing.T) {
		// A worker keeps appending events, so each attempt needs the current log.
		settle(t, func() error { return checkCurrentRows(t.Context(), s.Target, inputs) })
	})
	t.Run("the outbound topic has each record once, in order", func(t *testing.T) {
		settle(t, func() error {
			records, err := validate.ReadTopic(t.Context(), s.Target, outboundTopic)
			return errors.Join(err, checkOutbound(replayed.enrolments, records))
		})
	})
	t.Run("live queries show the final roster", func(t *testing.T) {
		for _, roster := range rosters {
			settle(t, func() error { return roster.check(replayed.model) })
		}
	})
	t.Run("erased names are gone", func(t *testing.T) { assert.NoError(t, s.checkErased(t.Context(), s.erased...)) })
	t.Run("there are no dead letters", s.checkNoDeadLetters)
	t.Run("both processes stop in order", s.stop)
	t.Run("the backup restores a consistent system", func(t *testing.T) { s.checkRestore(t, inputs, decisions) })
}

// settle repeats a check until the consumers have caught up. The timeout covers the longest pause of a record that
// waits in an inbound topic.
func settle(t *testing.T, check func() error) {
	t.Helper()
	poll.Eventually(t, 6*time.Minute, "the system settles", check)
}

func formatCounts(counts map[string]int) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(&text, "%7d  %s\n", counts[name], name)
	}

	return text.String()
}
