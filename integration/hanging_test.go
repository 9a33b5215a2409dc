//go:build integration || full

package integration_test

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// A hanging transaction (KIP-664) is open in a partition, but its coordinator has already decided it or has no record
// of it, so it never times out. A broker that stops in the middle of a commit can cause this. The test creates hanging
// transactions with the brokers' verification switched off. Each must end as the coordinator decided, or be aborted if
// there was no decision. Transactions with another prefix must stay untouched.
func TestHangingTransactions(t *testing.T) {
	testmode.RequireFull(t)
	unchecked := containers.Env("KAFKA_TRANSACTION_PARTITION_VERIFICATION_ENABLE", "false")
	// before KIP-890, so the epoch stays the same
	opts := []kgo.Opt{kgo.SeedBrokers(containers.Kafka(t, unchecked).Brokers...), kgo.MaxVersions(kversion.V3_8_0())}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	stable := func(topic string) int64 {
		r, err := adm.ListCommittedOffsets(t.Context(), topic)
		if err != nil {
			t.Fatal(err)
		}

		o, _ := r.Lookup(topic, 0)
		return o.Offset
	}
	for _, c := range []struct {
		topic, id string
		before    bool // whether an earlier transaction was committed, so the coordinator's log has a decision
		want      int  // number of records that can be read afterwards
		ended     bool
		goesOn    bool // whether the producer keeps its epoch, as with transactions of version 1
	}{
		{"unknown", "mine-1", false, 0, true, false},
		{"committed", "mine-2", true, 2, true, false},
		{"same-epoch", "mine-3", true, 2, true, true},
		{"foreign", "yours-1", false, 0, false, false},
	} {
		t.Run(c.topic, func(t *testing.T) {
			if r, err := adm.CreateTopic(t.Context(), 1, 1, nil, c.topic); err != nil || r.Err != nil {
				t.Fatal(err, r.Err)
			}

			var id int64
			var epoch int16
			if c.before {
				id, epoch = commit(t, opts, c.id, c.topic)
				poll.Eventually(t, harness.Timeout, "its marker is there", func() error {
					if at := stable(c.topic); at != 2 {
						return fmt.Errorf("stable up to %d", at)
					}

					return nil
				})
			} else {
				id, epoch = initialise(t, cl, c.id)
			}

			sequence := int32(0)
			if c.before {
				sequence = 1
			}

			poll.Eventually(t, harness.Timeout, "the broker takes a record", func() error {
				return faults.ProduceUnregistered(t.Context(), cl, faults.UnregisteredRecord{
					TransactionalID: c.id,
					ProducerID:      id,
					Epoch:           epoch,
					Sequence:        sequence,
					Topic:           c.topic,
				})
			})
			at := stable(c.topic)
			if !c.goesOn {
				if _, next := initialise(t, cl, c.id); next <= epoch {
					t.Fatalf("the coordinator went from epoch %d to %d", epoch, next)
				}
			}

			if stable(c.topic) != at {
				t.Fatal("no transaction hangs")
			}

			h := txn.Hanging{Admin: cl, Prefix: "mine-", Log: slog.New(slog.DiscardHandler)}
			if err := h.Unblock(t.Context(), c.topic, 0); err != nil {
				t.Fatal(err)
			}

			if now := stable(c.topic); now > at != c.ended {
				t.Errorf("before, the log was stable up to %d; afterwards up to %d", at, now)
			}

			read := 0
			span := partitionlog.Span{Topic: c.topic, To: stable(c.topic)}
			if err := partitionlog.Read(t.Context(), cl, span, nil, func(*kgo.Record) error {
				read++
				return nil
			}); err != nil || read != c.want {
				t.Errorf("%d records are read, want %d (%v)", read, c.want, err)
			}
		})
	}
}

// initialise takes over a transactional ID, which moves it to the next epoch.
func initialise(t *testing.T, cl *kgo.Client, id string) (producer int64, epoch int16) {
	t.Helper()
	poll.Eventually(t, harness.Timeout, "the coordinator initialises "+id, func() error {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID = new(id)
		req.TransactionTimeoutMillis = 60_000
		resp, err := req.RequestWith(t.Context(), cl)
		if err != nil {
			return err
		}

		producer = resp.ProducerID
		epoch = resp.ProducerEpoch
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	return producer, epoch
}

// commit commits a transaction with one record, like any client.
func commit(t *testing.T, opts []kgo.Opt, id, topic string) (producer int64, epoch int16) {
	t.Helper()
	cl, err := kgo.NewClient(
		append(opts[:len(opts):len(opts)], kgo.TransactionalID(id), kgo.DefaultProduceTopic(topic))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}

	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("{}")).FirstErr(); err != nil {
		t.Fatal(err)
	}

	if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}

	producer, epoch, err = cl.ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	return producer, epoch
}
