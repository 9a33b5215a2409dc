package reactors

import (
	"strings"
	"time"
)

const (
	// A reactor is busy if two transactions end within busyInterval, and the second had fewer than largeBatch records.
	busyInterval = 100 * time.Millisecond
	largeBatch   = 100
	busyPause    = 40 * time.Millisecond
	// overlapMemory is how long a batch with the events of several sagas counts as evidence that sagas overlap.
	overlapMemory = time.Second
	// probeInterval is the least time between two pauses without that evidence.
	probeInterval = 5 * time.Second
)

// pacer decides when a busy reactor pauses, so that its next batch grows. Each transaction of the reactor causes a
// transaction in a processor and another in the read models, and a transaction costs about the same for one command as
// for a hundred.
//
// A pause can gather only the events of other sagas. If each saga begins when the previous one has ended, as in an
// ordered import, it would only add latency. But a fast reactor also sees independent sagas one at a time, so an
// occasional pause finds out which case it is.
type pacer struct {
	// saga is the origin of the latest event.
	saga string
	// batch describes the events since the last call of pauseAfter.
	batch struct{ hasEvents, hasNewSaga, hasSeveralSagas, isAwaited bool }
	// These are the times of the latest batch, of the latest one with several sagas, and of the latest probe.
	ended, overlapped, probed time.Time
}

// add notes an event of the current batch. saga is its event.Envelope.ChainOrigin.
func (p *pacer) add(saga string, isAwaited bool) {
	if saga != p.saga {
		p.saga = strings.Clone(saga) // It shares memory with the whole batch.
		p.batch.hasNewSaga = true
		p.batch.hasSeveralSagas = p.batch.hasEvents
	}

	p.batch.hasEvents = true
	p.batch.isAwaited = p.batch.isAwaited || isAwaited
}

// pauseAfter ends a batch, and reports whether to pause. There is no pause while a caller waits for reactions.
func (p *pacer) pauseAfter(now time.Time, isLarge bool) bool {
	batch := p.batch
	isBusy := now.Sub(p.ended) < busyInterval && !isLarge && !batch.isAwaited
	*p = pacer{saga: p.saga, ended: now, overlapped: p.overlapped, probed: p.probed}
	if batch.hasSeveralSagas {
		p.overlapped = now
	}

	switch {
	case !isBusy:
		return false
	case now.Sub(p.overlapped) < overlapMemory:
		return true
	case batch.hasNewSaga && now.Sub(p.probed) >= probeInterval:
		p.probed = now
		return true
	default:
		return false
	}
}
