package processor

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/topology"
)

// readerEvidence contains the losses that the positions of the log's readers show. After a power cut, the local store
// can have lost the same records as the log. It is safe for concurrent use.
type readerEvidence struct {
	// searched is closed after the first search, whether or not that has succeeded.
	searched chan struct{}
	losses   atomic.Pointer[[]topology.Loss]
}

// evidenceError stops a partition only while the evidence lasts, because an outdated leader can report too low an end.
type evidenceError struct{ error }

func (e evidenceError) Unwrap() error { return e.error }

// check returns an evidenceError if a partition of a log has lost records.
func (e *readerEvidence) check(log string, partition int32) error {
	losses := e.losses.Load()
	if losses == nil {
		return nil
	}

	for _, loss := range *losses {
		if loss.Aggregate == log && *loss.Partition == partition {
			return evidenceError{loss.Err()}
		}
	}

	return nil
}

// await is like check, but waits for the first search.
func (e *readerEvidence) await(ctx context.Context, log string, partition int32) error {
	select {
	case <-e.searched:
		return e.check(log, partition)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// watchReaders keeps p.evidence up to date until ctx ends.
func (p *Processor) watchReaders(ctx context.Context) {
	p.searchEvidence(ctx)
	close(p.evidence.searched)
	for backoff.Sleep(ctx, p.cfg.CheckInterval) == nil {
		p.searchEvidence(ctx)
	}
}

// searchEvidence searches until it has a complete result. It gives up after a while, because an unavailable partition
// must not keep all others from starting.
func (p *Processor) searchEvidence(ctx context.Context) {
	if p.cfg.Truncations == nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, p.cfg.TransactionTimeout)
	defer cancel()
	for {
		losses, err := p.cfg.Truncations(ctx)
		p.evidence.update(losses, err == nil)
		if err == nil {
			return
		}

		p.cfg.Logger.Debug("cannot search for evidence of a loss", "error", err)
		if backoff.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

// update stores the result of a search. Only a complete search can show that a loss has ended.
func (e *readerEvidence) update(found []topology.Loss, isComplete bool) {
	if known := e.losses.Load(); known != nil && !isComplete {
		isKnown := func(loss topology.Loss) bool { return e.check(loss.Aggregate, *loss.Partition) != nil }
		found = append(slices.DeleteFunc(found, isKnown), *known...)
	}

	e.losses.Store(&found)
}
