package runner

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// window is the beginning of a queue, limited to the size of a batch.
type window struct {
	records []*kgo.Record
	// through is the offset up to which the window is complete. The partition has no other unread records before it.
	through int64
	// peeked has the result of reader.peek for each record. Only an ordered lane sets it.
	peeked []peekedRecord
}

type peekedRecord struct {
	at      time.Time
	verdict verdict
}

func (w *window) peekAll(r *reader) {
	w.peeked = make([]peekedRecord, len(w.records))
	for i, rec := range w.records {
		w.peeked[i].at, w.peeked[i].verdict = r.peek(rec)
	}
}

// minConcurrentRecords is the size from which a window is worth a goroutine.
const minConcurrentRecords = 500

// eachWindow calls f with the index of each window, and for large windows concurrently. An ordered read model has only
// one lane, which would otherwise decode all partitions on one core. f must use only the worker of its window.
func eachWindow(windows []window, f func(i int)) {
	var large sync.WaitGroup
	defer large.Wait()
	for i, next := range windows {
		if len(next.records) >= minConcurrentRecords && i < len(windows)-1 {
			large.Go(func() { f(i) })
		} else {
			f(i)
		}
	}
}
