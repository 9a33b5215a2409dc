package publisher

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// smallTurns and largeTurns limit the new commands that compete with all other goroutines for the CPU. Either
	// group takes a few milliseconds, which is about one time slice of another goroutine.
	smallTurns = 16
	largeTurns = 2
	// smallBody is the size up to which a command's body counts as small, in bytes.
	smallBody = 4 << 10
	// maxCallers limits the callers who wait in Admit or in Do. Each has a connection, which takes about 50 KB.
	maxCallers = 5_000
)

// CheckBacklog returns a [*transport.OverloadError] if so many commands are waiting that the outcome of another one
// would not arrive within the wait. It needs only the command's address, so call it before the command is prepared.
func (p *KafkaTransport) CheckBacklog(cmd *wire.Command, wait time.Duration) error {
	key := p.queueOf(cmd)
	return p.countRefusal(key, p.backlog.check(key, wait))
}

// countRefusal reports err to Config.OnOverload unless it is nil, and returns it.
func (p *KafkaTransport) countRefusal(key queueKey, err error) error {
	if err != nil && p.cfg.OnOverload != nil {
		p.cfg.OnOverload(key.log)
	}

	return err
}

var errTooManyCallers = &transport.OverloadError{Reason: "too many callers are waiting for their outcomes"}

// Admit is like [KafkaTransport.CheckBacklog], but also limits the number of waiting callers, and lets the other work
// of the process go first. Call it before the body of a request is read. Errors wrap [event.ErrUnavailable].
func (p *KafkaTransport) Admit(ctx context.Context, cmd *wire.Command, wait time.Duration, bodyBytes int64) error {
	key := p.queueOf(cmd)
	refusal := p.backlog.check(key, wait)
	if refusal == nil && p.callers.Load() >= maxCallers {
		refusal = errTooManyCallers
	}
	if refusal != nil { // Thousands of refusals take CPU time, too.
		_ = takeTurn(ctx, p.smallTurns) // The refusal is the better error.
		return p.countRefusal(key, refusal)
	}

	p.callers.Add(1)
	defer p.callers.Add(-1)
	p.backlog.addUnstored(key, 1)
	defer p.backlog.addUnstored(key, -1)
	if bodyBytes > smallBody {
		return takeTurn(ctx, p.largeTurns)
	}

	return takeTurn(ctx, p.smallTurns)
}

// takeTurn returns when the goroutines that are ready to run have had their turn. Only as many callers as the semaphore
// allows are among them.
//
// Go's scheduler has no priorities. So thousands of new requests would otherwise leave no CPU time to the few
// goroutines that finish the earlier commands. No outcomes would arrive, and no overload could be measured.
func takeTurn(ctx context.Context, semaphore chan struct{}) error {
	select {
	case semaphore <- struct{}{}:
		runtime.Gosched()
		<-semaphore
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
