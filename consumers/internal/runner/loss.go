package runner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/topology"
)

// errLost reports that the log no longer contains records that the projection has processed. The projection's rows then
// contradict the log, and only an operator can decide what to do about them.
var errLost = fmt.Errorf("%w: the log lost data", event.ErrCorrupt)

// dataLossError returns the error for a partition whose log lost records that the projection has processed.
func (r *Runner) dataLossError(p readmodel.Partition, reason string) error {
	return fmt.Errorf("%w of %s: %s; check the brokers first: if the data comes back, restart this role; "+
		"to continue without it, stop every role and run `cqrsflow recover --lost %s/%d`; "+
		"until then, queries return the old rows",
		errLost, p, reason, p.Topic, p.Number)
}

// checkTruncation returns an error that wraps errLost if the log was cut off before a checkpoint, even if the log has
// grown beyond the checkpoint again.
func (r *Runner) checkTruncation(ctx context.Context, p readmodel.Partition, checkpoint readmodel.Checkpoint) error {
	var read kadm.Offsets
	read.Add(checkpoint.In(p.Topic, p.Number))
	truncated, err := topology.TruncatedOffsets(ctx, r.kafka.adm, read)
	if cut, ok := truncated.Lookup(p.Topic, p.Number); ok {
		reason := fmt.Sprintf("it was cut off at %d, before the checkpoint, %d", cut.At, checkpoint.Next)
		return r.dataLossError(p, reason)
	}

	return err
}

// outdatedRowsError returns the error for a partition whose rows were written before the log was recovered from a loss.
// generation is the time of the recovery, in Unix milliseconds.
func (r *Runner) outdatedRowsError(p readmodel.Partition, generation int64) error {
	return fmt.Errorf("%w of %s: it was recovered at %s, but the rows are older; "+
		"to rebuild them, run `cqrsflow projection rebuild %s`; until then, queries return the old rows",
		errLost, p, time.UnixMilli(generation).UTC().Format(time.RFC3339), r.cfg.Name)
}

// rewindError is the error for a record with a lower offset than the previous record. The field after contains the
// offset of the previous record.
type rewindError struct{ offset, after int64 }

func (e rewindError) Error() string {
	return fmt.Sprintf("offset %d was read after offset %d", e.offset, e.after)
}

// isDataLoss reports whether an error of a feed shows that the log has lost records.
func isDataLoss(err error) bool {
	return errors.As(err, new(*kgo.ErrDataLoss)) || errors.As(err, new(rewindError))
}

// errReopen makes the worker compare its checkpoint with the log again.
var errReopen = errors.New("the topic or the offset does not exist on the brokers")

// errAbandoned is the result of an iteration in which a partition had to be given up immediately.
var errAbandoned = errors.New("the batch was abandoned")
