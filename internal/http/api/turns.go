package api

import (
	"context"
	"hash/crc32"
	"time"

	"golang.org/x/sync/semaphore"
)

// turns limits the live queries that are run again at the same time. Callers take turns, so that one with many slow queries does not hold up
// the others. It is safe for concurrent use.
type turns struct {
	all *semaphore.Weighted
	// callers limit how many of a caller's runs are waiting for all, or have it. Callers whose names have the same hash share one.
	callers [256]*semaphore.Weighted
}

// maxRest limits the pause after a turn.
const maxRest = time.Second

func newTurns(n int) *turns {
	t := &turns{all: semaphore.NewWeighted(int64(max(1, n)))}
	for i := range t.callers {
		t.callers[i] = semaphore.NewWeighted(int64(max(1, n-1)))
	}
	return t
}

// take waits for a turn. end passes it on after as long again as it was used, so that live queries leave time to the rest of the system, however many are due.
func (t *turns) take(ctx context.Context, caller string) (end func(), err error) {
	own := t.callers[crc32.ChecksumIEEE([]byte(caller))%uint32(len(t.callers))]
	if err := own.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	if err := t.all.Acquire(ctx, 1); err != nil {
		own.Release(1)
		return nil, err
	}
	began := time.Now()
	return func() {
		time.AfterFunc(min(time.Since(began), maxRest), func() {
			t.all.Release(1)
			own.Release(1)
		})
	}, nil
}
