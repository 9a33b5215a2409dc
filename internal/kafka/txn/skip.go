package txn

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Gap is a range of an input partition that has only markers, and aborted or deleted records, so that
// no poll returns any of it.
type Gap struct {
	Input   Input
	TopicID [16]byte
	From    int64
	To      kgo.EpochOffset
}

// Skip commits the end of a gap if the group's offset is within it. The offset keeps its receipt, because the last
// transaction is still the same. Call it instead of all other methods of the transaction, and only when all polled
// records are committed. Its errors are those of Commit, but need no Abort.
func (t *Transaction) Skip(ctx context.Context, gap Gap) error {
	committed, err := t.session.stableOffset(ctx, gap.Input)
	if err != nil {
		return err
	}
	if at := max(committed.At, 0); at < gap.From || at >= gap.To.Offset {
		return nil
	}

	toCommit, err := t.offsets() // fails if the partition may have moved
	if err != nil {
		return err
	}

	toCommit.set(gap.Input, gap.TopicID, gap.To)
	t.metadata[gap.Input] = committed.Metadata
	return t.commitOffsets(ctx, toCommit)
}
