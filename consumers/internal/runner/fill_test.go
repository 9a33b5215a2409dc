package runner

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestALaneWaitsForAFullBatchOnlyOnABacklog(t *testing.T) {
	r := &Runner{cfg: Config{Coalesces: true, BatchRecords: 10}}
	behind := func() *worker {
		w := &worker{runner: r, batchLimit: 10}
		w.mu.status.State = Live
		w.mu.status.End = 100
		w.mu.queue = make([]*kgo.Record, 9)
		return w
	}

	l := &lane{runner: r, lastApplied: time.Now()}
	drafted, wait := l.plan([]*worker{behind()}, l.lastApplied.Add(time.Millisecond))
	assert.Empty(t, drafted)
	assert.Equal(t, maxFillDelay-time.Millisecond, wait)

	for name, change := range map[string]func(*worker){
		"near the end of the log": func(w *worker) { w.mu.next.Offset = 90 },
		"the queue is full":       func(w *worker) { w.mu.full = true },
		"throttled":               func(w *worker) { w.batchLimit = 1 },
		"the sink fails":          func(w *worker) { w.mu.status.State = Retrying },
	} {
		w := behind()
		change(w)
		assert.False(t, w.isFilling(), name)
	}
}
