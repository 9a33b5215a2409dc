package publisher

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// smallTurns and largeTurns limit the new commands that compete with all other goroutines for the CPU. Either
	// group takes a few milliseconds, which is about one time slice of another goroutine.
	smallTurns = 16
	largeTurns = 2
	// smallBody is the size up to which a command's body counts as small, in bytes.
	smallBody = 4 << 10
)

// CheckBacklog returns a [*transport.OverloadError] if so many commands are waiting that the outcome of another one
// would not arrive within the wait. It needs only the command's address, so call it before the command is prepared.
func (p *KafkaTransport) CheckBacklog(cmd *wire.Command, wait time.Duration) error {
	key := p.queueOf(cmd)
	err := p.backlog.check(key, wait)
	if err != nil && p.cfg.OnOverload != nil {
		p.cfg.OnOverload(key.log)
	}

	return err
}

// Admit is like [KafkaTransport.CheckBacklog], but also lets the other work of the process go first. Call it before the
// body of a request is read. Errors wrap [event.ErrUnavailable].
//
// Go's scheduler has no priorities. Without Admit, thousands of new requests would leave no CPU time to the few
// goroutines that finish the earlier commands. No outcomes would arrive, and so no overload could be measured.
func (p *KafkaTransport) Admit(ctx context.Context, cmd *wire.Command, wait time.Duration, bodyBytes int64) error {
	if err := p.CheckBacklog(cmd, wait); err != nil {
		return err
	}

	turns := p.smallTurns
	if bodyBytes > smallBody {
		turns = p.largeTurns
	}

	key := p.queueOf(cmd)
	p.backlog.addUnstored(key, 1)
	defer p.backlog.addUnstored(key, -1)
	select {
	case turns <- struct{}{}:
		runtime.Gosched()
		<-turns
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: the process is overloaded: %w", event.ErrUnavailable, ctx.Err())
	}
}

// queueOf returns the partition of a command. An unknown aggregate type is reported when the command is sent.
func (p *KafkaTransport) queueOf(cmd *wire.Command) queueKey {
	log := cmd.Address().Log()
	return queueKey{log, topology.PartitionOf(cmd.RecordKey(), max(1, p.Partitions(log)))}
}
