package publisher

import (
	"fmt"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/pace"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
)

// backlog estimates how long a new command would wait for its outcome. It counts in offsets, so it includes the
// commands of other senders, up to the last command that this process has published.
//
// A processor serves its partitions in turns, and one partition can stand still for seconds while the processor is
// busy. So the pace is measured over all partitions that are behind, and is shared equally among them.
type backlog struct {
	mu     sync.Mutex
	queues map[queueKey]*queue
	meter  pace.Meter
	// demand is the number of commands that were waiting at the start of the lap, less those refused since.
	demand int64
}

// queueKey identifies a partition of a commands topic.
type queueKey struct {
	log       string
	partition int32
}

// queue contains the undecided commands of a partition.
type queue struct {
	// unstored is the number of commands that are on their way to the broker.
	unstored int64
	// start and end are the offsets of the stored commands. hasStart is false until start is known.
	start, end int64
	hasStart   bool
	// startOfLap and lengthOfLap are start and length at the beginning of the lap.
	startOfLap, lengthOfLap int64
}

func (q *queue) length() int64 { return max(0, q.end-q.start) + q.unstored }

// setStart sets the offset of the oldest undecided command.
func (q *queue) setStart(offset int64) {
	if !q.hasStart {
		q.startOfLap = offset
		q.hasStart = true
	}

	q.start = offset
}

// queue returns the queue of a partition. The caller must hold b.mu.
func (b *backlog) queue(key queueKey) *queue {
	if b.queues[key] == nil {
		b.queues[key] = &queue{}
	}

	return b.queues[key]
}

// check returns a *transport.OverloadError if the outcome of a new command would not arrive within the wait.
func (b *backlog) check(key queueKey, wait time.Duration) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	perCommand := b.meter.PerItem()
	if perCommand == 0 {
		return nil
	}

	own := b.queue(key).length()
	var ahead int64
	for _, q := range b.queues {
		ahead += min(q.length(), own)
	}

	expected := time.Duration(ahead) * perCommand
	if expected <= wait {
		return nil
	}

	b.demand--
	const precision = 100 * time.Millisecond
	return &transport.OverloadError{
		Reason: fmt.Sprintf("the outcome could take %v, but the sender waits %v",
			expected.Round(precision), wait.Round(precision)),
		Excess: expected - wait,
	}
}

// addUnstored changes the number of commands that are on their way to the broker.
func (b *backlog) addUnstored(key queueKey, delta int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queue(key).unstored += delta
}

// stored records that the broker has stored a command at an offset.
func (b *backlog) stored(key queueKey, offset int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queue(key)
	q.end = offset + 1
	if !q.hasStart {
		q.setStart(offset)
	}
}

// decided records that the command at an offset has an outcome.
func (b *backlog) decided(key queueKey, offset int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.meter.IsLapOver() {
		b.endLap()
	}

	b.queue(key).setStart(offset + 1)
}

// endLap measures the pace. The processors were busy if a partition has advanced, but has not finished the commands
// that were waiting at the beginning of the lap. A partition without an owner does not advance, so a takeover does not
// count as a slow pace. The caller must hold b.mu.
func (b *backlog) endLap() {
	var progress float64
	var waiting int64
	wasBusy := false
	for _, q := range b.queues {
		decided := max(0, q.start-q.startOfLap)
		wasBusy = wasBusy || (decided > 0 && decided < q.lengthOfLap)
		progress += float64(min(decided, q.lengthOfLap))
		q.startOfLap = q.start
		q.lengthOfLap = q.length()
		waiting += q.length()
	}

	if !wasBusy {
		progress = 0
	}

	// A processor finishes all commands that it has fetched before it fetches more. While commands arrive faster than
	// they are decided, a new one can thus be overtaken by as many commands of other partitions as are ahead of it.
	// The rest of the factor is a margin, because the backlog then stays at the limit while the pace varies.
	const overloadFactor = 2.5
	if waiting > b.demand {
		progress /= overloadFactor
	}

	b.demand = waiting
	b.meter.EndLap(progress)
}
