package reactors_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
)

// A reactor that has recovered is ready, even if no event has come since.
func TestReadyAfterARecovery(t *testing.T) {
	log := logtest.New(t, 1, "order", "customer")
	fault := log.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.InvalidRequest, Count: 1})
	cfg := config(t, log)
	cfg.From = reactor.Start
	cfg.UnreadyAfter = 300 * time.Millisecond
	r, _ := start(t, cfg)
	logtest.Until(t, "the group is joined", func() bool { return r.Status().Joined })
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
	log := logtest.New(t, 1, "order", "customer")
	cfg := config(t, log)
	cfg.From = reactor.Start
	r, _ := start(t, cfg)
	logtest.Until(t, "the group is joined", func() bool { return r.Status().Joined })
	if r.Degraded() {
		t.Errorf("a working reactor is degraded: %s", r.Status().Reason)
	}

	log.Append(t, "order", logtest.Raw("o-1", "order.v9.Unheard", nil))
	logtest.Until(t, "the reactor is degraded", r.Degraded)
}

func TestLag(t *testing.T) {
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paid("o-1", "c-1"))
	cfg := config(t, log)
	cfg.From = reactor.Start
	cfg.LagInterval = 20 * time.Millisecond
	r, _ := start(t, cfg)
	logtest.Until(t, "the reactor has no lag", func() bool {
		partitions := r.Status().Partitions
		return len(partitions) == 1 && partitions[0].Next > 0 && partitions[0].Lag == 0
	})

	log.Append(t, "order", logtest.Raw("o-2", "order.v9.Unheard", nil))
	logtest.Until(t, "the reactor is degraded", r.Degraded)
	logtest.Until(t, "the failing reactor has a lag", func() bool {
		partitions := r.Status().Partitions
		return len(partitions) == 1 && partitions[0].Aggregate == "order" && partitions[0].Lag > 0
	})
}
