package containers

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/dockerserver"
)

const kafkaName = "Kafka"

// KafkaServer is a broker that is also a controller. It does not create topics automatically.
type KafkaServer struct {
	*Server
	Brokers []string // addresses for clients, host:port
	// All contains the brokers, in the same order as Brokers. Their node IDs start at 1. There is more than one broker
	// only with ThreeBrokers.
	All []*Server
}

// Kafka returns a broker for the test.
func Kafka(t testing.TB, opts ...Option) *KafkaServer {
	t.Helper()
	serverSpec := kafkaSpec()
	if len(opts) == 0 {
		for _, opt := range platformOptions() {
			opt(serverSpec)
		}
	}

	server := obtain(t, serverSpec, opts)
	kafka := &KafkaServer{Server: server, All: append([]*Server{server}, server.peers...)}
	for _, broker := range kafka.All {
		kafka.Brokers = append(kafka.Brokers, broker.hostPort)
	}

	return kafka
}

func kafkaSpec() *spec { return jvmSpec(dockerserver.Kafka()) }
