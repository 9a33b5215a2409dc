package processor

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
)

// A topic's max.message.bytes can be too low for Config.EventBytes. Kafka then refuses a batch, and would refuse it in
// every further attempt. So the worker looks up the limit, and observes it for all topics of that log: batches and
// pages get smaller, outcomes and snapshot rounds leave out large states, and a command with a large event is rejected.

const (
	// sizeLimitAge is how long a worker observes a limit. It thus notices when an operator has raised the limit.
	sizeLimitAge = 10 * time.Minute
	// minSizeLimit is the lowest limit that a worker observes. It has room for an outcome without its optional parts.
	minSizeLimit = 16 << 10
)

// sizeLimit is the size of the largest batch that all topics of a log accept.
type sizeLimit struct {
	bytes int
	until time.Time
}

// producerBatchBytes is the size of the largest batch that a worker sends if it knows no limit.
func (c *Config) producerBatchBytes() int { return max(1<<20, c.EventBytes+kafkaclient.RecordOverhead) }

// observeSizeLimit applies the size limit of a partition's log, if there is one, to the partition and the transaction.
func (t *transaction) observeSizeLimit(part *partition) {
	limit, isKnown := t.w.sizeLimits[part.typ.Name]
	if isKnown && time.Now().After(limit.until) {
		delete(t.w.sizeLimits, part.typ.Name)
		isKnown = false
	}

	part.limits.eventBytes = t.w.p.cfg.EventBytes
	part.limits.pageBytes = 0
	if isKnown {
		bodyBytes := max(limit.bytes-kafkaclient.RecordOverhead, limit.bytes/2)
		part.limits.eventBytes = min(part.limits.eventBytes, bodyBytes)
		part.limits.pageBytes = bodyBytes
		t.kafka.LimitBatches(limit.bytes)
	}
}

// learnSizeLimit reports whether Kafka has refused records of the partitions for their size. If so, it sets the size
// limit of their log. If the topics' settings cannot be read, or do not explain the refusal, it halves the limit.
func (w *worker) learnSizeLimit(ctx context.Context, failure error, written ...*ownedPartition) bool {
	refused, isRefused := errors.AsType[*txn.RecordError](failure)
	if !isRefused || !kafkaclient.IsTooLarge(refused) {
		return false
	}

	for _, owned := range written {
		topics := owned.part.topics
		outputs := []string{topics.Events, topics.Outcomes, topics.Snapshots, topics.DeadLetters}
		if !slices.Contains(outputs, refused.Topic) {
			continue
		}

		log := owned.part.typ.Name
		tried := cmp.Or(w.sizeLimits[log].bytes, w.p.cfg.producerBatchBytes())
		limit := tried / 2
		if configured := w.p.sizeLimits(ctx, outputs); len(configured) > 0 && slices.Min(configured) < tried {
			limit = slices.Min(configured)
		}

		w.sizeLimits[log] = sizeLimit{bytes: max(limit, minSizeLimit), until: time.Now().Add(sizeLimitAge)}
		w.log.Warn("Kafka has refused records for their size, so large states are left out and commands with large "+
			"events are rejected; raise max.message.bytes of the topics, or lower processor.event_bytes",
			"topic", refused.Topic, "limit", w.sizeLimits[log].bytes)
		return true
	}

	return false
}

// sizeLimits returns the values of max.message.bytes of those topics whose settings can be read.
func (p *Processor) sizeLimits(ctx context.Context, topics []string) []int {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.TransactionTimeout/2)
	defer cancel()
	return slices.Collect(maps.Values(kafkaclient.SizeLimits(ctx, p.admin, topics...)))
}
