package jobqueue

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

func firstCall(key string) call {
	return call{Row: jobs.Row{Subject: jobs.Subject{Source: jobs.SourceEvents}, Key: key}}
}

func retryCall(key string) call {
	c := firstCall(key)
	c.isRetry = true
	return c
}

func TestRetriesGetHalfOfTheCalls(t *testing.T) {
	l := newLimits(Policy{Concurrency: 4, KeyConcurrency: 2}, map[string]call{"a": retryCall("shop")})
	assert.False(t, l.fits(retryCall("shop")), "a second retry of the key")
	assert.True(t, l.fits(firstCall("shop")))
	assert.True(t, l.fits(retryCall("bank")))
	assert.Equal(t, demand{calls: 3, bytes: maxRunningBytes, retryingKeys: []string{"shop"}}, l.demand())

	probe := firstCall("bank")
	probe.isProbe = true
	l.take(probe)
	assert.False(t, l.fits(retryCall("")), "a third retry or probe of the shard")
	assert.True(t, l.fits(firstCall("")))
	assert.True(t, l.demand().skipsRetries)
}

func TestASingleCallCanBeARetry(t *testing.T) {
	l := newLimits(Policy{Concurrency: 1, KeyConcurrency: 1}, nil)
	assert.True(t, l.fits(retryCall("shop")))

	l.take(firstCall("shop"))
	assert.False(t, l.fits(firstCall("bank")))
}

func TestRunningRecordsUseUpTheBytes(t *testing.T) {
	large := firstCall("")
	large.Record = make([]byte, 1000)
	l := newLimits(Policy{Concurrency: 4}, map[string]call{"a": large})
	assert.Equal(t, maxRunningBytes-1000, l.demand().bytes)
}
