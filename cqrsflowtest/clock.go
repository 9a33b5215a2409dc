package cqrsflowtest

import (
	"sync/atomic"
	"testing"
	"time"
)

// clock is the real time plus an offset that only grows. The zero value shows the real time.
type clock struct {
	offset atomic.Int64 // a time.Duration
}

func (c *clock) now() time.Time { return c.shift(time.Now()) }

func (c *clock) shift(t time.Time) time.Time { return t.Add(time.Duration(c.offset.Load())) }

// Now returns the system's time: the real time plus all durations that were passed to [Advance]. Use it instead of
// time.Now for the times in commands.
func Now(t testing.TB) time.Time {
	t.Helper()
	return Start(t).clock.now()
}

// Advance moves the system's time forward by d, which must not be negative. The clock keeps running afterwards.
//
// Commands that are sent after Advance has returned get the new time, as their recorded time and in their handlers.
// Deadlines, schedules and the retries of inbound records notice the new time within a second or two; use [Await] to
// wait for their effects. Timeouts, access tokens, the tickers of workers and time.Now are not affected.
//
// All tests of the package share the clock, and it never moves back. So a test that calls Advance must not run in
// parallel with tests that depend on the time, and all tests should compute their times from [Now].
//
// The clock also determines when the events of subscribers are retried, and when their RetryFor and that of an inbound
// topic ends.
func Advance(t testing.TB, d time.Duration) {
	t.Helper()
	if d < 0 {
		t.Fatalf("cqrsflowtest: cannot move the time back by %v; compute the times of a test from cqrsflowtest.Now", -d)
	}

	Start(t).clock.offset.Add(int64(d))
}
