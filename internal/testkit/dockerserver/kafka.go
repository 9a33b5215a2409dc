package dockerserver

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Kafka describes a broker that is also a controller, and that does not create topics automatically.
//
// It has two listeners in addition to the controller's. The broker connects to itself to write transaction markers, but
// cannot reach the clients' address from inside the container. With one listener, transactions would hang.
func Kafka() Spec {
	return Spec{
		Name: "Kafka", Image: "apache/kafka:4.4.0", ImageEnv: "CQRSFLOW_KAFKA_IMAGE", Port: 9092,
		Env: map[string]string{
			"KAFKA_NODE_ID":                          "1",
			"KAFKA_PROCESS_ROLES":                    "broker,controller",
			"KAFKA_CONTROLLER_QUORUM_VOTERS":         "1@localhost:9093",
			"KAFKA_LISTENERS":                        "CLIENT://:9092,CONTROLLER://:9093,BROKER://:9094",
			"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP":   "CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT,BROKER:PLAINTEXT",
			"KAFKA_CONTROLLER_LISTENER_NAMES":        "CONTROLLER",
			"KAFKA_INTER_BROKER_LISTENER_NAME":       "BROKER",
			"KAFKA_AUTO_CREATE_TOPICS_ENABLE":        "false",
			"KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": "0",
			// One broker cannot have three replicas, and tests need few partitions of internal topics.
			"KAFKA_DEFAULT_REPLICATION_FACTOR":                       "1",
			"KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR":                 "1",
			"KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS":                     "4",
			"KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR":         "1",
			"KAFKA_TRANSACTION_STATE_LOG_MIN_ISR":                    "1",
			"KAFKA_TRANSACTION_STATE_LOG_NUM_PARTITIONS":             "4",
			"KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR": "1",
			"KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR":            "1",

			"KAFKA_HEAP_OPTS": "-Xms256m -Xmx512m",
		},
		Advertise: func(env map[string]string, hostPort string) {
			env["KAFKA_ADVERTISED_LISTENERS"] = "CLIENT://" + hostPort + ",BROKER://localhost:9094"
		},
		Ready: KafkaReady,
	}
}

// KafkaReady returns nil if the broker can name the coordinators of a group and of a transactional ID. It can do so
// once the internal topics exist and have leaders. It responds to metadata requests long before that.
func KafkaReady(ctx context.Context, hostPort string) error {
	client, err := kafkaclient.New(kgo.SeedBrokers(hostPort), kgo.DisableClientMetrics())
	if err != nil {
		return err
	}
	defer client.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	meta, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	if len(meta.Brokers) == 0 {
		return errors.New("the broker has not registered yet")
	}

	// The index is Kafka's coordinator type: 0 for a group, and 1 for a transaction.
	for kind, key := range []string{"test-group", "test-transaction"} {
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.CoordinatorType = int8(kind)
		find.CoordinatorKey = key
		find.CoordinatorKeys = []string{key}
		// Send the request directly to the broker, because the client would use its cache and retry for a long time.
		resp, err := client.Broker(int(meta.Brokers[0].NodeID)).Request(ctx, find)
		if err != nil {
			return err
		}

		found := resp.(*kmsg.FindCoordinatorResponse)
		code := found.ErrorCode
		for _, c := range found.Coordinators {
			code = c.ErrorCode
		}

		if err := kerr.ErrorForCode(code); err != nil {
			return err
		}
	}

	return nil
}
