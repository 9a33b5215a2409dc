package isolation

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/topology"
)

// Kafka is the cluster that a Monitor probes. Its heartbeat is the metadata of a consumer group's offset, which needs
// no topic of its own, and no permission to write to any topic.
type Kafka struct {
	Client *kgo.Client
	Prefix string
}

var errNoBroker = errors.New("no broker of Kafka responds")

// probe fails unless every broker of the cluster responds. A broker that is down soon leaves the cluster's metadata.
func (k Kafka) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	brokers := k.Client.DiscoveredBrokers()
	responses := make([]*kmsg.MetadataResponse, len(brokers))
	errs := make([]error, len(brokers))
	var requests sync.WaitGroup
	for i, broker := range brokers {
		requests.Go(func() {
			request := kmsg.NewPtrMetadataRequest()
			request.Topics = []kmsg.MetadataRequestTopic{} // nil would request all topics
			responses[i], errs[i] = request.RequestWith(ctx, broker)
		})
	}

	requests.Wait()
	var cluster *kmsg.MetadataResponse
	responded := 0
	for i := range brokers {
		if errs[i] == nil {
			cluster = responses[i]
			responded++
		}
	}

	if cluster != nil && responded >= len(cluster.Brokers) {
		return nil
	}

	k.Client.ForceMetadataRefresh() // a broker may be new, or have a new address
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if cluster == nil {
		return errors.Join(append([]error{errNoBroker}, errs...)...)
	}

	summary := fmt.Errorf("only %d of the %d brokers of Kafka respond", responded, len(cluster.Brokers))
	return errors.Join(append([]error{summary}, errs...)...)
}

func (k Kafka) group() string { return k.Prefix + ".heartbeat" }

func (k Kafka) writeHeartbeat(ctx context.Context) error {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topology.SchemasTopic(k.Prefix), LeaderEpoch: -1, Metadata: rand.Text()})
	if err := kadm.NewClient(k.Client).CommitAllOffsets(ctx, k.group(), offsets); err != nil {
		return fmt.Errorf("commit the offset of the consumer group %s: %w", k.group(), err)
	}

	return nil
}

func (k Kafka) readHeartbeat(ctx context.Context) (string, error) {
	offsets, err := kadm.NewClient(k.Client).FetchOffsets(ctx, k.group())
	offset, _ := offsets.Lookup(topology.SchemasTopic(k.Prefix), 0)
	if err := errors.Join(err, offset.Err); err != nil {
		return "", fmt.Errorf("read the offset of the consumer group %s: %w", k.group(), err)
	}

	return "kafka:" + offset.Metadata, nil
}
