package engine

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/merge"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

const (
	// intakeHandlers is the number of concurrent calls of the handler for new records.
	intakeHandlers = 64
	// maxWindowWait is how long the intake waits for its first record before it looks for that record's problem.
	maxWindowWait = time.Second
	// maxOutage is how long an owner keeps the lease while it cannot reach Kafka. Another process may be able to.
	maxOutage = time.Minute
)

// intake reads new records and attempts them. It belongs to one goroutine.
type intake struct {
	*session
	client *kgo.Client
	// reader is nil until the progress is known.
	reader *merge.Reader
	// committed is the progress in the store.
	committed store.Progress
	// reachedKafka is when Kafka last responded.
	reachedKafka time.Time

	window window
	// postponed is the number of postponed records in a row before the window (outage.go).
	postponed int
	// lastTurn is the turn of the last started record without a key.
	lastTurn *turn
	slots    chan struct{}
	attempts sync.WaitGroup
}

// runIntake repeats the steps in the package documentation, until ctx ends or a stopping session has committed all
// started records.
func (s *session) runIntake(ctx context.Context) {
	client, err := kafkaclient.New(s.cfg.Kafka...)
	if err != nil {
		s.cfg.Log.Error("cannot create the Kafka client of an inbound topic", "error", err)
		s.abort()
		return
	}
	defer client.Close()

	in := &intake{
		session:      s,
		client:       client,
		reachedKafka: time.Now(),
		window:       window{lastOfKey: map[string]*entry{}},
		slots:        make(chan struct{}, intakeHandlers),
	}
	defer in.attempts.Wait()

	failures := 0
	for ctx.Err() == nil && (!s.isStopping() || in.window.started > 0) {
		if in.step(ctx) {
			failures = 0
			continue
		}

		_ = backoff.Wait(ctx, minErrorPause, maxErrorPause, failures) // the loop checks ctx
		failures++
	}
}

// step runs each step once, and reports whether all have succeeded. Records that have been read are processed even
// while reading fails.
func (in *intake) step(ctx context.Context) bool {
	var readErr, startErr error
	if in.isStopping() || in.window.isFull() {
		in.awaitFirst(ctx)
	} else {
		readErr = in.read(ctx)
		in.check(ctx, reading, readErr)
	}

	if !in.isStopping() {
		startErr = in.start(ctx)
	}

	storeErr := errors.Join(startErr, in.commit(ctx))
	in.check(ctx, committing, storeErr)
	in.check(ctx, attempting, in.postponeBlocked())
	return readErr == nil && storeErr == nil
}

// read adds records to the window.
func (in *intake) read(ctx context.Context) error {
	err := in.fill(ctx)
	if !errors.Is(err, event.ErrUnavailable) {
		in.reachedKafka = time.Now()
	} else if time.Since(in.reachedKafka) > maxOutage {
		in.abort()
	}

	// The reader may be ahead of the stored progress. So open decides whether that progress is affected, as soon as
	// the records that have been read are committed.
	hasGap := errors.Is(err, merge.ErrReplaced) || errors.Is(err, merge.ErrOutOfRange)
	if hasGap && len(in.window.entries) == 0 {
		in.reader = nil
	}

	return err
}

func (in *intake) fill(ctx context.Context) error {
	if in.reader == nil {
		if err := in.open(ctx); err != nil {
			return err
		}
	}

	if in.takeFetched() {
		return nil
	}

	err := in.reader.Fetch(ctx)
	in.takeFetched()
	return err
}

// takeFetched moves records from the reader into the window, and reports whether that has filled the window.
func (in *intake) takeFetched() (isFull bool) {
	for !in.window.isFull() {
		record := in.reader.Next()
		if record == nil {
			return false
		}

		in.window.add(in.cfg.Name, in.committed, record)
	}

	return true
}

// awaitFirst waits a while for the first record of the window.
func (in *intake) awaitFirst(ctx context.Context) {
	if in.window.started == 0 {
		return
	}

	select {
	case <-in.window.entries[0].finished:
	case <-time.After(maxWindowWait):
	case <-ctx.Done():
	}
}

// start starts a goroutine for each new record. It never runs during a commit, so a record that is not done is either
// still in the window, or in the store.
func (in *intake) start(ctx context.Context) error {
	added := in.window.entries[in.window.started:]
	if len(added) == 0 {
		return nil
	}

	keys := make([]string, len(added))
	for i, e := range added {
		keys[i] = e.key
	}

	queryCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	waitingKeys, err := in.cfg.Queue.WaitingKeys(queryCtx, keys)
	if err != nil {
		return err
	}

	known, err := in.withJobs(queryCtx, added)
	if err != nil {
		return err
	}

	for _, e := range added {
		in.window.started++
		if known[e] {
			e.result = result{verdict: skipped}
			close(e.finished)
			continue
		}

		previous := in.window.lastOfKey[e.key]
		in.window.lastOfKey[e.key] = e
		if waitingKeys[e.key] {
			e.result = result{verdict: waiting}
			close(e.finished)
			continue
		}

		var ownTurn *turn
		if len(e.record.Kafka.Key) == 0 {
			ownTurn = in.lastTurn.next()
			in.lastTurn = ownTurn
		}

		in.attempts.Go(func() {
			e.result = in.process(ctx, e, previous, ownTurn)
			close(e.finished)
			ownTurn.end()
		})
	}

	return nil
}

// withJobs returns the entries whose records are dropped, or are read again and still have their jobs. After a failover
// of PostgreSQL, a dropped record can be read again without having ReadAgain.
func (in *intake) withJobs(ctx context.Context, entries []*entry) (map[*entry]bool, error) {
	ledger, err := in.cfg.Queue.Ledger(ctx)
	if err != nil {
		return nil, err
	}

	hasDrops := ledger.HasDrops()
	known := map[*entry]bool{}
	readAgain := map[string]*entry{}
	for _, e := range entries {
		if !hasDrops && !e.record.ReadAgain {
			continue
		}

		id := jobs.NewID(in.cfg.Name, e.record.Identity())
		if ledger.DropOf(id) != nil {
			known[e] = true
		} else if e.record.ReadAgain {
			readAgain[string(id)] = e
		}
	}

	existing, err := in.cfg.Queue.Existing(ctx, slices.Collect(maps.Keys(readAgain)))
	for id := range existing {
		known[readAgain[id]] = true
	}

	return known, err
}

// process attempts a record after the previous record of its key, which may be nil. It repeats an undecided attempt
// until the record is postponed, or ctx ends. It runs in the record's goroutine.
func (in *intake) process(ctx context.Context, e, previous *entry, turn *turn) result {
	if previous != nil {
		<-previous.finished
		if previous.result.verdict == undecided {
			return previous.result
		}
		if !previous.result.verdict.isDone() {
			return result{verdict: waiting}
		}
	}

	began := time.Now()
	for failures := 0; ; failures++ {
		attempted := in.attempt(ctx, &e.record, in.slots, turn)
		if attempted.verdict != undecided {
			return attempted
		}

		if ctx.Err() == nil && e.mayPostpone.Load() && time.Since(began) >= postponeAfter {
			attempted.verdict = waiting
			return attempted
		}

		e.blockedBy.Store(&attempted.reason)
		if backoff.Wait(ctx, minErrorPause, outcomeTimeout/3, failures) != nil {
			return attempted
		}
	}
}

// commit stores the progress up to the first record that is not decided.
func (in *intake) commit(ctx context.Context) error {
	if in.reader == nil {
		return nil
	}

	decided := in.window.decided()
	positions := in.window.positionsAfter(len(decided), in.reader.Positions())
	if slices.Equal(positions, in.committed.Positions) {
		return nil
	}

	now := in.cfg.Queue.Now()
	var unfinished []jobs.Row
	for _, e := range decided {
		if e.result.verdict.isDone() {
			continue
		}

		job := e.record.Job(in.cfg.Name, now)
		if e.result.reason != nil {
			attempted := e.result.applyTo(&job)
			job = job.After(attempted, now, in.cfg.RetryFor)
		}

		unfinished = append(unfinished, job)
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := in.lease.Commit(ctx, positions, unfinished); err != nil {
		return err
	}

	for _, e := range decided {
		in.count(e.record.Kafka.Partition, e.record.Kafka.Offset, e.result.verdict)
		in.postponed = postponedAfter(in.postponed, e)
	}

	in.committed.Positions = positions
	in.notifyChanged()
	in.window.remove(len(decided))
	if len(unfinished) > 0 {
		select {
		case in.stored <- struct{}{}:
		default:
		}
	}

	return nil
}
