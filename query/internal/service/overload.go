package service

import (
	"fmt"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/pace"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// maxQueueTime is the longest expected wait with which a query is admitted. A query that got its connection just
// before its deadline would be canceled halfway, and the server's work for it would be lost.
const maxQueueTime = reads.ReadTimeout / 3

// The explanations of a refusal.
const (
	ownQueries = "You or your tenant have too many queries in progress."
	allQueries = "The server is overloaded: too many queries are waiting."
)

// queues counts the queries in progress for each key, such as a caller, and refuses those that would wait too long. It
// is safe for concurrent use.
type queues struct {
	// running is the number of a key's queries that need not wait.
	running int
	// detail explains a refusal to the caller.
	detail string

	mu    sync.Mutex
	byKey map[string]*queue // only for keys with queries in progress
}

// queue contains the queries in progress of one key.
type queue struct {
	length int
	meter  pace.Meter
	// finished counts the queries that have ended in this lap. wasBusy is true if queries have waited all the time.
	finished int
	wasBusy  bool
}

func newQueues(running int, detail string) *queues {
	return &queues{running: max(1, running), detail: detail, byKey: map[string]*queue{}}
}

// enter counts a query until leave is called. The empty key has no limit.
func (qs *queues) enter(key string) (leave func(), err error) {
	if key == "" {
		return func() {}, nil
	}

	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.byKey[key]
	if q == nil {
		q = &queue{}
		qs.byKey[key] = q
	}

	waiting := q.length - qs.running
	if expected := time.Duration(waiting) * q.meter.PerItem(); expected > maxQueueTime {
		return nil, tooManyQueries(qs.detail, fmt.Errorf("%d queries of %s are waiting, and would take %v",
			waiting, key, expected.Round(time.Millisecond)))
	}

	q.length++
	return func() { qs.leave(key, q) }, nil
}

func tooManyQueries(detail string, cause error) error {
	return &readoptions.Failure{Category: event.ErrUnavailable, Detail: detail, Cause: cause}
}

func (qs *queues) leave(key string, q *queue) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if q.meter.IsLapOver() {
		if !q.wasBusy {
			q.finished = 0
		}

		q.meter.EndLap(float64(q.finished))
		q.finished = 0
		q.wasBusy = true
	}

	q.finished++
	q.length--
	q.wasBusy = q.wasBusy && q.length >= qs.running
	if q.length == 0 {
		delete(qs.byKey, key)
	}
}
