package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

const (
	// The pause between two attempts at a waiting record doubles from the minimum to the maximum.
	minRetryPause = time.Second
	maxRetryPause = 5 * time.Minute
	// A batch of retries has at most this many records, and about this many bytes in their values.
	retryBatchRecords = 256
	retryBatchBytes   = 8 << 20
	// retryHandlers is the number of concurrent calls of the handler for waiting records.
	retryHandlers = 16
	// retryPollInterval is how often an idle retry loop looks for records that are due.
	retryPollInterval = 500 * time.Millisecond
	// restFactor is how much longer the retry loop rests than it has spent on attempts without success. Such attempts
	// thus load the servers for at most a tenth of the time, unless they are so slow that maxRest applies.
	restFactor = 9
	maxRest    = 2 * time.Second
)

// runRetries attempts waiting records until the session stops.
func (s *session) runRetries(ctx context.Context) {
	// In an older state of the store, records wait that have been processed since.
	select {
	case <-s.verified:
	case <-s.stopping:
	case <-ctx.Done():
	}

	slots := make(chan struct{}, retryHandlers)
	var latest latestOutage
	for ctx.Err() == nil && !s.isStopping() {
		began := time.Now()
		attempted, stillWaiting, err := s.retryBatch(ctx, slots, &latest)
		s.check(ctx, retrying, cmp.Or(err, latest.problem()))

		switch {
		case err != nil:
			s.pause(ctx, maxErrorPause, nil)
		case attempted == 0:
			s.pause(ctx, retryPollInterval, s.stored)
		case stillWaiting > 0:
			wasted := time.Since(began) * time.Duration(stillWaiting) / time.Duration(attempted)
			s.pause(ctx, min(restFactor*wasted, maxRest), nil)
		}
	}
}

// retryBatch attempts the first record of some keys that are due, and stores the results. It returns the numbers of
// all these records and of those that must be attempted again.
func (s *session) retryBatch(
	ctx context.Context,
	slots chan struct{},
	latest *latestOutage,
) (attempted, stillWaiting int, err error) {
	readCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	records, err := s.cfg.Store.Due(readCtx, s.cfg.Now(), retryBatchRecords, retryBatchBytes)
	if err != nil || len(records) == 0 {
		return 0, 0, err
	}

	// In a restored database, records are due that have been dropped since.
	if s.cfg.CheckPause != nil {
		if err := s.cfg.CheckPause(readCtx); err != nil {
			return 0, 0, err
		}
	}

	results := make([]result, len(records))
	var attempts sync.WaitGroup
	for i := range records {
		attempts.Go(func() { results[i] = s.attempt(ctx, &records[i], slots, nil) })
	}

	attempts.Wait()

	now := s.cfg.Now()
	retried := make([]store.Retried, len(records))
	for i, record := range records {
		retried[i] = afterRetry(record, results[i], now, s.cfg.RetryFor)
		latest.observe(&record, results[i])
	}

	settleCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := s.lease.Settle(settleCtx, retried); err != nil {
		return 0, 0, err
	}

	if slices.ContainsFunc(retried, func(r store.Retried) bool { return r.Done || r.Dead }) {
		s.notifyChanged()
	}

	for i, r := range retried {
		switch {
		case r.Done:
			s.count(&r.Record, results[i].verdict)
		case r.Dead:
			s.count(&r.Record, dead)
		default:
			stillWaiting++
		}
	}

	return len(records), stillWaiting, nil
}

// afterRetry returns the state of a waiting record after an attempt that ended at the time now.
func afterRetry(record store.Record, attempted result, now time.Time, retryFor time.Duration) store.Retried {
	if attempted.verdict.isDone() {
		return store.Retried{Record: record, Done: true, DueAt: store.Immediately}
	}

	record.Tenant = cmp.Or(attempted.tenant, record.Tenant)
	record.Reason = attempted.reason.Error()
	if attempted.verdict == undecided {
		return store.Retried{Record: record, DueAt: now.Add(maxErrorPause)}
	}

	record.Attempts++
	deadline := record.Since.Add(retryFor)
	if attempted.verdict == waiting && now.Before(deadline) {
		pause := backoff.Pause(minRetryPause, maxRetryPause, record.Attempts-1)
		return store.Retried{Record: record, DueAt: now.Add(min(pause, deadline.Sub(now)))}
	}

	if attempted.verdict == waiting {
		record.Reason = fmt.Sprintf("gave up after %v: %s", retryFor, record.Reason)
	}

	record.Dead = true
	record.Since = now
	return store.Retried{Record: record, DueAt: store.Immediately}
}
