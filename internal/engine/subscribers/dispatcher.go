package subscribers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/usercode"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// continuePause is the pause after consumers.Continue. It limits the load from a handler that never finishes.
	continuePause = 100 * time.Millisecond
	// The pause between two attempts at an event doubles from the minimum to the maximum.
	minRetryPause = time.Second
	maxRetryPause = 5 * time.Minute
	// pollInterval is how often a dispatcher with waiting events looks for those that have become due.
	pollInterval = 500 * time.Millisecond
	// reviewInterval is how often it asks for pgstore.Demand.ReviewsKeys.
	reviewInterval = 30 * time.Second
	// databaseCheckAge is how long the result of CheckDatabase is valid. No restore of PostgreSQL is that fast.
	databaseCheckAge = 250 * time.Millisecond
	// exchangeTimeout limits each transaction.
	exchangeTimeout = 30 * time.Second
	// drainTimeout is how long the calls in progress may continue when the partition is given up.
	drainTimeout = 3 * time.Second
	// maxReasonBytes limits the stored reason of a failure.
	maxReasonBytes = 1000
)

// dispatcher calls the handlers for the waiting events of one partition. Its memory does not depend on their number. It
// has one goroutine, and another for each call.
type dispatcher struct {
	subscriber *Subscriber
	queue      pgstore.Queue
	partition  runner.Partition
	seek       topology.Seek
	now        func() time.Time

	// wake signals that events have been added. Its capacity is 1.
	wake chan struct{}
	// ended receives the results of calls. It has room for all results that the calls in progress can send.
	ended chan callResult
	// cancel ends run, which then closes done.
	cancel context.CancelFunc
	done   chan struct{}
	// lastErr is the error of the last transaction, or nil.
	lastErr atomic.Pointer[error]

	// The following fields belong to the goroutine.
	running           map[int64]pgstore.Call // the events whose handlers have not returned, by offset
	results           []pgstore.Attempt      // the results that have not been stored
	calls             sync.WaitGroup
	reviewedAt        time.Time
	databaseCheckedAt time.Time
}

// callResult is a message from the goroutine of a call.
type callResult struct {
	offset int64
	// attempt is nil if there is nothing to store.
	attempt *pgstore.Attempt
	// hangs is true if the handler has not returned. Another callResult follows when it has.
	hangs bool
}

func startDispatcher(
	s *Subscriber, queue pgstore.Queue, p runner.Partition, seek topology.Seek, now func() time.Time,
) *dispatcher {
	d := &dispatcher{
		subscriber: s,
		queue:      queue,
		partition:  p,
		seek:       seek,
		now:        now,
		wake:       make(chan struct{}, 1),
		ended:      make(chan callResult, 2*s.concurrency()),
		done:       make(chan struct{}),
		running:    map[int64]pgstore.Call{},
	}

	var ctx context.Context
	ctx, d.cancel = context.WithCancel(context.Background())
	go d.run(ctx)
	return d
}

// signal makes the dispatcher look for events that are due.
func (d *dispatcher) signal() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// stop ends the dispatcher, and waits for it.
func (d *dispatcher) stop() {
	d.cancel()
	<-d.done
}

// problem returns the reason why the dispatcher cannot work, or "".
func (d *dispatcher) problem() string {
	if err := d.lastErr.Load(); err != nil {
		return (*err).Error()
	}

	return ""
}

// run repeats one step until ctx ends: it stores the results so far, and starts calls for the events that are due.
func (d *dispatcher) run(ctx context.Context) {
	defer close(d.done)
	callsCtx, cancelCalls := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelCalls()

	for ctx.Err() == nil {
		due, isEmpty, err := d.exchange(ctx, d.demand())
		if errors.Is(err, wire.ErrFenced) { // The runner notices that, too, and opens the partition again.
			cancelCalls()
			break
		}
		if err == nil && len(due) > 0 {
			err = d.checkDatabase(ctx)
		}
		if err != nil {
			_ = backoff.Sleep(ctx, pollInterval) // the loop checks ctx
			continue
		}

		if allStarted := d.start(callsCtx, due); allStarted {
			d.await(ctx, isEmpty)
		}

		d.collectResults()
	}

	d.drain(callsCtx, cancelCalls)
}

// checkDatabase must precede calls. In a restored database, events are due that have been handled or dropped since.
func (d *dispatcher) checkDatabase(ctx context.Context) error {
	if d.subscriber.CheckDatabase == nil || time.Since(d.databaseCheckedAt) < databaseCheckAge {
		return nil
	}

	began := time.Now()
	if err := d.subscriber.CheckDatabase(ctx); err != nil {
		return err
	}

	d.databaseCheckedAt = began
	return nil
}

// demand describes the events for which there is room.
func (d *dispatcher) demand() pgstore.Demand {
	demand := newLimits(d.subscriber, d.running).demand()
	demand.Now = d.now()
	demand.Running = slices.Collect(maps.Keys(d.running))
	if time.Since(d.reviewedAt) >= reviewInterval {
		demand.ReviewsKeys = true
		d.reviewedAt = time.Now()
	}

	return demand
}

// exchange stores the results, and returns the events that are due.
func (d *dispatcher) exchange(
	ctx context.Context, demand pgstore.Demand,
) (due []pgstore.Call, isEmpty bool, err error) {
	exchangeCtx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()

	due, isEmpty, err = d.queue.Exchange(exchangeCtx, d.results, demand)
	if err == nil {
		d.results = nil
		d.lastErr.Store(nil)
		return due, isEmpty, nil
	}

	if d.lastErr.Swap(&err) == nil && ctx.Err() == nil {
		d.subscriber.Log.Warn("cannot update the waiting events of a subscriber; trying again",
			"consumer", d.subscriber.Name, "partition", d.partition.String(), "error", err)
	}

	return nil, false, err
}

// start starts calls, as far as the limits allow, and reports whether it has started one for every event.
func (d *dispatcher) start(ctx context.Context, due []pgstore.Call) (allStarted bool) {
	allStarted = true
	limits := newLimits(d.subscriber, d.running)
	for _, e := range due {
		if !limits.fits(e) {
			allStarted = false
			continue
		}

		limits.take(e)
		d.running[e.Offset] = e
		d.calls.Go(func() { d.call(ctx, e) })
	}

	return allStarted
}

// await waits until a call has ended, events have been added, or a retry may be due.
func (d *dispatcher) await(ctx context.Context, isEmpty bool) {
	var poll <-chan time.Time
	if !isEmpty {
		poll = time.After(pollInterval)
	}

	select {
	case result := <-d.ended:
		d.addResult(result)
	case <-d.wake:
	case <-poll:
	case <-ctx.Done():
	}
}

func (d *dispatcher) collectResults() {
	for len(d.ended) > 0 {
		d.addResult(<-d.ended)
	}
}

func (d *dispatcher) addResult(result callResult) {
	if !result.hangs {
		delete(d.running, result.offset)
	}
	if result.attempt == nil {
		return
	}

	d.results = append(d.results, *result.attempt)

	// A probe that has timed out, or whose key is released, no longer keeps other calls from its key.
	for offset, call := range d.running {
		isReleased := call.Key == result.attempt.Key && result.attempt.KeyResult == pgstore.KeyWorked
		if offset == result.offset || isReleased {
			call.IsProbe = false
			d.running[offset] = call
		}
	}
}

// drain lets the calls in progress end, and stores their results, so that the next owner need not repeat them.
func (d *dispatcher) drain(callsCtx context.Context, cancelCalls context.CancelFunc) {
	timer := time.AfterFunc(drainTimeout, cancelCalls)
	defer timer.Stop()
	d.calls.Wait()
	d.collectResults()
	if len(d.results) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(callsCtx), drainTimeout)
	defer cancel()
	_, _, _ = d.exchange(ctx, pgstore.Demand{}) // after an error, the next owner repeats the calls
}

// call handles a waiting event, and sends the result to d.ended. It runs in the goroutine of the call.
func (d *dispatcher) call(ctx context.Context, waiting pgstore.Call) {
	err := d.decodeAndHandle(ctx, waiting)
	if !isDone(err) && ctx.Err() != nil { // The call was interrupted, which says nothing about the event.
		d.ended <- callResult{offset: waiting.Offset}
		return
	}

	hang, hangs := errors.AsType[*usercode.HangError](err)
	if !hangs {
		d.ended <- callResult{offset: waiting.Offset, attempt: d.attemptOf(waiting, err)}
		if errors.Is(err, errContinues) {
			time.AfterFunc(continuePause, d.signal)
		}

		return
	}

	// An endpoint that hangs is a failure like any other. But the event is not called again until the handler has
	// returned, so handlers that ignore their contexts do not accumulate.
	attempt := d.attemptOf(waiting, errors.New(hang.Error()))
	d.ended <- callResult{offset: waiting.Offset, attempt: attempt, hangs: true}

	late := callResult{offset: waiting.Offset}
	select {
	case err := <-hang.Returned:
		if err == nil {
			late.attempt = d.attemptOf(waiting, nil)
		}
	case <-ctx.Done():
	}

	d.ended <- late
}

func (d *dispatcher) decodeAndHandle(ctx context.Context, waiting pgstore.Call) error {
	envelope, err := parseWaiting(d.partition, waiting.WaitingEvent)
	if err != nil {
		return consumers.DeadLetter(err)
	}

	recorded := &event.Recorded{Envelope: envelope}
	erased, err := personal.DecryptFor(ctx, d.subscriber.Cipher, personal.ForEffects, &recorded.Envelope)
	if err != nil {
		return fmt.Errorf("%w: decrypt the event: %w", event.ErrUnavailable, err)
	}

	recorded.Erased = erased[&recorded.Envelope]
	err = usercode.Catch(func() (err error) { // An upcaster is the application's code.
		recorded.Body, err = d.subscriber.Aggregates[d.partition.Aggregate].DecodeEvent(&recorded.Envelope)
		return err
	})
	if errors.Is(err, wire.ErrUnknownField) {
		return err
	}
	if err != nil {
		return consumers.DeadLetter(err)
	}

	// Another release may have stored the event.
	body, _ := recorded.Body.(proto.Message)
	isHandler := func(h subscriber.Handler) bool { return h.Event == codec.Name(body) }
	if body != nil && !slices.ContainsFunc(d.subscriber.On, isHandler) {
		return consumers.DeadLetter(runner.ErrNoHandler)
	}

	return d.subscriber.handle(ctx, d.queue, d.seek, recorded)
}

// attemptOf returns what becomes of a waiting event after a call.
func (d *dispatcher) attemptOf(waiting pgstore.Call, err error) *pgstore.Attempt {
	now := d.now()
	attempt := &pgstore.Attempt{Call: waiting, EndedAt: now, KeyResult: keyResultOf(err)}
	attempt.Record = nil
	if isDone(err) {
		return attempt
	}
	if errors.Is(err, errContinues) {
		attempt.RetryAt = now.Add(continuePause)
		return attempt
	}

	reason := d.subscriber.Aggregates[d.partition.Aggregate].Redact(err).Error()
	reason = strings.ToValidUTF8(reason[:min(len(reason), maxReasonBytes)], "")
	if reason == "" {
		reason = "an error without a text"
	}

	result := usercode.ResultOf(err)
	if result != usercode.Unavailable {
		attempt.ExpiresUpTo = now.Add(-d.subscriber.RetryFor)
	}

	remaining := waiting.Since.Add(d.subscriber.RetryFor).Sub(now)
	pause := backoff.Pause(minRetryPause, maxRetryPause, waiting.Attempts)
	switch {
	case result == usercode.DeadLetter:
	case result == usercode.Unavailable:
		attempt.RetryAt = now.Add(pause)
	case remaining > 0:
		attempt.RetryAt = now.Add(min(pause, remaining))
	default:
		reason = fmt.Sprintf("gave up after %v: %s", d.subscriber.RetryFor, reason)
	}

	attempt.Reason = reason
	d.logFailure(attempt)
	return attempt
}

// keyResultOf returns what the error of a call shows about the system that the event's key names.
func keyResultOf(err error) pgstore.KeyResult {
	switch {
	case err == nil, errors.Is(err, errContinues), errors.Is(err, errNoProgress):
		return pgstore.KeyWorked
	case errors.Is(err, errSkipped), usercode.ResultOf(err) == usercode.DeadLetter:
		return 0
	default:
		return pgstore.KeyFailed
	}
}

// logFailure logs a dead letter, and the first failure of an event.
func (d *dispatcher) logFailure(attempt *pgstore.Attempt) {
	log := d.subscriber.Log.With("consumer", d.subscriber.Name, "partition", d.partition.String(),
		"stream", attempt.Stream, "offset", attempt.Offset, "error", attempt.Reason)
	if attempt.RetryAt.IsZero() {
		log.Error("a subscriber has failed; the event's stream is dead-lettered")
	} else if !attempt.HasFailed {
		log.Warn("a subscriber has failed; the event's stream waits for a retry", "key", attempt.Key)
	}
}
