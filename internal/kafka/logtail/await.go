package logtail

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// repairTimeout is how long AwaitRepair waits. It covers the replacement of a dead owner.
const repairTimeout = time.Minute

// ReadCurrent is like Read, but first sets Start and End to the current offsets.
func (p *Partition) ReadCurrent(ctx context.Context, further ...Witness) (_ *Tail, err error) {
	admin := kadm.NewClient(p.Client)
	topics := []string{p.Topics.Events, p.Topics.Outcomes, p.Topics.DeadLetters}
	if p.Start, err = partitionlog.Starts(ctx, admin, p.Number, topics...); err != nil {
		return nil, err
	}
	if p.End, err = partitionlog.Ends(ctx, admin, p.Number, topics...); err != nil {
		return nil, err
	}

	return p.Read(ctx, further...)
}

// AwaitRepair repeats ReadCurrent until the partition's last transaction is not torn. It is for readers other than the
// owner. Errors wrap event.ErrUnavailable, or come from ctx.
func (p *Partition) AwaitRepair(ctx context.Context, further ...Witness) error {
	const pause = 200 * time.Millisecond
	for deadline := time.Now().Add(repairTimeout); ; {
		tail, err := p.ReadCurrent(ctx, further...)
		if err != nil || len(tail.Missing()) == 0 {
			return err
		}

		if time.Now().After(deadline) || backoff.Sleep(ctx, pause) != nil {
			return fmt.Errorf("%w: %s/%d ends with a torn transaction with the commands %s; let a process with the "+
				"role command repair it, and repeat the command",
				event.ErrUnavailable, p.Log, p.Number, record.DescribeCommands(tail.Missing()))
		}
	}
}
