package jobs

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestAfterAnAttempt(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	errDown := errors.New("down")
	after := func(delay time.Duration) Result {
		return Result{Failed, fmt.Errorf("charge: %w", consumers.RetryAfter(delay, errDown))}
	}
	for name, tc := range map[string]struct {
		result           Result
		waited, retryFor time.Duration
		// pause is 0 if the job dies.
		pause time.Duration
	}{
		"a permanent error":          {Result{Permanent, errDown}, 0, 0, 0},
		"RetryFor has ended":         {Result{Failed, errDown}, time.Minute, time.Minute, 0},
		"RetryFor is about to end":   {Result{Failed, errDown}, time.Minute, 62 * time.Second, 2 * time.Second},
		"no RetryFor":                {Result{Failed, errDown}, time.Minute, 0, time.Minute},
		"an outage":                  {Result{Unavailable, errDown}, time.Minute, time.Second, time.Minute},
		"after an operator's retry":  {Result{Failed, errDown}, 0, time.Hour, MinPause},
		"a delay beyond RetryFor":    {after(time.Hour), 0, time.Minute, 0},
		"a delay":                    {after(time.Minute), 0, time.Hour, time.Minute},
		"a delay after RetryFor":     {after(time.Hour), time.Hour, time.Minute, 0},
		"a delay in the past":        {after(-time.Hour), 0, 0, MinPause},
		"a delay that is too long":   {after(1000 * time.Hour), 0, 0, maxDelay},
		"more work after a long try": {Result{Verdict: Continued}, time.Hour, time.Minute, ContinuePause},
	} {
		t.Run(name, func(t *testing.T) {
			job := Row{State: Waiting, Attempts: 20, Since: now.Add(-tc.waited)}.After(tc.result, now, tc.retryFor)
			require.Equal(t, tc.pause == 0, job.State == Dead)
			if tc.pause > 0 {
				assert.Equal(t, tc.pause, job.RetryAt.Sub(now))
			}
		})
	}
}

func TestAJobContinuesSoonAfterAReleaseMismatch(t *testing.T) {
	began := time.Unix(1_000_000, 0)
	job := Row{State: Waiting, Since: began}
	for now := began; now.Before(began.Add(30 * time.Second)); now = job.RetryAt {
		job = job.After(Result{Unavailable, wire.ErrReleaseMismatch}, now, time.Second)
		require.Equal(t, Waiting, job.State)
		require.LessOrEqual(t, job.RetryAt.Sub(now), 8*time.Second)
	}
}

func TestKeyHealth(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	observe := func(health KeyHealth, calls int, verdict Verdict, attempts int, at time.Time) (fails bool) {
		job := Row{Subject: Subject{Source: SourceEvents}, Key: "provider", Attempts: attempts}
		for range calls {
			fails = health.Observe(job, verdict, at) == KeyFails || fails
		}

		return fails
	}

	assert.False(t, observe(KeyHealth{}, 2, Failed, 0, now))
	assert.True(t, observe(KeyHealth{}, 3, Failed, 0, now))
	assert.False(t, observe(KeyHealth{}, 10, Failed, 1, now), "retries say nothing new")

	health := KeyHealth{}
	observe(health, 60, Succeeded, 0, now)
	assert.False(t, observe(health, 16, Failed, 0, now.Add(time.Minute)), "60 of 76 calls have succeeded")
	assert.True(t, observe(health, 1, Failed, 1, now.Add(6*time.Minute)), "nothing has succeeded for a long time")

	observe(health, 10_000, Succeeded, 0, now)
	assert.True(t, observe(health, maxKeySuccesses+1, Failed, 0, now), "the outage of a busy key")
}
