package reactors_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

const orderEvents = "cqrsflow.order.events"

// recoverLog recovers the log while no reactor runs.
func recoverLog(t *testing.T, log *logtest.Log, named ...string) []topology.Loss {
	t.Helper()
	top := topology.New(newClient(t, log), topology.Config{
		Partitions:  log.Partitions,
		Replication: 1,
	}, []string{"order"})
	lost, err := top.Recover(t.Context(), named...)
	if err != nil {
		t.Fatal(err)
	}

	return lost
}

func newClient(t *testing.T, log *logtest.Log) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(log.Client()...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// awaitReason waits until the reason in the reactor's status contains want.
func awaitReason(t *testing.T, r *reactors.Reactor, want string) {
	t.Helper()
	poll.Until(t, "the reason contains "+want, func() bool { return strings.Contains(r.Status().Reason, want) })
}

// If the events topic is deleted and recreated while a reactor runs, the reactor stops. After a recovery, it needs
// a seek, and continues there.
func TestRecreatedTopicStopsTheReactor(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	log.Append(t, "order", paidOrders(0, 10)...)
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	_, stop := start(t, cfg)
	poll.Until(t, "all is sent", func() bool { return len(commands(t, log)) == 10 })
	stop()
	cfg.BeginAt = ""
	r, stop := start(t, cfg)
	poll.Until(t, "the reactor is ready", func() bool { ok, _ := r.Ready(); return ok })
	adm := kadm.NewClient(newClient(t, log))
	if _, err := adm.DeleteTopics(t.Context(), orderEvents); err != nil {
		t.Fatal(err)
	}

	if _, err := adm.CreateTopics(t.Context(), 2, 1, nil, orderEvents); err != nil {
		t.Fatal(err)
	}

	awaitReason(t, r, "cqrsflow recover --lost "+orderEvents)
	stop()
	recoverLog(t, log, orderEvents)
	requireWaitsForASeek(t, cfg)

	seekTo(t, cfg, seek.Target{Name: seek.End})
	r, _ = start(t, cfg)
	poll.Until(t, "the reactor is ready", func() bool { ok, _ := r.Ready(); return ok })
	if n := len(commands(t, log)); n != 10 {
		t.Errorf("got %d commands, want 10", n)
	}
}

// An offset beyond the log's end means that the log was truncated. A recovery removes it, however far the log grows
// afterwards.
func TestOffsetBeyondTheEnd(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paidOrders(0, 10)...)
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	_, stop := start(t, cfg)
	poll.Until(t, "all is sent", func() bool { return len(commands(t, log)) == 10 })
	stop()
	adm := kadm.NewClient(newClient(t, log))
	var beyond kadm.Offsets
	beyond.AddOffset(orderEvents, 0, 30, -1)
	if err := adm.CommitAllOffsets(t.Context(), "cqrsflow.purchases.v1", beyond); err != nil {
		t.Fatal(err)
	}

	r, stop := start(t, cfg)
	awaitReason(t, r, "but events up to 30 were reacted to")
	stop()
	lost := recoverLog(t, log)
	require.Len(t, lost, 1)
	assert.EqualValues(t, "cqrsflow.purchases.v1", lost[0].Group)
	assert.EqualValues(t, 30, lost[0].Committed)

	log.Append(t, "order", paidOrders(10, 20)...) // beyond 30
	seekTo(t, cfg, seek.Target{Name: seek.Start})
	_, stop = start(t, cfg)
	poll.Until(t, "all is sent", func() bool { return len(countByID(commands(t, log))) == 20 })
	stop()
	if lost := recoverLog(t, log); len(lost) > 0 {
		t.Errorf("recovered again: %+v, want no loss", lost)
	}

	// Offsets committed since then are valid, so nothing is sent again.
	n := len(commands(t, log))
	cfg.BeginAt = ""
	r, _ = start(t, cfg)
	log.Append(t, "order", paid("o-new", "c-1"))
	poll.Until(t, "the next command is sent", func() bool { return r.Status().Commands == 1 })
	if got := len(commands(t, log)); got != n+1 {
		t.Errorf("%d commands, want %d", got, n+1)
	}
}
