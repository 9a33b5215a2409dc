//go:build full

package erasure_test

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// system is the hotel on real servers, as one process with all roles.
type system struct {
	*harness.System
	// owner is the test at whose end the processes are killed. They outlive the subtests that start them.
	owner   *testing.T
	process *harness.Role
	// follower is a second command processor, or nil.
	follower *harness.Role

	wrappingKey        []byte
	backupDir, keyFile string
	// logs are the outputs of all processes and subcommands so far.
	logs []fmt.Stringer

	// bookings is the number of generated booking IDs. bookedCents is the price of all accepted bookings.
	bookings, bookedCents atomic.Int64
}

// newSystem starts the servers, and creates the topics.
func newSystem(t *testing.T) *system {
	containers.Require(t)
	servers := harness.Servers{
		Brokers:       containers.Kafka(t).Brokers[0],
		Postgres:      containers.Postgres(t).URL,
		Elasticsearch: containers.Elasticsearch(t).URL,
	}
	wrappingKey := make([]byte, 32)
	_, _ = rand.Read(wrappingKey) // it never fails

	s := newSystemOn(t, servers, wrappingKey)
	s.cli(t, "topology", "apply")
	return s
}

// newEmptySystem returns a system without topics, on the same servers and with the same wrapping key.
func (s *system) newEmptySystem(t *testing.T) *system {
	return newSystemOn(t, s.Servers, s.wrappingKey)
}

func newSystemOn(t *testing.T, servers harness.Servers, wrappingKey []byte) *system {
	prefix := containers.PermittedPrefix + strings.ToLower(rand.Text()[:8])
	settings := []string{
		"CQRSFLOW_PERSONAL_DATA_KEYS=a:" + base64.StdEncoding.EncodeToString(wrappingKey),
		"CQRSFLOW_LOG_LEVEL=debug",
		// The names reach the snapshots topics, and an erasure of many streams takes many transactions.
		"CQRSFLOW_PROCESSOR_SNAPSHOT_EVENTS=20",
		"CQRSFLOW_PROCESSOR_BATCH_RECORDS=4",
	}
	return &system{
		System:      harness.NewSystemWithoutTopics(t, prefix, servers, settings...),
		owner:       t,
		wrappingKey: wrappingKey,
		backupDir:   filepath.Join(t.TempDir(), "backup"),
		keyFile:     filepath.Join(t.TempDir(), "keys"),
	}
}

// cli runs a subcommand that must succeed, and returns its standard output.
func (s *system) cli(t *testing.T, args ...string) string {
	t.Helper()
	result := s.Must(t, args...)
	output := new(harness.Output)
	fmt.Fprint(output, result.Stdout, result.Stderr)
	s.logs = append(s.logs, output)
	return result.Stdout
}

// start starts or restarts the process, and waits until it is ready.
func (s *system) start(t *testing.T) {
	t.Helper()
	if s.process == nil {
		s.process = s.Serve(s.owner, "command,project,react,api")
	} else {
		s.process.Start(s.owner)
	}

	s.logs = append(s.logs, &s.process.Stdout, &s.process.Stderr)
	s.process.AwaitReady(t)
}

func (s *system) stop(t *testing.T) {
	t.Helper()
	s.process.Terminate(t)
}

func (s *system) kill(t *testing.T) {
	t.Helper()
	require.NoError(t, s.process.Kill9())
}

// killWhen kills the process at a moment at which a condition holds. The process is frozen during each check.
func (s *system) killWhen(t *testing.T, description string, condition func() bool) {
	t.Helper()
	const runTime = 20 * time.Millisecond
	deadline := time.After(harness.Timeout)
	for {
		require.NoError(t, syscall.Kill(s.process.PID(), syscall.SIGSTOP))
		if condition() {
			s.kill(t)
			return
		}

		require.NoError(t, syscall.Kill(s.process.PID(), syscall.SIGCONT))
		select {
		case <-deadline:
			t.Fatalf("%s: not within %v", description, harness.Timeout)
		case <-time.After(runTime):
		}
	}
}

// awaitReadModels waits until all consumers have processed the events that exist now, and searches find them.
func (s *system) awaitReadModels(t *testing.T) {
	t.Helper()
	began := time.Now()
	poll.Eventually(t, harness.Timeout, "the read models have caught up", func() error {
		var pipeline struct {
			Time      time.Time
			Consumers []struct {
				Name             string
				Running          bool
				Lag, DeadLetters int
			}
		}
		resp := s.Do(t, http.MethodGet, "/v1/pipeline", "")
		resp.Decode(t, &pipeline)
		if !pipeline.Time.After(began) || len(pipeline.Consumers) == 0 {
			return errors.New("there is no current status: " + resp.String())
		}

		for _, consumer := range pipeline.Consumers {
			if !consumer.Running || consumer.Lag != 0 || consumer.DeadLetters != 0 {
				return fmt.Errorf("%+v", consumer)
			}
		}

		return nil
	})
	s.callElasticsearch(t, "/"+s.Prefix+"*/_refresh", "")
}
