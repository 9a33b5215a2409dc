package reactors_test

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/ciphertest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// A reactor that has recovered is ready, even if no event has come since.
func TestReadyAfterARecovery(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	fault := log.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.InvalidRequest, Count: 1})
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	cfg.UnreadyAfter = 300 * time.Millisecond
	r, _ := start(t, cfg)
	poll.Until(t, "the group is joined", func() bool { return r.Status().Joined })
	deadline := time.After(5 * time.Second)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			if s := r.Status(); s.Reason == "" && s.Failing.IsZero() {
				if fault.Hits() == 0 {
					t.Error("the fault did not happen")
				}

				return
			}
		case <-deadline:
			ok, why := r.Ready()
			t.Fatalf("five seconds after it has recovered: ready %v, %q", ok, why)
		}
	}
}

func TestDegradedByAnEventOfAnUnknownType(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	r, _ := start(t, cfg)
	poll.Until(t, "the group is joined", func() bool { return r.Status().Joined })
	if r.Degraded() {
		t.Errorf("a working reactor is degraded: %s", r.Status().Reason)
	}

	log.Append(t, "order", logtest.Raw("o-1", "order.v9.Unheard", nil))
	poll.Until(t, "the reactor is degraded", r.Degraded)
}

// Progress in one partition must not clear the failure of another, whose broker answers later.
func TestFailureOutlastsProgressInOtherPartitions(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", logtest.Raw("o-1", "order.v9.Unheard", nil))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	cfg.Aggregates = logtest.Types(t, "order", "customer")
	cfg.Wants["customer"] = []string{"customer.v1.PurchaseRecorded"}
	cfg.React = func(*event.Recorded) ([]reactors.Command, error) { return nil, nil }
	r, _ := start(t, cfg)
	awaitReason(t, r, "order.v9.Unheard")
	failingSince := r.Status().Failing

	log.Cluster.Fault(kfake.Fault{
		Keys:  []kmsg.Key{kmsg.Fetch},
		Topic: orderEvents,
		Err:   kerr.NotLeaderForPartition,
		Count: -1,
	})
	// The second transaction shows that the reactor has finished the poll of the first.
	for transactions := range int64(2) {
		log.Append(t, "customer", logtest.One("c-1", &customerv1.PurchaseRecorded{Order: "o-2"}))
		poll.Until(t, "a transaction is committed", func() bool { return r.Status().Transactions > transactions })
	}

	require.Contains(t, r.Status().Reason, "order.v9.Unheard")
	require.Equal(t, failingSince, r.Status().Failing)
}

// A member that has failed at an event recovers when it gets the partition back after another member has processed the
// event, although no further event arrives.
func TestFailureEndsWhenAnotherMemberHasPassedTheEvent(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paidEncrypted(t, "o-1", "ada"))
	next := config(t, log)
	next.BeginAt = consumers.Start
	next.Cipher = &ciphertest.Cipher{}

	// The old release has no cipher. It is suspended in the log call between its failure and its next session.
	resume := make(chan struct{})
	old := next
	old.Instance = "old"
	old.Cipher = nil
	old.Logger = slog.New(slog.NewTextHandler(suspendingWriter{"restarting", resume}, nil))
	r, _ := start(t, old)
	resumeOnce := sync.OnceFunc(func() { close(resume) })
	defer resumeOnce()
	awaitReason(t, r, "personaldata.Part()")

	_, stop := start(t, next)
	awaitCommand(t, log)
	stop()

	resumeOnce()
	poll.Until(t, "the failure has ended", func() bool { return r.Status().Failing.IsZero() })
}

// suspendingWriter discards log lines. For a line that contains text, it first waits until resume is closed.
type suspendingWriter struct {
	text   string
	resume <-chan struct{}
}

func (w suspendingWriter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), w.text) {
		<-w.resume
	}

	return len(line), nil
}

func TestLag(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paid("o-1", "c-1"))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	cfg.LagInterval = 20 * time.Millisecond
	r, _ := start(t, cfg)
	poll.Until(t, "the reactor has no lag", func() bool {
		partitions := r.Status().Partitions
		return len(partitions) == 1 && partitions[0].Next > 0 && partitions[0].Lag == 0
	})

	log.Append(t, "order", logtest.Raw("o-2", "order.v9.Unheard", nil))
	poll.Until(t, "the reactor is degraded", r.Degraded)
	poll.Until(t, "the failing reactor has a lag", func() bool {
		partitions := r.Status().Partitions
		return len(partitions) == 1 && partitions[0].Aggregate == "order" && partitions[0].Lag > 0
	})
}
