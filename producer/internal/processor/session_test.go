package processor

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Heartbeats must be more frequent than the session timeout, however short it is. The Kafka client rejects any other
// configuration.
func TestShortestSession(t *testing.T) {
	l := newTestEnv(t, 1, kfake.BrokerConfigs(map[string]string{
		"group.initial.rebalance.delay.ms": "0",
		"group.min.session.timeout.ms":     "1000",
	}))
	l.startProcessor(func(c *Config) { c.SessionTimeout = time.Second })
	if o := l.do(l.publisher(), command("alice", "deposit"), amount(5)); o.Kind != event.Accepted {
		t.Errorf("got %+v, want Accepted", o)
	}
}

// The status reports a group's error until the worker has joined. The client also queues that error for the next poll,
// which a long transaction can delay until the worker is a member again.
func TestStatusFollowsTheMembership(t *testing.T) {
	l := newTestEnv(t, 1)
	var denied atomic.Bool
	denied.Store(true)
	l.cluster.ControlKey(int16(kmsg.JoinGroup), func(req kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.JoinGroupResponse)
		resp.ErrorCode = kerr.GroupAuthorizationFailed.Code
		return resp, nil, denied.Load()
	})
	proc, _ := l.startProcessor(func(c *Config) { c.Workers, c.Logger = 1, quiet })
	poll.Until(t, "the status reports why the worker cannot join", func() bool {
		_, joined, why := proc.Status()
		return !joined && errors.Is(why, kerr.GroupAuthorizationFailed)
	})

	denied.Store(false)
	poll.Until(t, "the worker joins", func() bool {
		_, joined, _ := proc.Status()
		return joined
	})

	queued := kgo.NewErrFetch(&kgo.ErrGroupSession{Err: kerr.CoordinatorNotAvailable})
	proc.workers[0].handleFetchErrors(t.Context(), nil, queued)
	if _, joined, why := proc.Status(); !joined || why != nil {
		t.Errorf("after a poll with an earlier error: got joined %v and the error %v, want a member", joined, why)
	}
}
