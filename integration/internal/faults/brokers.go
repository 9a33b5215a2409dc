package faults

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// BrokerFault is one way for a broker to fail (Begin) and to recover (End).
type BrokerFault struct {
	Name       string
	Begin, End func(*containers.Server, context.Context) error
}

// BrokerFaults lists all kinds of broker faults.
var BrokerFaults = []BrokerFault{
	{"killed", (*containers.Server).Kill, (*containers.Server).Restart},
	{"frozen", (*containers.Server).Pause, (*containers.Server).Unpause},
	{"restarted", (*containers.Server).Stop, (*containers.Server).Restart},
}

// Apply makes one broker fail. victim is its index in the cluster. Apply waits until other brokers lead all its
// partitions, and calls duringFault. It then ends the fault and waits until the broker is in sync and leads its
// partitions again. It returns how long the election of the other leaders took.
func (f BrokerFault) Apply(
	ctx context.Context,
	kafka *containers.KafkaServer,
	victim int,
	duringFault func(),
) (election time.Duration, err error) {
	began := time.Now()
	begun := make(chan error, 1)
	// Begin runs concurrently, because a broker that stops hands its partitions over long before it exits.
	go func() { begun <- f.Begin(kafka.All[victim], ctx) }()
	healthy := kafka.Brokers[(victim+1)%len(kafka.All)]
	// Node IDs start at 1, so the ID of the failed broker is victim+1.
	err = awaitPartitions(ctx, healthy, func(p partition) bool { return p.Leader > 0 && int(p.Leader) != victim+1 })
	election = time.Since(began)
	// The deferred call ends the fault even if duringFault ends the test.
	func() {
		defer func() { err = errors.Join(err, f.End(kafka.All[victim], ctx)) }()
		err = errors.Join(err, <-begun)
		if err == nil {
			duringFault()
		}
	}()
	if err != nil {
		return election, err
	}

	if err := awaitPartitions(ctx, healthy, func(p partition) bool {
		return len(p.ISR) == len(p.Replicas)
	}); err != nil {
		return election, err
	}

	client, err := kafkaclient.New(kgo.SeedBrokers(healthy), kgo.DisableClientMetrics())
	if err != nil {
		return election, err
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).ElectLeaders(ctx, kadm.ElectPreferredReplica, nil); err != nil {
		return election, err
	}

	return election, awaitPartitions(ctx, healthy, func(p partition) bool { return p.Leader == p.Replicas[0] })
}

type partition = kmsg.MetadataResponseTopicPartition

// awaitPartitions waits until the metadata from one broker shows that all partitions satisfy wanted.
func awaitPartitions(ctx context.Context, broker string, wanted func(partition) bool) error {
	cl, err := kafkaclient.New(kgo.SeedBrokers(broker), kgo.DisableClientMetrics())
	if err != nil {
		return err
	}
	defer cl.Close()
	return poll.Try(harness.Timeout, func() error {
		// Send the request to the seed broker, because the client might choose the failed broker.
		all, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl.SeedBrokers()[0])
		if err != nil {
			return err
		}

		for _, topic := range all.Topics {
			for _, p := range topic.Partitions {
				if !wanted(p) {
					return fmt.Errorf("%s/%d has the leader %d and %v in sync",
						*topic.Topic, p.Partition, p.Leader, p.ISR)
				}
			}
		}

		return nil
	})
}
