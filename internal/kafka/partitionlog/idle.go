package partitionlog

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// If a consumer drops the last records of a partition, no later record reveals the gap. So a Poller compares its
// positions with the ends of the logs.

const (
	// idleInterval is the time between two checks while no partition is behind. It is long, because an idle system
	// should make few requests.
	idleInterval = 30 * time.Second
	// recheckInterval is the time until the first check, and until the next one if a partition is behind.
	recheckInterval = 5 * time.Second
)

// idleCheck contains the position of a partition and its last stable offset, at the time of a check.
type idleCheck struct{ next, stable int64 }

// watchIdle checks the partitions until ctx ends.
func (p *Poller) watchIdle(ctx context.Context) {
	for wait := recheckInterval; backoff.Sleep(ctx, wait) == nil; {
		p.closeUnusedClient()
		wait = idleInterval
		if p.checkIdle(ctx) {
			wait = recheckInterval
		}
	}
}

// checkIdle requests a detour for each partition that was behind at the last check, and has not moved since. It reports
// whether a partition is behind now, or whether there is no partition yet.
func (p *Poller) checkIdle(ctx context.Context) (needsRecheck bool) {
	topics := slices.Clone(p.wholeTopics)
	p.mu.Lock()
	for key := range p.positions {
		topics = append(topics, key.topic)
	}
	p.mu.Unlock()
	if len(topics) == 0 {
		return true
	}

	slices.Sort(topics)
	ctx, cancel := context.WithTimeout(ctx, recheckInterval)
	defer cancel()
	// A partition that cannot be listed is not checked this time. The consumer reports outages.
	ends, _ := kadm.NewClient(p.consumer.Client).ListCommittedOffsets(ctx, slices.Compact(topics)...)

	p.mu.Lock()
	defer p.mu.Unlock()
	for _, topic := range p.wholeTopics {
		for number := range ends[topic] {
			p.positionLocked(topicPartition{topic, number})
		}
	}

	isBusy := p.consumer.BufferedFetchRecords() > 0 // the caller is behind, not the consumer
	for key, pos := range p.positions {
		last := pos.lastCheck
		pos.lastCheck = idleCheck{}
		end, isListed := ends.Lookup(key.topic, key.number)
		if !isListed || end.Err != nil || end.Offset <= pos.next.Offset || pos.isQueued || p.isPaused(key) {
			continue
		}

		needsRecheck = true
		pos.lastCheck = idleCheck{next: pos.next.Offset, stable: end.Offset}
		if isBusy || last.next != pos.next.Offset || last.stable <= last.next {
			continue
		}

		consumerAt := pos.next.Offset
		if !pos.isFetched { // the detour returns no records, so the consumer must read them again
			consumerAt = mustSeek
		}

		p.enqueueLocked(pos, consumerAt, 0)
		p.wake()
	}

	return needsRecheck
}
