//go:build full

package platforms_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/traffic"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/dockerserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// With transactions of version 1, a request of a processor or a reactor gets no response and reaches the broker late,
// during the same transaction, between two transactions, or during a later one (KAFKA-17754). That happens for each of
// the session's transactional IDs. No command is lost or duplicated.
func TestLateRequests(t *testing.T) {
	t.Run("3.9", func(t *testing.T) { lateRequests(t, containers.Kafka3()) })
	t.Run("4 after an upgrade", func(t *testing.T) {
		lateRequests(t, containers.Upgraded())
	})
}

func lateRequests(t *testing.T, version containers.Option) {
	proxy := faults.NewProxy(t)
	kafka := containers.Kafka(t, version, containers.Advertise(proxy.Addr()),
		containers.Ready(func(ctx context.Context, hostPort string) error {
			proxy.Forward(hostPort)
			return dockerserver.KafkaReady(ctx, hostPort)
		}))
	s := harness.NewSystem(t, harness.Servers{Brokers: kafka.Brokers[0], Postgres: containers.Postgres(t).URL})
	all := s.Serve(t, strings.Join(harness.AllRoles, ","))
	all.AwaitReady(t)

	var late []faults.LateRequest
	for _, l := range []faults.LateRequest{
		{Key: kmsg.AddPartitionsToTxn},
		{Key: kmsg.Produce},
		{Key: kmsg.AddOffsetsToTxn},
		{Key: kmsg.TxnOffsetCommit},
		{Key: kmsg.EndTxn},
		{Key: kmsg.InitProducerID, Aborts: true},
	} {
		for _, l.Doubled = range []bool{false, true} {
			for l.At = range faults.NextEnd + 1 {
				for _, l.IDSuffix = range []string{".0", ".1"} {
					late = append(late, l)
				}
			}
		}
	}

	stop := make(chan struct{})
	go func() {
		defer close(stop)
		for _, l := range late {
			for _, l.IDContains = range []string{".processor-", ".purchases."} {
				select {
				case <-proxy.Inject(l):
				case <-time.After(harness.Timeout):
					t.Errorf("%+v was not injected", l)
					return
				case <-t.Context().Done():
					return
				}
			}
		}
	}()
	want, err := (&traffic.HTTP{
		API:          s.API,
		Orders:       100_000,
		Stop:         stop,
		Clients:      2,
		Name:         "web",
		RetryTimeout: harness.Timeout,
	}).Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	poll.Eventually(t, harness.Timeout, "everything is as ordered", func() error {
		return validate.Everything(t.Context(), s.Target, want)
	})
	// Snapshots that are written without commands need a transaction that has polled nothing.
	all.Stop(t)
	log := all.Stderr.String()
	idle := harness.NewSystem(t, harness.Servers{Brokers: kafka.Brokers[0]}, "CQRSFLOW_PROCESSOR_SNAPSHOT_EVENTS=20")
	idle.Fill(t, harness.Partitions, 400)
	idle.Serve(t, "command")
	snapshots, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	if err := idle.AwaitSnapshots(snapshots, t, harness.Partitions, context.Cause); err != nil {
		t.Error(err)
	}

	t.Logf("%d orders, %d late requests, %d new epochs", len(want), 2*len(late), strings.Count(log, "got no response"))
}
