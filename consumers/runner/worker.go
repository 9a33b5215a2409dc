package runner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/backoff"
)

// worker owns one partition. It builds batches from the records that the poll loop offers, applies them, and keeps
// track of parked events. One goroutine runs it, from assignment to revocation.
type worker struct {
	r    *Runner
	p    Partition
	read *reader
	log  *slog.Logger

	// serving ends when the partition is to be given up after the current batch, ctx when it is to be given up
	// immediately.
	serving, ctx    context.Context
	release, cancel context.CancelFunc
	done            chan struct{}
	started         bool          // done will be closed
	wake            chan struct{} // cap 1: the queue has something

	// Owned by the worker's goroutine (by the assignment before it starts).
	id      [16]byte // topic ID
	session Session
	// A record is first read, then stored, then confirmed (see the package's documentation). position is after what has been read,
	// checkpoint after what has been stored. If only position has moved, it is stored at checkpointDue. unconfirmed is the time of the
	// last transaction that a crash of the store may undo; zero for none.
	position, checkpoint       Checkpoint
	checkpointDue, unconfirmed time.Time

	lastRecorded time.Time // the recorded time of the last event or outcome that was read
	parked       parking
	lookedAt     time.Time // when the parked pointers were last read
	recs         []*kgo.Record
	taken        int // the bytes of recs, which still count as queued
	batch        Batch
	fresh        map[event.StreamID]int64   // streams that the current batch parks, with the offset from which they are parked
	unpark       map[event.StreamID][]int64 // becomes Batch.Unpark
	warned       time.Time

	mu struct {
		sync.Mutex
		queue   []*kgo.Record
		bytes   int
		paused  bool
		fetch   fetchState
		expect  int64 // the lowest offset that the next record may have
		status  PartitionStatus
		failing time.Time // see PartitionStatus.Failing
		// outOfRange is the offset that the brokers refused to read; 0 for none.
		outOfRange int64
	}
}

// fetchState is how the Kafka client's position relates to the worker's.
type fetchState int

const (
	// fetching: the client reads where the worker expects it.
	fetching fetchState = iota
	// offsetUnknown: the brokers do not know the topic or the offset. The worker opens the partition again (errReopen).
	offsetUnknown
	// seeking: the poll loop has yet to set the client's offset. Records that arrive before that are stale.
	seeking
)

func newWorker(r *Runner, p Partition) *worker {
	w := &worker{
		r: r, p: p, read: newReader(&r.cfg, p),
		log:  r.cfg.Logger.With("projection", r.cfg.Name, "version", r.cfg.Version, "partition", p.String()),
		done: make(chan struct{}), wake: make(chan struct{}, 1), fresh: map[event.StreamID]int64{}, unpark: map[event.StreamID][]int64{},
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.serving, w.release = context.WithCancel(w.ctx)
	w.mu.status = PartitionStatus{Partition: p, State: Opening, Checkpoint: Checkpoint{CommandOffset: -1}, End: -1}
	return w
}

// run applies batches until the partition is given up. It closes the session before it returns.
func (w *worker) run() {
	for {
		err := w.serve()
		w.closeSession()
		switch {
		case err == nil || w.serving.Err() != nil:
			return
		case errors.Is(err, event.ErrFenced), errors.Is(err, errReopen):
			w.log.Warn("opening the partition again, at its current checkpoint", "error", err)
			if !w.reopen() {
				return
			}
		default:
			w.halt(err)
			<-w.serving.Done() // so that the lag and the reason remain visible
			return
		}
	}
}

// serve applies batches until the partition is given up, and then returns nil. An error means that it cannot continue
// with this session.
func (w *worker) serve() error {
	w.state(Live, "")
	look := time.NewTicker(w.r.cfg.ParkedEvery)
	defer look.Stop()
	for {
		if w.parked.any() && !w.checkpointLags() && time.Since(w.lookedAt) >= w.r.cfg.ParkedEvery {
			if err := w.drain(); err != nil {
				return err
			}
		}
		if w.serving.Err() != nil {
			return w.flushCheckpoint()
		}
		if err := w.interrupted(); err != nil {
			return err
		}
		if w.take() || w.checkpointLags() && !time.Now().Before(w.checkpointDue) {
			err := w.step()
			w.forget()
			if err != nil {
				return err
			}
			continue
		}
		if !w.unconfirmed.IsZero() && time.Since(w.unconfirmed) >= confirmAfter {
			if err := w.confirm(); err != nil {
				return err
			}
			continue
		}
		var late <-chan time.Time
		if w.checkpointLags() {
			late = time.After(time.Until(w.checkpointDue))
		}
		select {
		case <-w.serving.Done():
		case <-late:
		case <-w.wake:
		case <-look.C:
		}
	}
}

// confirmAfter is how long a partition must have been quiet before its last transactions are confirmed.
const confirmAfter = time.Second

// confirm makes the last transactions durable. If the store has crashed and undone them, the error is event.ErrFenced, and the
// partition is opened again. Otherwise, only the next event would show that, and there may be none.
func (w *worker) confirm() error {
	err := w.submit(w.begin(w.checkpoint))
	w.unconfirmed = time.Time{}
	return err
}

// checkpointLags reports whether commands were passed of which the store does not know.
func (w *worker) checkpointLags() bool { return w.position.CommandOffset != w.checkpoint.CommandOffset }

// flushCheckpoint stores the checkpoint after what was passed, because callers would wait for the next owner.
func (w *worker) flushCheckpoint() error {
	if !w.checkpointLags() {
		return nil
	}
	w.checkpointDue = time.Time{}
	return w.step()
}

// forget releases the last batch. If every partition kept it until the next one, whole fetches would stay in memory.
func (w *worker) forget() {
	clear(w.recs)
	w.recs = w.recs[:0]
	w.begin(w.checkpoint)
	w.mu.Lock()
	w.queuedLocked(max(w.mu.bytes-w.taken, 0)) // the partition may have been halted meanwhile
	w.taken = 0
	w.mu.Unlock()
	w.resumeIfDrained()
}

// resumeIfDrained resumes the partition if there is room again.
func (w *worker) resumeIfDrained() {
	w.mu.Lock()
	resume := w.mu.paused && w.mu.fetch != seeking && w.mu.bytes-w.taken <= w.queueLimit()/2 && w.mu.status.State == Live
	if resume {
		w.mu.paused = false
	}
	w.mu.Unlock()
	if resume {
		w.r.resume(w.p)
	}
}

// batchBytes limits the memory of a batch.
const batchBytes = 8 << 20

// take moves the records of the next batch from the queue to w.recs. It reports false if there are none.
func (w *worker) take() bool {
	w.mu.Lock()
	n, size := 0, 0
	for _, rec := range w.mu.queue {
		if n > 0 && (n >= w.r.cfg.BatchRecords || size+weight(rec) > batchBytes) {
			break
		}
		n, size = n+1, size+weight(rec)
	}
	w.recs = append(w.recs[:0], w.mu.queue[:n]...)
	rest := copy(w.mu.queue, w.mu.queue[n:])
	clear(w.mu.queue[rest:])
	w.mu.queue = w.mu.queue[:rest]
	w.taken = size
	w.mu.Unlock()
	w.resumeIfDrained()
	return n > 0
}

// offer adds records to the queue. The poll loop calls it. It never blocks.
func (w *worker) offer(recs []*kgo.Record, end int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if end > w.mu.status.End {
		w.mu.status.End = end
	}
	if w.mu.fetch == seeking || w.mu.status.State == Stopped || w.serving.Err() != nil || len(recs) == 0 {
		return
	}
	if recs[0].Offset < w.mu.expect {
		// The client never goes back on its own, so the topic was recreated or truncated.
		w.haltLocked(w.r.lost(w.p, fmt.Sprintf("offset %d was read after offset %d", recs[0].Offset, w.mu.expect-1)))
		return
	}
	w.mu.expect = recs[len(recs)-1].Offset + 1
	w.mu.queue = append(w.mu.queue, recs...)
	size := w.mu.bytes
	for _, rec := range recs {
		size += weight(rec)
	}
	w.queuedLocked(size)
	if w.mu.bytes > w.queueLimit() {
		w.pauseLocked()
	}
	w.signal()
}

// halt stops the partition and logs the error. Nothing more is applied until the partition is assigned again.
func (w *worker) halt(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.haltLocked(err)
}

func (w *worker) haltLocked(err error) {
	if w.mu.status.State == Stopped {
		return
	}
	w.log.Error("partition stopped; the others go on", "error", err)
	w.mu.status.State, w.mu.status.Reason = Stopped, err.Error()
	w.dropLocked()
	w.pauseLocked()
	w.signal()
}

// interrupted returns why another goroutine wants serving to end; nil if it does not.
func (w *worker) interrupted() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.mu.status.State == Stopped:
		return errHalted
	case w.mu.fetch == offsetUnknown:
		return errReopen
	}
	return nil
}

// unknown is called if the brokers do not know the topic or the offset. That may pass, or mean that the log lost data.
func (w *worker) unknown(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.status.State == Stopped || w.mu.fetch == seeking {
		return
	}
	w.mu.fetch, w.mu.status.Reason = offsetUnknown, err.Error()
	if errors.Is(err, kerr.OffsetOutOfRange) {
		w.mu.outOfRange = w.mu.expect
	}
	w.signal()
}

// pauseNow stops fetching while the sink fails.
func (w *worker) pauseNow() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pauseLocked()
}

func (w *worker) pauseLocked() {
	if !w.mu.paused {
		w.mu.paused = true
		w.r.pause(w.p)
	}
}

// dropLocked empties the queue.
func (w *worker) dropLocked() {
	clear(w.mu.queue)
	w.mu.queue = w.mu.queue[:0]
	w.queuedLocked(0)
}

// signal wakes the worker's goroutine.
func (w *worker) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// reopen opens the partition again at the store's current checkpoint, and makes the poll loop continue there. It
// reports false if the worker ends instead.
func (w *worker) reopen() bool {
	w.mu.Lock()
	w.mu.fetch = seeking
	w.dropLocked()
	w.mu.Unlock()
	w.state(Opening, "")
	// Pause, so that two workers that both consider themselves the owner do not fight over the partition in a tight
	// loop.
	if backoff.Sleep(w.serving, w.r.cfg.RetryMin) != nil {
		return false
	}
	offset, err := w.open(w.serving)
	if err != nil {
		if w.serving.Err() == nil {
			w.halt(err)
			<-w.serving.Done()
		}
		return false
	}
	w.r.seek(w, offset)
	return true
}

// hold pauses the partition until seekDone is called.
func (w *worker) hold() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.fetch, w.mu.paused = seeking, true
	w.r.pause(w.p)
}

// seekDone is called by the poll loop once the client reads from the offset.
func (w *worker) seekDone(offset int64) {
	w.mu.Lock()
	w.mu.fetch = fetching
	w.mu.expect = offset
	paused := w.mu.paused
	w.mu.paused = false
	w.mu.Unlock()
	if paused {
		w.r.resume(w.p)
	}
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
	if w.mu.status.State == Stopped {
		return
	}
	w.mu.status.State, w.mu.status.Reason = s, reason
	if s == Live {
		w.mu.failing = time.Time{}
	}
}
