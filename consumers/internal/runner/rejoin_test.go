package runner_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// A runner that was removed from its group because it did not respond joins again and continues, without a warning in
// the log.
func TestRemovedMemberRejoins(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	sink := newMemorySink()
	logged := &logtest.Lines{}
	cfg := config(t, log, sink)
	cfg.SessionTimeout = 300 * time.Millisecond
	cfg.Logger = slog.New(slog.NewTextHandler(logged, nil))
	log.Append(t, "order", orders(0, 1)...)
	r, _ := start(t, cfg)
	awaitReady(t, r)
	log.Cluster.ControlKey(int16(kmsg.Heartbeat), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
		resp.ErrorCode = kerr.UnknownMemberID.Code
		return resp, nil, true
	})
	poll.Until(t, "the runner is removed from the group", func() bool {
		return strings.Contains(logged.String(), "reading failed")
	})
	log.Append(t, "order", orders(1, 2)...)
	poll.Until(t, "it continues", func() bool { return sink.count() == 4 })
	if text := logged.String(); strings.Contains(text, "level=WARN") {
		t.Error(text)
	}
}
