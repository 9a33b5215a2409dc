package runner

import (
	"time"

	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// This file contains the states of a worker and all transitions between them. doc.go lists the transitions.

// batchPhase is the progress of a worker's next batch.
type batchPhase int

const (
	// phaseIdle means that there is no batch, and the lane may draft one.
	phaseIdle batchPhase = iota
	// phaseDrafted means that worker.batch is being applied, or waits for another attempt.
	phaseDrafted
	// phaseFailed means that the session cannot continue, so the lane must return the partition.
	phaseFailed
)

// durability describes whether a crash of the store can undo a worker's checkpoint.
type durability int

const (
	// checkpointAbsent means that no checkpoint has been stored, so nothing can be undone.
	checkpointAbsent durability = iota
	// checkpointDurable means that a crash cannot undo the checkpoint. A failover to a standby still can.
	checkpointDurable
	// checkpointUnconfirmed means that the checkpoint is stored, but may not be on disk yet.
	checkpointUnconfirmed
	// checkpointWitness means that the checkpoint is unconfirmed, and that an ordered lane compares it in the next
	// iteration to detect a crash. See lane.addHousekeeping.
	checkpointWitness
)

// deadLetterMode is how a worker finds the dead letters to retry.
type deadLetterMode int

const (
	// modePolling means that the worker reads its dead letters from the store at Config.DeadLetterPollInterval.
	modePolling deadLetterMode = iota
	// modeDraining means that more dead letters may be due, so the worker does not wait for the next poll.
	modeDraining
)

// workerState is the part of a worker's state that operators do not see. Only the methods in this file write it.
type workerState struct {
	phase batchPhase
	// failure is the cause of phaseFailed. It is nil in the other phases.
	failure        error
	durability     durability
	deadLetterMode deadLetterMode
}

// becomeOpening enters the state Opening. reason is the error of the last attempt to open the partition, if any.
func (w *worker) becomeOpening(reason string) { w.publishState(Opening, reason) }

// becomeLive enters the state Live.
func (w *worker) becomeLive() { w.publishState(Live, "") }

// becomeRetrying enters the state Retrying.
func (w *worker) becomeRetrying(cause error) { w.publishState(Retrying, cause.Error()) }

// becomeStopped enters the state Stopped, which is final.
func (w *worker) becomeStopped(cause error) { w.publishState(Stopped, cause.Error()) }

// publishState writes the state to the status, and chooses the feed again, because that choice depends on the state.
func (w *worker) publishState(state State, reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.mu.status.State = state
	w.mu.status.Reason = reason
	if state == Live {
		w.mu.status.FailingSince = time.Time{}
	}

	w.chooseFeedLocked(endMayBeStale)
}

// onSessionOpened sets the state in which a session begins.
func (w *worker) onSessionOpened(hasCheckpoint bool) {
	w.becomePolling()

	// The previous owner may not have confirmed its last batch, so a stored checkpoint counts as unconfirmed. In an
	// ordered lane, it is not known which partition was stored last, so every partition begins as a witness.
	switch {
	case !hasCheckpoint:
		w.state.durability = checkpointAbsent
	case w.runner.cfg.Ordered:
		w.state.durability = checkpointWitness
	default:
		w.state.durability = checkpointUnconfirmed
	}
}

// onSessionEnded drops the batch and the record of its attempts. It is the only transition out of phaseFailed.
func (w *worker) onSessionEnded() {
	w.resetDraft()
	w.retries = nil
	w.attempts = attempts{}
	w.recordHold(nil)
	w.state.phase = phaseIdle
	w.state.failure = nil
}

// becomeIdle drops the batch. A worker that has failed remains failed.
func (w *worker) becomeIdle() {
	w.resetDraft()
	if w.state.phase == phaseDrafted {
		w.state.phase = phaseIdle
	}
}

// becomeDrafted marks w.batch as ready for the sink. A worker that has failed remains failed.
func (w *worker) becomeDrafted() {
	if w.state.phase == phaseIdle {
		w.state.phase = phaseDrafted
	}
}

// becomeFailed makes the lane return the partition before its next iteration.
func (w *worker) becomeFailed(cause error) {
	w.state.phase = phaseFailed
	w.state.failure = cause
}

// onBatchStored updates the durability. Only a batch that leaves the checkpoint unchanged waits for the disk.
func (w *worker) onBatchStored(b *readmodel.Batch) {
	if b.From != b.To || b.CompareOnly {
		w.state.durability = checkpointUnconfirmed
		return
	}

	w.state.durability = checkpointDurable
}

// needsConfirmation reports whether a confirmation could fail. A durable checkpoint counts only if isRecheck is true.
func (s *workerState) needsConfirmation(isRecheck bool) bool {
	return s.durability != checkpointAbsent && (s.durability != checkpointDurable || isRecheck)
}

// becomeWitness makes the worker the witness of an ordered lane. Its checkpoint must be unconfirmed.
func (w *worker) becomeWitness() { w.state.durability = checkpointWitness }

// stopBeingWitness turns a witness into an ordinary worker with an unconfirmed checkpoint.
func (w *worker) stopBeingWitness() {
	if w.state.durability == checkpointWitness {
		w.state.durability = checkpointUnconfirmed
	}
}

// becomePolling enters modePolling.
func (w *worker) becomePolling() { w.state.deadLetterMode = modePolling }

// becomeDraining enters modeDraining.
func (w *worker) becomeDraining() { w.state.deadLetterMode = modeDraining }
