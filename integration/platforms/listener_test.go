//go:build full

package platforms_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
)

// The broker serves clients, but listens on another port than it advertises to itself.
func TestDoctorFindsAnUnreachableInterBrokerListener(t *testing.T) {
	kafka := containers.Kafka(t, containers.Env("KAFKA_LISTENERS", "CLIENT://:9092,CONTROLLER://:9093,BROKER://:9095"))
	s := harness.NewSystem(t, harness.Servers{Brokers: kafka.Brokers[0]})

	result := s.CLI(t, "doctor", "--roles", "command")

	require.Equal(t, 1, result.Code, "%s", result)
	require.Regexp(t, "trial transaction .* inter-broker listener", result.Stdout)
}

func TestDoctorFinishesItsTransaction(t *testing.T) {
	for name, option := range map[string]containers.Option{
		"three brokers": containers.ThreeBrokers(),
		"Kafka 3":       containers.Kafka3(),
	} {
		t.Run(name, func(t *testing.T) {
			s := harness.NewSystem(t, harness.Servers{Brokers: containers.Kafka(t, option).Brokers[0]})

			require.Contains(t, s.Must(t, "doctor", "--roles", "command").Stdout, "Kafka: ok")
		})
	}
}
