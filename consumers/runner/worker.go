package runner

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// worker owns one partition, from its assignment to its revocation. Its goroutine opens the partition, and then lends
// it to a lane, which applies its batches.
type worker struct {
	// boundary reports whether the partition can have transactions over several streams.
	boundary bool
	r        *Runner
	p        Partition
	lane     *lane
	read     *reader
	log      *slog.Logger

	// serving ends when the partition is to be given up after the current batch, ctx when it is to be given up
	// immediately.
	serving, ctx    context.Context
	release, cancel context.CancelFunc
	// back receives why the lane has given the partition back. done is closed when the goroutine has ended.
	back chan error
	done chan struct{}

	// The following fields belong to the lane while it has the partition, and otherwise to the worker's goroutine.
	id      [16]byte // topic ID
	session Session
	// position is after what has been read, checkpoint after what has been stored. unconfirmed means that a crash of
	// the store may undo that.
	position, checkpoint Checkpoint
	unconfirmed          bool
	witness              bool      // see lane.tidy
	lastRecorded         time.Time // the recorded time of the last event or outcome that was read
	parked               parking
	lookedAt             time.Time // when the parked pointers were last read
	draining             bool      // some of them may be due
	retries              []retry   // the parked events that are being retried, in offset order
	batchLimit           int       // how many records the next batch may have; see throttle.go
	warned               time.Time
	draft

	mu struct {
		sync.Mutex
		// sub fills the queue, whose next record will have the offset next, or a higher one. full means that it has no
		// room.
		sub   *subscription
		queue []*kgo.Record
		// partial is the beginning of a transaction whose end has not arrived. It follows the queue.
		partial []*kgo.Record
		bytes   int
		next    kgo.EpochOffset
		full    bool
		// interrupt is why the feed cannot go on.
		interrupt error
		status    PartitionStatus
		// outOfRange is the offset that the brokers refused to read; 0 for none.
		outOfRange int64
	}
}

func newWorker(r *Runner, p Partition) *worker {
	w := &worker{
		r: r, p: p, lane: r.lane, read: newReader(&r.cfg, p), boundary: r.cfg.Aggregates[p.Aggregate].Members != nil,
		log:  r.cfg.Logger.With("projection", r.cfg.Name, "version", r.cfg.Version, "partition", p.String()),
		back: make(chan error, 1), done: make(chan struct{}),
	}
	if w.lane == nil {
		w.lane = newLane(r)
	}

	w.fresh = map[event.StreamKey]int64{}
	w.unpark = map[event.StreamKey][]int64{}
	w.batchLimit = r.cfg.BatchRecords
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.serving, w.release = context.WithCancel(w.ctx)
	w.mu.status = PartitionStatus{Partition: p, State: Opening, Checkpoint: Checkpoint{CommandOffset: -1}, End: -1}
	return w
}

// run serves the partition until it is given up.
func (w *worker) run() {
	defer close(w.done)
	defer w.cancel()
	for {
		err := w.serve()
		switch {
		case w.serving.Err() != nil:
			return
		case !errors.Is(err, event.ErrFenced) && !errors.Is(err, errReopen):
			w.log.Error("partition stopped", "error", err)
			w.state(Stopped, err.Error())
			<-w.serving.Done() // so that the lag and the reason remain visible
			return
		}

		w.log.Warn("opening the partition again, at its current checkpoint", "error", err)
		w.state(Opening, "")
		// Without a pause, two workers that both consider themselves the owner would fight over the partition in a
		// tight loop.
		if backoff.Sleep(w.serving, w.r.cfg.RetryMin) != nil {
			return
		}
	}
}

// serve opens a session of the sink, and returns why it has ended.
func (w *worker) serve() error {
	defer w.closeSession()
	offset, err := w.open(w.serving)
	if err != nil {
		return err
	}

	w.state(Live, "")
	w.follow(offset)
	defer w.unfollow()
	defer w.discard()
	defer context.AfterFunc(w.serving, w.lane.signal)()
	defer context.AfterFunc(w.ctx, w.lane.abandon)()
	w.lane.add(w)
	return <-w.back
}

// leaving returns why the lane must give the partition back; nil if it need not.
func (w *worker) leaving() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.serving.Err(), w.fatal, w.mu.interrupt)
}

func (w *worker) closeSession() {
	if w.session == nil {
		return
	}

	if err := w.session.Close(); err != nil {
		w.log.Warn("closing the sink's session failed", "error", err)
	}

	w.session = nil
}

func (w *worker) state(s State, reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.status.State, w.mu.status.Reason = s, reason
	if s == Live {
		w.mu.status.FailingSince = time.Time{}
	}

	w.routeLocked(false)
}
