package runner

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// worker owns one partition, from its assignment to its revocation. Its goroutine opens the partition, and then lends
// the worker to a lane, which applies its batches. state.go contains the worker's states and transitions.
//
// While a lane has the worker, only that lane calls the transition methods, so their state needs no lock.
type worker struct {
	runner    *Runner
	partition readmodel.Partition
	// isBoundary reports whether the partition can contain transactions over several streams.
	isBoundary bool
	lane       *lane
	reader     *reader
	log        *slog.Logger

	// serving ends when the partition must be given up after the current batch. release ends it.
	serving context.Context
	release context.CancelFunc
	// ctx ends when the partition must be given up immediately. cancel ends it.
	ctx    context.Context
	cancel context.CancelFunc
	// returned receives the reason why the lane has returned the partition.
	returned chan error
	// done is closed when the goroutine has ended.
	done chan struct{}

	// The following fields belong to the lane's goroutine while the lane has the partition, and otherwise to the
	// worker's goroutine.
	state            workerState
	topicID          [16]byte             // the Partition.TopicID of the current session
	session          Session              // nil while the partition is not open
	position         readmodel.Checkpoint // after the last record that was read
	checkpoint       readmodel.Checkpoint // after the last record that was stored
	lastRecorded     time.Time            // the recorded time of the last event or outcome that was read
	deadLetters      deadLetterIndex
	deadLettersRead  time.Time // when deadLetters was last read from the store
	retries          []retry   // the dead letters that are being retried, in offset order
	batchLimit       int       // how many records the next batch may contain; see throttle.go
	lastForeignLogAt time.Time // when reportForeign last wrote a log line
	attempts         attempts
	draft

	// mu guards the queue and the status, which feeds and other goroutines also use.
	mu struct {
		sync.Mutex
		// sub fills the queue.
		sub   *subscription
		queue []*kgo.Record
		// partial is the beginning of a transaction whose end has not arrived. It follows the queue.
		partial []*kgo.Record
		// midCommand is true if the last event from the feed is followed by more events of its command.
		midCommand bool
		// bytes is the estimated size of the queue.
		bytes int
		// next is the lowest offset that the next record can have.
		next kgo.EpochOffset
		// full reports whether the queue has exceeded its limit, and has not shrunk to half of the limit since.
		full bool
		// interrupt is the reason why the feed cannot continue.
		interrupt error
		// status is the partition's entry in Runner.Status.
		status PartitionStatus
		// isEndOutdated is true if the last attempt to read the partition's end has failed.
		isEndOutdated bool
		// outOfRange is the offset that the brokers reported as out of range, or 0.
		outOfRange int64
		// held describes a batch that the sink holds back, and applying one that the sink has not finished.
		held, applying stall
	}
}

// stall is a wait that becomes a problem if it lasts long. The zero value means that there is no wait.
type stall struct {
	since  time.Time
	reason string
}

func (s stall) exceeds(limit time.Duration) bool {
	return !s.since.IsZero() && time.Since(s.since) > limit
}

// newWorker returns the worker for a newly assigned partition. The caller must start its goroutine, worker.run.
func newWorker(owner *Runner, assigned readmodel.Partition) *worker {
	w := &worker{
		runner:     owner,
		partition:  assigned,
		isBoundary: owner.cfg.Aggregates[assigned.Aggregate].Members != nil,
		lane:       owner.lane,
		reader:     newReader(&owner.cfg, assigned),
		log: owner.cfg.Logger.With("consumer", owner.cfg.Name, "version", owner.cfg.Version,
			"partition", assigned.String()),
		returned:   make(chan error, 1),
		done:       make(chan struct{}),
		batchLimit: owner.cfg.BatchRecords,
	}
	if w.lane == nil {
		w.lane = newLane(owner)
	}

	w.newlyBlocked = map[event.StreamKey]int64{}
	w.removals = map[event.StreamKey][]int64{}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.serving, w.release = context.WithCancel(w.ctx)
	w.mu.status = PartitionStatus{
		Partition:  assigned,
		State:      Opening,
		Checkpoint: readmodel.Checkpoint{CommandOffset: noCommand},
		End:        -1, // not known yet
	}
	return w
}

// run serves the partition until it is given up.
func (w *worker) run() {
	defer close(w.done)
	defer w.cancel()

	for {
		err := w.runSession()
		if w.serving.Err() != nil {
			return
		}

		canReopen := errors.Is(err, wire.ErrFenced) || errors.Is(err, errReopen)
		if !canReopen {
			w.log.Error("partition stopped", "error", err)
			w.becomeStopped(err)
			<-w.serving.Done() // so that the lag and the reason remain visible
			return
		}

		w.log.Warn("opening the partition again, at its current checkpoint", "error", err)
		w.becomeOpening("")

		// Without a pause, two workers that both act as the owner would fence each other in a tight loop.
		if backoff.Sleep(w.serving, w.runner.cfg.RetryMin) != nil {
			return
		}
	}
}

// runSession opens a session of the sink, lends the worker to its lane, and returns the reason why the session ended.
func (w *worker) runSession() error {
	defer w.closeSession()

	offset, err := w.open(w.serving)
	if err != nil {
		return err
	}

	defer w.markLastBacklog()
	w.becomeLive()
	w.subscribe(offset)
	defer w.unsubscribe()
	defer w.onSessionEnded()

	stopSignal := context.AfterFunc(w.serving, w.lane.signal)
	defer stopSignal()
	stopAbandon := context.AfterFunc(w.ctx, w.lane.abandon)
	defer stopAbandon()

	w.lane.add(w)
	return <-w.returned
}

// reasonToLeave returns the reason why the lane must return the partition, or nil.
func (w *worker) reasonToLeave() error {
	w.mu.Lock()
	defer w.mu.Unlock()

	if err := w.serving.Err(); err != nil {
		return err
	}
	if w.state.phase == phaseFailed {
		return w.state.failure
	}

	return w.mu.interrupt
}

// closeSession closes the sink's session, if there is one.
func (w *worker) closeSession() {
	if w.session == nil {
		return
	}

	if err := w.session.Close(); err != nil {
		w.log.Warn("closing the sink's session failed", "error", err)
	}

	w.session = nil
}
