//go:build full

package platforms_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// A Kafka user with only prefixed ACLs cannot write markers. Its session must still end a committed transaction whose
// markers a broker has skipped, whether it survives the broker's outage or is replaced by a new session.
//
// The test gets the same state as after skipped markers by adding a record or an offset to the transaction without
// telling the coordinator. The brokers' verification is switched off for that.
func TestHangingTransactionsWithPrefixedACLs(t *testing.T) {
	unchecked := containers.Env("KAFKA_TRANSACTION_PARTITION_VERIFICATION_ENABLE", "false")
	brokers := containers.Kafka(t, containers.Authorizer(false), unchecked).Brokers
	for protocol, versions := range map[string]*kversion.Versions{"v1": kversion.V3_8_0(), "v2": kversion.Stable()} {
		for _, hanging := range []string{"record", "offset"} {
			for _, session := range []string{"same", "new"} {
				name := fmt.Sprintf("%s.%s-%s-%s", containers.PermittedPrefix, protocol, hanging, session)
				t.Run(name, func(t *testing.T) {
					h := newHangingTest(t, name, brokers, versions)
					running := h.open()
					if hanging == "record" {
						h.must(h.flushWithStrayRecord(running).Commit(t.Context()))
					} else {
						h.commitWithStrayOffset(running)
					}

					if h.checkEnded(hanging) == nil {
						t.Fatal("no transaction hangs")
					}

					if session == "new" {
						h.must(running.Close())
						running = h.open()
					} else {
						h.cutConnections()
					}
					defer running.Close()

					poll.Eventually(t, 20*time.Second, "the transaction is committed", func() error {
						ctx, cancel := context.WithTimeout(t.Context(), time.Second)
						defer cancel()
						running.Poll(ctx, 1)
						return h.checkEnded(hanging)
					})
				})
			}
		}
	}
}

// An aborted transaction that lacks a marker must be aborted there, too. The ID's next commit would otherwise commit
// its records.
func TestHangingTransactionsAreAbortedWithPrefixedACLs(t *testing.T) {
	unchecked := containers.Env("KAFKA_TRANSACTION_PARTITION_VERIFICATION_ENABLE", "false")
	brokers := containers.Kafka(t, containers.Authorizer(false), unchecked).Brokers
	for protocol, versions := range map[string]*kversion.Versions{"v1": kversion.V3_8_0(), "v2": kversion.Stable()} {
		t.Run(protocol, func(t *testing.T) {
			h := newHangingTest(t, containers.PermittedPrefix+".abort-"+protocol, brokers, versions)
			session := h.open()
			defer session.Close()

			h.must(h.flushWithStrayRecord(session).Abort(t.Context()))
			if err := h.checkEnded("record"); !errors.Is(err, errAborted) {
				t.Errorf("got %v, want %v", err, errAborted)
			}
		})
	}
}

// A user who may write a topic but not read it cannot see which partitions lack a marker.
func TestHangingTransactionsInAWriteOnlyTopic(t *testing.T) {
	unchecked := containers.Env("KAFKA_TRANSACTION_PARTITION_VERIFICATION_ENABLE", "false")
	brokers := containers.Kafka(t, containers.Authorizer(true), unchecked).Brokers
	h := newHangingTest(t, containers.PermittedPrefix+".write-only", brokers, kversion.Stable())
	admin := kadm.NewClient(h.client)
	denyRead := kadm.NewACLs().Topics(h.out).ResourcePatternType(kadm.ACLPatternLiteral).
		Deny("User:ANONYMOUS").DenyHosts("*").Operations(kadm.OpRead)
	awaitReadable := func(want bool) {
		poll.Eventually(t, harness.Timeout, "the ACL applies", func() error {
			if _, err := foreigntopic.Describe(t.Context(), h.client, h.out, foreigntopic.Read); (err == nil) != want {
				return fmt.Errorf("not yet: %w", err)
			}

			return nil
		})
	}
	_, err := admin.CreateACLs(t.Context(), denyRead)
	h.must(err)
	awaitReadable(false)

	first := h.open()
	h.must(h.flushWithStrayRecord(first).Commit(t.Context()))
	h.must(first.Close())
	h.must(h.open().Close())

	_, err = admin.DeleteACLs(t.Context(), denyRead)
	h.must(err)
	awaitReadable(true)
	h.must(h.checkEnded("record"))
}

var errAborted = errors.New("the record was aborted")

// hangingTest has a group that consumes the topic "<name>.in" and writes to "<name>.out". Both have two partitions.
type hangingTest struct {
	t       *testing.T
	name    string
	in, out string
	kafka   []kgo.Opt
	// client uses version 1 of the transaction protocol, whose requests do not register partitions.
	client *kgo.Client

	mu          sync.Mutex
	connections []net.Conn
}

func newHangingTest(t *testing.T, name string, brokers []string, versions *kversion.Versions) *hangingTest {
	h := &hangingTest{t: t, name: name, in: name + ".in", out: name + ".out"}
	h.kafka = []kgo.Opt{kgo.SeedBrokers(brokers...), kgo.MaxVersions(versions), kgo.Dialer(h.dial)}
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.MaxVersions(kversion.V3_8_0()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	h.must(err)
	t.Cleanup(client.Close)
	h.client = client
	created, err := kadm.NewClient(client).CreateTopics(t.Context(), 2, 1, nil, h.in, h.out)
	h.must(errors.Join(err, created.Error()))
	h.must(client.ProduceSync(t.Context(), &kgo.Record{Topic: h.in}).FirstErr())
	return h
}

func (h *hangingTest) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *hangingTest) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.connections = append(h.connections, conn)
	return conn, nil
}

// cutConnections closes the connections of all sessions, as a broker does when it stops.
func (h *hangingTest) cutConnections() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, conn := range h.connections {
		_ = conn.Close() // it may be closed already
	}
}

func (h *hangingTest) open() *txn.Session {
	session, err := txn.Open(h.t.Context(), txn.Config{
		Kafka:    h.kafka,
		Consumer: []kgo.Opt{kgo.ConsumeTopics(h.in)},
		Group:    h.name,
		ID:       h.name,
		Timeout:  time.Minute,
		Hanging:  txn.Hanging{Admin: h.client, Prefix: h.name, Log: slog.New(slog.DiscardHandler)},
		Written:  func() kadm.TopicsSet { return kadm.TopicsSet{h.out: {0: {}, 1: {}}} },
		Topics:   []string{h.out},
		Assigned: func(*kgo.Client, map[string][]int32) {},
		Revoked:  func(map[string][]int32) {},
	})
	h.must(err)
	return session
}

// flush begins a transaction with one record in partition 0. It returns the transaction as the coordinator knows it.
func (h *hangingTest) flush(session *txn.Session) (*txn.Transaction, kadm.DescribedTransaction) {
	ctx := h.t.Context()
	h.must(session.Poll(ctx, 1).Err())
	tx, err := session.Begin(ctx)
	h.must(err)
	tx.Produce(txn.Input{}, &kgo.Record{Topic: h.out})
	h.must(tx.Flush(ctx))
	return tx, h.describe()
}

// describe returns the state of the session's first transactional ID.
func (h *hangingTest) describe() kadm.DescribedTransaction {
	described, err := kadm.NewClient(h.client).DescribeTransactions(h.t.Context(), h.name+".0")
	h.must(errors.Join(err, described[h.name+".0"].Err))
	return described[h.name+".0"]
}

// flushWithStrayRecord begins a transaction that will get no marker in partition 1.
func (h *hangingTest) flushWithStrayRecord(session *txn.Session) *txn.Transaction {
	tx, running := h.flush(session)
	h.must(faults.ProduceUnregistered(h.t.Context(), h.client, faults.UnregisteredRecord{
		TransactionalID: running.TxnID,
		ProducerID:      running.ProducerID,
		Epoch:           running.ProducerEpoch,
		Topic:           h.out,
		Partition:       1,
	}))
	return tx
}

// commitWithStrayOffset commits a transaction, and leaves an offset of partition 1 pending.
func (h *hangingTest) commitWithStrayOffset(session *txn.Session) {
	tx, _ := h.flush(session)
	h.must(tx.Commit(h.t.Context()))
	poll.Eventually(h.t, harness.Timeout, "the markers are written", func() error {
		if state := h.describe().State; state != "CompleteCommit" {
			return errors.New(state)
		}

		return nil
	})

	completed := h.describe()
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID = completed.TxnID
	req.ProducerID = completed.ProducerID
	req.ProducerEpoch = completed.ProducerEpoch
	req.Group = h.name
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: h.in, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: 1, LeaderEpoch: -1}}},
	}
	resp, err := req.RequestWith(h.t.Context(), h.client)
	h.must(err)
	h.must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// checkEnded returns nil if the stray record or offset has been committed.
func (h *hangingTest) checkEnded(hanging string) error {
	ctx := h.t.Context()
	admin := kadm.NewClient(h.client)
	if hanging == "offset" {
		offsets, err := admin.FetchOffsets(kadm.RequireStable(ctx), h.name)
		if _, committed := offsets.Lookup(h.in, 1); err == nil && !committed {
			return errors.New("the offset is not committed")
		}

		return errors.Join(err, offsets.Error())
	}

	span := partitionlog.Span{Topic: h.out, Partition: 1, To: 1}
	if settled, err := partitionlog.Settled(ctx, admin, span); !settled {
		return errors.Join(errors.New("the transaction is open"), err)
	}

	span.To++ // the marker
	result := errAborted
	h.must(partitionlog.Read(ctx, h.client, span, nil, func(*kgo.Record) error {
		result = nil
		return nil
	}))
	return result
}
