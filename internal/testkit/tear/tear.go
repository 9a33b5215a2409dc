// Package tear makes Kafka commit a transaction in some partitions, and abort it in others. It holds the request that
// commits the transaction, and writes markers as a confused coordinator would. It works with kfake and with real
// brokers.
package tear

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Offsets stands for the partition with the consumer group's offsets.
const Offsets = "__consumer_offsets"

// Plan describes a tear.
type Plan struct {
	// Matches selects the transaction by its ID and the partitions of its records.
	Matches func(transactionalID string, partitions kadm.TopicsSet) bool
	// Aborts selects the partitions in which the transaction is aborted. It is also called for Offsets.
	Aborts func(topic string, partition int32) bool
	// CommitFails makes the producer's commit return an error.
	CommitFails bool
	// Then, if set, is called before the producer gets the response to its commit.
	Then func()
}

// Writing returns a Plan.Matches for the transactions that write to a topic.
func Writing(topic string) func(string, kadm.TopicsSet) bool {
	return func(_ string, partitions kadm.TopicsSet) bool { return len(partitions[topic]) > 0 }
}

// In returns a Plan.Aborts for all partitions of some topics.
func In(topics ...string) func(string, int32) bool {
	return func(topic string, _ int32) bool { return slices.Contains(topics, topic) }
}

// Subsets returns all subsets that are not empty.
func Subsets(all ...string) [][]string {
	subsets := [][]string{nil}
	for _, element := range all {
		for _, subset := range subsets {
			subsets = append(subsets, append(slices.Clone(subset), element))
		}
	}

	return subsets[1:]
}

// Injector observes the requests of clients, and tears their transactions. It is safe for concurrent use.
type Injector struct {
	// admin must not send its own requests through the injector.
	admin *kgo.Client

	mu sync.Mutex
	// registered contains the partitions of the latest transaction of each ID.
	registered map[string]kadm.TopicsSet
	queue      []armed
}

type armed struct {
	Plan
	done chan error
}

// New returns an injector that writes markers with a client.
func New(admin *kgo.Client) *Injector {
	return &Injector{admin: admin, registered: map[string]kadm.TopicsSet{}}
}

// Arm applies a plan to one transaction, after all earlier plans. The channel receives the result.
func (i *Injector) Arm(plan Plan) <-chan error {
	i.mu.Lock()
	defer i.mu.Unlock()
	done := make(chan error, 1)
	i.queue = append(i.queue, armed{plan, done})
	return done
}

// Await fails the test unless the result of Arm reports a tear within a minute.
func Await(t testing.TB, done <-chan error) {
	t.Helper()
	select {
	case err := <-done:
		require.NoError(t, err, "tear a transaction")
	case <-time.After(time.Minute):
		t.Fatal("no transaction has matched the plan")
	}
}

// Observe takes a request with its length, before the request is sent. It can change the request.
func (i *Injector) Observe(frame []byte) {
	switch req := parse(frame).(type) {
	case *kmsg.AddPartitionsToTxnRequest:
		i.mu.Lock()
		defer i.mu.Unlock()
		partitions := i.registered[req.TransactionalID] // A transaction can send several such requests.
		for _, topic := range req.Topics {
			partitions.Add(topic.Topic, topic.Partitions...)
		}

		i.registered[req.TransactionalID] = partitions
	case *kmsg.InitProducerIDRequest: // aborts the open transaction
		if req.TransactionalID != nil {
			i.mu.Lock()
			defer i.mu.Unlock()
			delete(i.registered, *req.TransactionalID)
		}
	case *kmsg.ProduceRequest:
		i.registerImplicitly(req)
	case *kmsg.EndTxnRequest:
		if plan, partitions, ok := i.take(req); ok {
			plan.done <- i.apply(plan.Plan, req, partitions)
			body := req.AppendTo(nil)
			copy(frame[len(frame)-len(body):], body)
		}
	}
}

// registerImplicitly records the partition of a transaction that its leader registers.
func (i *Injector) registerImplicitly(req *kmsg.ProduceRequest) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if req.TransactionID == nil || i.registered[*req.TransactionID] != nil || len(i.queue) == 0 {
		return
	}

	topic := req.Topics[0]
	if topic.Topic == "" { // Newer versions of the request have only the ID.
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		lookup := kmsg.NewPtrMetadataRequest()
		lookup.Topics = []kmsg.MetadataRequestTopic{{TopicID: topic.TopicID}}
		resp, err := lookup.RequestWith(ctx, i.admin)
		if err != nil || resp.Topics[0].Topic == nil {
			return // The plan waits for another transaction.
		}

		topic.Topic = *resp.Topics[0].Topic
	}

	var partitions kadm.TopicsSet
	partitions.Add(topic.Topic, topic.Partitions[0].Partition)
	i.registered[*req.TransactionID] = partitions
}

// take removes the next plan if it matches the transaction that a request ends.
func (i *Injector) take(req *kmsg.EndTxnRequest) (plan armed, partitions kadm.TopicsSet, ok bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	partitions = i.registered[req.TransactionalID]
	delete(i.registered, req.TransactionalID)
	if !req.Commit || partitions == nil || len(i.queue) == 0 || !i.queue[0].Matches(req.TransactionalID, partitions) {
		return armed{}, nil, false
	}

	plan = i.queue[0]
	i.queue = i.queue[1:]
	return plan, partitions, true
}

// apply tears a transaction. The coordinator decides the offsets, and the other result is written first wherever it
// applies. If the commit is to succeed without the offsets, apply turns req into an abort.
func (i *Injector) apply(plan Plan, req *kmsg.EndTxnRequest, partitions kadm.TopicsSet) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if plan.Then != nil {
		defer plan.Then()
	}

	abortsOffsets := plan.Aborts(Offsets, 0)
	var opposed kadm.TopicsSet
	partitions.Each(func(topic string, partition int32) {
		if plan.Aborts(topic, partition) != abortsOffsets {
			opposed.Add(topic, partition)
		}
	})
	if err := i.writeMarkers(ctx, req, opposed, abortsOffsets); err != nil {
		return err
	}

	if !plan.CommitFails {
		req.Commit = !abortsOffsets
		return nil
	}

	if !abortsOffsets {
		if _, err := new(*req).RequestWith(ctx, i.admin); err != nil {
			return err
		}
	}

	return i.fence(ctx, req.TransactionalID)
}

// writeMarkers ends the transaction of req in some partitions.
func (i *Injector) writeMarkers(ctx context.Context, req *kmsg.EndTxnRequest, in kadm.TopicsSet, commit bool) error {
	if len(in) == 0 {
		return nil
	}

	admin := kadm.NewClient(i.admin)
	described, err := admin.DescribeProducers(ctx, in)
	if err != nil {
		return err
	}

	markers := kadm.TxnMarkers{ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch, Commit: commit, Topics: in}
	described.EachProducer(func(p kadm.DescribedProducer) {
		if p.ProducerID == req.ProducerID {
			markers.CoordinatorEpoch = max(markers.CoordinatorEpoch, p.CoordinatorEpoch)
		}
	})
	written, err := admin.WriteTxnMarkers(ctx, markers)
	written.EachPartition(func(p kadm.TxnMarkersPartitionResponse) { err = errors.Join(err, p.Err) })
	return err
}

// fence aborts the open transaction of an ID, and makes the coordinator reject its producer. It raises the epoch twice,
// because a request of the last epoch can count as a retry.
func (i *Injector) fence(ctx context.Context, id string) error {
	raise := func() error {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID = &id
		req.TransactionTimeoutMillis = 10_000
		resp, err := req.RequestWith(ctx, i.admin)
		if err != nil {
			return err
		}

		return kerr.ErrorForCode(resp.ErrorCode)
	}
	for range 2 {
		if err := poll.Try(5*time.Second, raise); err != nil {
			return err
		}
	}

	return nil
}
