package faults

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/integration/internal/containers"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// BrokerFault is one way for a broker to fail, and to come back.
type BrokerFault struct {
	Name       string
	Begin, End func(*containers.Server, context.Context) error
}

// BrokerFaults are all of them.
var BrokerFaults = []BrokerFault{
	{"killed", (*containers.Server).Kill, (*containers.Server).Restart},
	{"frozen", (*containers.Server).Pause, (*containers.Server).Unpause},
	{"restarted", (*containers.Server).Stop, (*containers.Server).Restart},
}

// Apply makes the broker with an index fail until the others lead all its partitions and meanwhile has returned. It
// returns how long that election took, once the broker is in sync and leads its partitions again.
func (f BrokerFault) Apply(
	ctx context.Context,
	kafka *containers.KafkaServer,
	victim int,
	meanwhile func(),
) (election time.Duration, err error) {
	began, begun := time.Now(), make(chan error, 1)
	// a broker that stops hands its partitions over long before it ends
	go func() { begun <- f.Begin(kafka.All[victim], ctx) }()
	healthy := kafka.Brokers[(victim+1)%len(kafka.All)]
	err = partitions(ctx, healthy, func(p partition) bool { return p.Leader > 0 && int(p.Leader) != victim+1 })
	election = time.Since(began)
	func() {
		defer func() { err = errors.Join(err, f.End(kafka.All[victim], ctx)) }() // also if the test ends
		if err = errors.Join(err, <-begun); err == nil {
			meanwhile()
		}
	}()
	if err != nil {
		return election, err
	}

	if err := partitions(ctx, healthy, func(p partition) bool { return len(p.ISR) == len(p.Replicas) }); err != nil {
		return election, err
	}

	cl, err := kafkaclient.New(kgo.SeedBrokers(healthy), kgo.DisableClientMetrics())
	if err != nil {
		return election, err
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).ElectLeaders(ctx, kadm.ElectPreferredReplica, nil); err != nil {
		return election, err
	}

	return election, partitions(ctx, healthy, func(p partition) bool { return p.Leader == p.Replicas[0] })
}

type partition = kmsg.MetadataResponseTopicPartition

// partitions waits until one broker says that all partitions are as wanted.
func partitions(ctx context.Context, broker string, wanted func(partition) bool) error {
	cl, err := kafkaclient.New(kgo.SeedBrokers(broker), kgo.DisableClientMetrics())
	if err != nil {
		return err
	}
	defer cl.Close()
	return harness.Until(harness.Timeout, func() error {
		// the client would also ask the broken one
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
