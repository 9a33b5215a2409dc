package txn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// outageDetector is a hook for the clients of a session. The consumer always has a request in flight, so it notices at
// once that a broker has gone away, even if the producers are idle. The zero value is ready to use.
type outageDetector struct {
	detected atomic.Bool
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (d *outageDetector) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	d.observe(err)
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (d *outageDetector) OnBrokerE2E(_ kgo.BrokerMetadata, _ int16, request kgo.BrokerE2E) {
	d.observe(request.Err())
}

// observe ignores the errors that a client causes itself, when its partitions change or it is closed.
func (d *outageDetector) observe(err error) {
	if err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, kgo.ErrClientClosed) {
		d.detected.Store(true)
	}
}

// recoverFromOutage makes a session without rights on the cluster repeat its last decisions (see repeat.go), if a
// broker has been away since the last successful call. After an error, no transaction may begin until a later call
// succeeds.
func (s *Session) recoverFromOutage(ctx context.Context) error {
	if !s.restricted || !s.outage.detected.Swap(false) {
		return nil
	}

	for _, p := range s.producers {
		if err := p.restartIfCompleted(ctx); err != nil {
			s.outage.detected.Store(true)
			return fmt.Errorf("%w: check the last transaction of %s: %w", event.ErrUnavailable, p.id, err)
		}
	}

	return nil
}

// restartIfCompleted restarts the producer if it has a decision to repeat, or if an earlier call has left it stopped.
func (p *producer) restartIfCompleted(ctx context.Context) error {
	describeCtx, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
	defer cancel()
	last, err := p.describeLast(describeCtx)
	if err != nil {
		return err
	}
	if !isCompleted(last) && p.client != nil {
		return nil
	}

	// The coordinator is back. The deadline of a poll may be too short for the restart, which has its own timeout.
	if err := p.restart(context.WithoutCancel(ctx)); err != nil {
		p.cfg.Hanging.Log.Warn("cannot restart a producer after a broker was away; retrying", "error", err)
		return err
	}

	return nil
}
