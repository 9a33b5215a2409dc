package indexing

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// checkReplacement returns an error if a new version of a custom index, which has been refreshed, has rejected more
// documents than the active version. A mapping can be valid and still fit no document.
func (v *Versions) checkReplacement(ctx context.Context, replacement status) error {
	// In an index of events, each rejection has a dead letter, and new dead letters prevent any switch.
	if v.index.Custom == nil || v.index.events() != nil {
		return nil
	}

	rejected, err := v.index.Client.CountRejected(ctx, replacement.name)
	if err != nil || rejected == 0 {
		return err
	}

	active, err := v.index.readStatus(ctx, v.db, activeVersion)
	if err != nil && !pg.IsMissing(pg.SQLState(err)) {
		return err
	}
	if !active.isFilled { // Searches have nothing to lose.
		return nil
	}

	tolerated, err := v.countRejectedNow(ctx, active.name)
	if err != nil || rejected <= tolerated {
		return err
	}

	return fmt.Errorf("it has rejected %d documents and the active version %d, so the active version stays; "+
		"`cqrsflow jobs list` or the log has the reasons; correct the streams, or correct the index and "+
		"raise its Version", rejected, tolerated)
}

func (v *Versions) countRejectedNow(ctx context.Context, name string) (int, error) {
	if err := v.index.Client.Refresh(ctx, name); err != nil {
		return 0, err
	}

	return v.index.Client.CountRejected(ctx, name)
}

// countInterval is the minimum time between two counts of the rejected documents.
const countInterval = 5 * time.Second

// rejectionCheck contains the last result of Versions.checkRejected.
type rejectionCheck struct {
	mu  sync.Mutex
	at  time.Time
	err error
}

// checkRejected returns an error while the active index has rejected documents, and no dead letter alerts an operator.
// A document that is rejected after a change of a joined stream has no event that could be dead-lettered.
func (v *Versions) checkRejected(ctx context.Context, name string) error {
	last := &v.lastCheck
	last.mu.Lock()
	defer last.mu.Unlock()
	if time.Since(last.at) >= countInterval {
		last.err = v.findRejected(ctx, name)
		last.at = time.Now()
	}

	return last.err
}

func (v *Versions) findRejected(ctx context.Context, name string) error {
	if count, err := v.index.Client.CountRejected(ctx, name); err != nil || count == 0 {
		return err
	}

	active, err := v.index.readStatus(ctx, v.db, activeVersion)
	if err != nil || active.own.hasDeadLetters {
		return err
	}

	count, err := v.countRejectedNow(ctx, name) // They may have been corrected since the last refresh.
	if err != nil || count == 0 {
		return err
	}

	return fmt.Errorf("%d documents were rejected, and are missing until their rows change; "+
		"`cqrsflow verify %s` lists them", count, v.index.Name())
}
