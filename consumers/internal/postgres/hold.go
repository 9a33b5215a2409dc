package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// While a list or a table is filled, the sink accepts batches without storing them. It folds them in memory, and later
// writes the rows together with the checkpoints. The runner does not know this, so these invariants hold:
//
//   - The stored rows always match the stored checkpoints, which are all that readers and switches use.
//   - The held batches are stored before any batch that cannot be held, and before any confirmation. The runner sends
//     a confirmation when it has been idle for a second.
//   - If held batches are lost, their sessions fail with wire.ErrFenced, and reopen at the stored checkpoints.

const (
	// maxHeldBytes is the memory that all sinks of the process may hold together.
	maxHeldBytes = 64 << 20
	// maxHoldingTime limits the work that a restart repeats, and how long the progress of a fill seems to stand still.
	maxHoldingTime = 10 * time.Second
)

// heldBytes is the memory that the sinks of the process hold.
var heldBytes atomic.Int64

var errHeldBatchesLost = fmt.Errorf("%w: the batches that were kept in memory must be repeated", wire.ErrFenced)

// holding contains the held batches of a partition, or of all partitions if they can change the same rows.
type holding struct {
	mu sync.Mutex
	// from contains the stored checkpoints of the sessions that have held batches.
	from map[*session]readmodel.Checkpoint
	// fold has the changes of these batches. If it is nil although from is not empty, they are lost.
	fold  readmodel.Fold
	since time.Time
	// bytes is the holding's part of heldBytes.
	bytes int64
}

// hold either accepts the steps without storing them, or stores the held batches so that the steps can follow.
func (s *Sink) hold(ctx context.Context, steps []runner.Step, merged *readmodel.Batch) (isHeld bool, err error) {
	model, isFolding := s.model.(readmodel.Folding)
	if !isFolding {
		return false, nil
	}

	held := steps[0].Session.(*session).held
	hasOwnHolding := func(step runner.Step) bool { return step.Session.(*session).held != held }
	if !slices.ContainsFunc(steps, hasOwnHolding) {
		return s.holdIn(ctx, held, model, steps, merged)
	}

	// The runner combines the batches of parallel partitions only if they are small.
	for _, step := range steps {
		if _, err := s.holdIn(ctx, step.Session.(*session).held, model, nil, nil); err != nil {
			return false, err
		}
	}

	return false, nil
}

// holdIn is hold for steps of one holding. Without steps, it only stores the held batches.
func (s *Sink) holdIn(
	ctx context.Context, held *holding, model readmodel.Folding, steps []runner.Step, merged *readmodel.Batch,
) (isHeld bool, err error) {
	held.mu.Lock()
	defer held.mu.Unlock()
	if held.fold == nil && len(held.from) > 0 {
		return false, errHeldBatchesLost
	}

	if !canBeHeld(steps) || s.holdingPause.isActive() {
		return false, s.writeHeld(ctx, held)
	}

	if heldBytes.Load() > maxHeldBytes || time.Since(held.since) > maxHoldingTime {
		if err := s.writeHeld(ctx, held); err != nil {
			return false, err
		}
	}

	if heldBytes.Load() > maxHeldBytes { // The other sinks give up their rows with their next batches.
		return false, nil
	}

	if err := s.addHeld(ctx, held, model, steps, merged); err != nil {
		s.holdingPause.extend() // The usual path finds the failing event, or reports the error.
		return false, s.writeHeld(ctx, held)
	}

	return true, nil
}

// canBeHeld reports whether more batches follow the steps, and the steps change only rows and checkpoints.
func canBeHeld(steps []runner.Step) bool {
	hasBacklog := false
	for _, step := range steps {
		batch := step.Batch
		isConfirmation := batch.From == batch.To && !batch.CompareOnly
		if isConfirmation || len(batch.AddDeadLetters)+len(batch.RemoveDeadLetters) > 0 {
			return false
		}

		hasBacklog = hasBacklog || batch.HasBacklog
	}

	return hasBacklog
}

func (s *Sink) addHeld(
	ctx context.Context, held *holding, model readmodel.Folding, steps []runner.Step, merged *readmodel.Batch,
) error {
	if held.fold == nil {
		held.fold = model.NewFold()
		held.from = map[*session]readmodel.Checkpoint{}
		held.since = time.Now()
	}

	current := readmodel.Tables{DB: s.store.pool, Schema: s.schema}
	err := usercode.Catch(func() error { return held.fold.Add(ctx, merged, current, maxHeldBytes/4) })
	held.setBytes(int64(held.fold.Bytes()))
	if err != nil {
		return err
	}

	for _, step := range steps {
		owner := step.Session.(*session)
		if _, isHolding := held.from[owner]; !isHolding {
			held.from[owner] = step.Batch.From
		}

		owner.checkpoint = step.Batch.To
	}

	return nil
}

// writeHeld stores the held batches, if there are any.
func (s *Sink) writeHeld(ctx context.Context, held *holding) error {
	var steps []runner.Step
	for owner, from := range held.from {
		batch := &readmodel.Batch{Partition: owner.partition, From: from, To: owner.checkpoint, CompareOnly: true}
		steps = append(steps, runner.Step{Session: owner, Batch: batch})
	}

	if len(steps) == 0 {
		held.drop()
		return nil
	}

	err := pgx.BeginFunc(ctx, s.store.pool, func(tx pgx.Tx) error {
		if err := s.advance(ctx, tx, steps); err != nil {
			return err
		}

		return usercode.Catch(func() error { return held.fold.Write(ctx, tx) })
	})
	switch {
	case err == nil:
		for owner := range held.from {
			owner.found = true
		}

		clear(held.from)
		held.drop()
		s.store.notify.signal()
		return nil
	case errors.Is(err, runner.ErrHeld):
		return err
	case ctx.Err() != nil, classify(err) == classUnavailable, classify(err) == classConflict:
		return s.wrapError(ctx, "store the rows in memory", err)
	default: // The batches are repeated one by one, which finds an event whose row cannot be stored.
		held.drop()
		s.holdingPause.extend()
		return errHeldBatchesLost
	}
}

// leave is called when a session ends. Its held batches are lost, and with them those of the other sessions.
func (h *holding) leave(owner *session) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, isHolding := h.from[owner]; isHolding {
		delete(h.from, owner)
		h.drop()
	}
}

func (h *holding) drop() {
	h.fold = nil
	h.setBytes(0)
}

func (h *holding) setBytes(bytes int64) {
	heldBytes.Add(bytes - h.bytes)
	h.bytes = bytes
}
