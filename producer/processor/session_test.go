package processor

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/cqrsflow/cqrsflow/event"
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
