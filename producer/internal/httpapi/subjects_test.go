package httpapi

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/base/share"
)

func TestSubjectsAreLimitedForEachCaller(t *testing.T) {
	var limiter subjectLimiter
	ada := share.Holder{Caller: "ada"}
	now := time.Now()

	assert.Zero(t, limiter.take(ada, 1000, now))
	assert.Zero(t, limiter.take(ada, 1000, now))
	assert.Equal(t, 2*time.Second, limiter.take(ada, 1000, now))
	assert.Zero(t, limiter.take(share.Holder{Caller: "bob"}, 12_000, now), "the processor explains its own limit")
	assert.Zero(t, limiter.take(ada, 1000, now.Add(2*time.Second)), "a rejected command must not count")

	limiter.take(ada, 11, now.Add(time.Minute))
	assert.Len(t, limiter.busyUntil, 1, "idle callers must be removed")
}
