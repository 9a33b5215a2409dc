package txn

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

const (
	// minBusyPause and maxBusyPause limit the pause before a request is repeated because the coordinator was still
	// writing the markers of the ID's previous transaction.
	minBusyPause = time.Millisecond
	maxBusyPause = 100 * time.Millisecond
)

// producer sends the requests of one transactional ID.
type producer struct {
	cfg *Config
	id  string // the transactional ID
	// restricted is a copy of Session.restricted.
	restricted bool
	outage     *outageDetector

	// connect sets the following fields. client is nil while the producer is stopped.
	client *kgo.Client
	kill   context.CancelFunc
	// requests and gate are hooks of the client.
	requests *requestCounter
	gate     *gate

	// producerID and epoch identify the current transaction.
	producerID int64
	epoch      int16
}

// start starts a stopped producer. If the ID's last transaction hangs, it is ended first: by the gate of the new
// client, or by repeating its decision if the gate lacks the rights.
func (p *producer) start(ctx context.Context) error {
	if p.restricted {
		if err := p.finishLast(ctx); err != nil {
			return fmt.Errorf("%w: finish the last transaction of %s: %w", event.ErrUnavailable, p.id, err)
		}
	}

	return p.connect(ctx)
}

// connect creates a Kafka client and initializes the transactional ID. The coordinator then ends the ID's open
// transaction and raises its epoch, so that the brokers reject all requests of earlier clients.
func (p *producer) connect(ctx context.Context) error {
	p.requests = &requestCounter{}
	p.gate = &gate{cfg: p.cfg, off: p.restricted}
	clientCtx, kill := context.WithCancel(context.WithoutCancel(ctx))
	client, err := kafkaclient.New(slices.Concat(p.cfg.Kafka, p.cfg.Producer, []kgo.Opt{
		kgo.WithContext(clientCtx),
		kgo.TransactionalID(p.id),
		kgo.TransactionTimeout(p.cfg.Timeout),
		kgo.ConcurrentTransactionsBackoff(2 * minBusyPause),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		// The records of a transaction are already in memory, and are all sent together.
		kgo.ManualFlushing(),
		kgo.MaxBufferedRecords(math.MaxInt32),
		kgo.WithHooks(p.requests, p.gate, p.outage),
	})...)
	if err != nil {
		kill()
		return fmt.Errorf("%w: create the producer %s: %w", event.ErrConfig, p.id, err)
	}

	p.client = client
	p.kill = kill
	if _, _, err := client.ProducerID(ctx); err != nil {
		p.stop()
		if errors.Is(err, kerr.ConcurrentTransactions) || errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("%w; if the brokers cannot finish its last transaction, %s", err, brokerHint)
		}

		return fmt.Errorf("%w: initialize the transactional ID %s: %w", event.ErrUnavailable, p.id, err)
	}

	return nil
}

// stop closes the client without waiting for the brokers, and fails its unwritten records.
func (p *producer) stop() {
	if p.client == nil {
		return
	}

	p.kill()
	p.client.Close()
	p.client = nil
}

// restart replaces the client, which raises the epoch. The Kafka client has no other way to do that.
func (p *producer) restart(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
	defer cancel()
	p.stop()
	return p.start(ctx)
}

// begin begins a transaction, and registers the partitions of the records with the coordinator. With version 2 of the
// protocol, it leaves a single partition to its leader, which saves a request.
func (p *producer) begin(ctx context.Context, records []*kgo.Record, isVersion2 bool) (err error) {
	if err := p.client.BeginTransaction(); err != nil {
		return err
	}

	p.producerID, p.epoch, err = p.client.ProducerID(ctx)
	if err != nil {
		return err
	}

	topics := partitionsOf(records)
	if isVersion2 && len(topics) == 1 && len(topics[0].Partitions) == 1 {
		return nil
	}

	return retryWhileBusy(ctx, func() error { return p.registerPartitions(ctx, topics) })
}

// partitionsOf returns the partitions of the records, without duplicates.
func partitionsOf(records []*kgo.Record) []kmsg.AddPartitionsToTxnRequestTopic {
	var topics []kmsg.AddPartitionsToTxnRequestTopic
	for _, record := range records {
		i := slices.IndexFunc(topics, func(t kmsg.AddPartitionsToTxnRequestTopic) bool {
			return t.Topic == record.Topic
		})
		if i < 0 {
			i = len(topics)
			topics = append(topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: record.Topic})
		}

		if !slices.Contains(topics[i].Partitions, record.Partition) {
			topics[i].Partitions = append(topics[i].Partitions, record.Partition)
		}
	}

	return topics
}

// registerPartitions sends one AddPartitionsToTxn request.
func (p *producer) registerPartitions(ctx context.Context, topics []kmsg.AddPartitionsToTxnRequestTopic) error {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID = p.id
	req.ProducerID = p.producerID
	req.ProducerEpoch = p.epoch
	req.Topics = topics
	resp, err := req.RequestWith(ctx, p.client)
	if err != nil {
		return err
	}

	// If one partition fails, all others report that they were not attempted. Return the cause.
	for _, topic := range resp.Topics {
		for _, partition := range topic.Partitions {
			switch partitionErr := kerr.ErrorForCode(partition.ErrorCode); {
			case errors.Is(partitionErr, kerr.OperationNotAttempted):
				err = partitionErr
			case partitionErr != nil:
				return fmt.Errorf("%s/%d: %w", topic.Topic, partition.Partition, partitionErr)
			}
		}
	}

	return err
}

// write writes the records, and returns the first error. If ctx ends first, it stops the producer.
func (p *producer) write(ctx context.Context, records []*kgo.Record) error {
	var pending sync.WaitGroup
	var firstFailure sync.Once
	var recordErr error
	onResult := func(record *kgo.Record, err error) {
		defer pending.Done()
		if err == nil {
			return
		}

		record.Offset = Unwritten
		firstFailure.Do(func() { recordErr = &RecordError{Topic: record.Topic, Partition: record.Partition, Err: err} })
	}
	pending.Add(len(records))
	for _, record := range records {
		p.client.Produce(ctx, record, onResult)
	}

	flushErr := p.client.Flush(ctx)
	if flushErr != nil {
		p.stop() // otherwise the client would wait for the responses to its requests
	}

	pending.Wait()
	if flushErr != nil {
		return fmt.Errorf("the brokers did not acknowledge all of them in time: %w; if no transaction succeeds, %s",
			flushErr, brokerHint)
	}

	return recordErr
}

// registerOffsets registers the group's partition of the offsets topic with the coordinator.
func (p *producer) registerOffsets(ctx context.Context) error {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID = p.id
	req.ProducerID = p.producerID
	req.ProducerEpoch = p.epoch
	req.Group = p.cfg.Group
	return retryWhileBusy(ctx, func() error {
		resp, err := req.RequestWith(ctx, p.client)
		if err != nil {
			return err
		}

		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// writeOffsets sends a request that adds offsets to the transaction.
func (p *producer) writeOffsets(ctx context.Context, req *kmsg.TxnOffsetCommitRequest) error {
	req.TransactionalID = p.id
	req.ProducerID = p.producerID
	req.ProducerEpoch = p.epoch
	resp, err := req.RequestWith(ctx, p.client)
	if err != nil {
		return err
	}

	for _, topic := range resp.Topics {
		for _, partition := range topic.Partitions {
			if err := kerr.ErrorForCode(partition.ErrorCode); err != nil {
				return err
			}
		}
	}

	return nil
}

// commit commits the transaction. It reports whether the coordinator has given the producer a new epoch, or a new
// producer ID because the epochs were used up.
func (p *producer) commit(ctx context.Context) (epochRaised bool, err error) {
	if err := p.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return false, err
	}

	// If this fails, the next transaction fails as well. This transaction is committed in any case.
	producerID, epoch, err := p.client.ProducerID(ctx)
	return err == nil && (producerID != p.producerID || epoch != p.epoch), nil
}

// retryWhileBusy repeats a request while the coordinator responds with CONCURRENT_TRANSACTIONS, until ctx ends. The
// Kafka client does that only for the requests that it creates itself.
func retryWhileBusy(ctx context.Context, send func() error) error {
	for pause := minBusyPause; ; pause = min(pause+pause/2, maxBusyPause) {
		err := send()
		if !errors.Is(err, kerr.ConcurrentTransactions) {
			return err
		}

		if backoff.Sleep(ctx, pause) != nil {
			return err
		}
	}
}
