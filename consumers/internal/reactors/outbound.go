package reactors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Outbound describes an outbound topic: a topic that cqrsflow does not own, and to which a reactor publishes records.
type Outbound struct {
	// Topic is the name of the topic in Kafka.
	Topic string
	// Records returns new records for an event, without their topic and partition. If it returns an error, panics or
	// exceeds Timeout, the event and the later events of its stream are dead-lettered.
	Records RecordsFunc
	// LookUpSchemas is set instead of Records if the records need IDs from a schema registry. Each session calls it
	// before its first poll, so outside of any transaction. While it fails, the events wait as for a missing topic.
	LookUpSchemas func(context.Context, *serde.Client) (RecordsFunc, error)
	// Timeout (default 5 s) limits the time for decoding an event and calling Records.
	Timeout time.Duration
}

// RecordsFunc is the type of Outbound.Records.
type RecordsFunc func(*event.Recorded) ([]*kgo.Record, error)

// blockedLogInterval is how often the reactor logs that its outbound topic cannot be written.
const blockedLogInterval = time.Minute

// outboundTarget is the target that publishes to Config.Outbound.
type outboundTarget struct {
	reactor *Reactor
	// described is the topic at the start of the session, and checkedAt is when it was last compared with Kafka.
	described topicDescription
	checkedAt time.Time
	// recordsOf is nil until the schemas have been looked up.
	recordsOf RecordsFunc
}

// topicDescription is the state of an outbound topic in Kafka.
type topicDescription struct {
	foreigntopic.Topic
	// problem explains why the topic cannot be written. If it is not empty, Topic is zero.
	problem string
}

// openOutbound describes the outbound topic. It also succeeds if the topic cannot be written.
// The session then joins the group without polling, because the offsets of a group without members expire.
func (r *Reactor) openOutbound(ctx context.Context) (target, error) {
	o := &outboundTarget{reactor: r, checkedAt: time.Now(), recordsOf: r.cfg.Outbound.Records}
	var err error
	if o.described, err = o.describe(ctx); err != nil {
		return nil, fmt.Errorf("%s: %w", r, err)
	}

	return o, nil
}

// describe requests the state of the topic. Errors wrap event.ErrUnavailable.
func (o *outboundTarget) describe(ctx context.Context) (topicDescription, error) {
	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	topic, err := foreigntopic.Describe(ctx, o.reactor.cfg.Admin, o.reactor.Topic(), foreigntopic.Write)
	switch {
	case errors.Is(err, event.ErrConfig):
		return topicDescription{problem: err.Error()}, nil
	case err == nil && topic.Partitions == 0:
		err = fmt.Errorf("%w: the topic %s has no partitions yet", event.ErrUnavailable, o.reactor.Topic())
	}

	return topicDescription{Topic: topic}, err
}

func (o *outboundTarget) partitions() kadm.TopicsSet {
	var all kadm.TopicsSet
	for n := range o.described.Partitions {
		all.Add(o.reactor.Topic(), n)
	}

	return all
}

func (o *outboundTarget) unreadable() []string {
	if o.described.Unreadable || o.described.problem != "" {
		return []string{o.reactor.Topic()}
	}

	return nil
}

func (o *outboundTarget) await(ctx context.Context) error {
	cfg := &o.reactor.cfg
	problem := o.findProblem(ctx)
	if problem == "" {
		return o.checkUnchanged(ctx)
	}

	defer o.reactor.setBlocked(false)
	var loggedAt time.Time
	for ; problem != ""; problem = o.findProblem(ctx) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}

		// The error has no category, so the process does not wait for this reactor to become ready.
		o.reactor.recordFailure(errors.New(problem))
		o.reactor.setBlocked(true)
		if time.Since(loggedAt) >= blockedLogInterval {
			loggedAt = time.Now()
			cfg.Logger.Error("the outbound topic cannot be written; its events wait", "error", problem)
		}

		if backoff.Sleep(ctx, cfg.TopicCheckInterval) != nil {
			return context.Cause(ctx)
		}

		if err := o.checkUnchanged(ctx); err != nil {
			return err
		}
	}

	return nil
}

// findProblem returns why nothing can be published, or "". It looks up the schemas if that has not succeeded yet.
func (o *outboundTarget) findProblem(ctx context.Context) string {
	if o.described.problem != "" || o.recordsOf != nil {
		return o.described.problem
	}

	cfg := &o.reactor.cfg
	recordsOf, err := cfg.Outbound.LookUpSchemas(ctx, cfg.SchemaRegistry)
	if err != nil {
		return err.Error()
	}

	o.recordsOf = recordsOf
	return ""
}

// setBlocked sets Status.Blocked.
func (r *Reactor) setBlocked(blocked bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.status.Blocked = blocked
}

// checkUnchanged returns errTargetChanged if the topic was created, deleted or recreated, or if its partitions or ACLs
// have changed. It requests the topic's state at most once per Config.TopicCheckInterval.
func (o *outboundTarget) checkUnchanged(ctx context.Context) error {
	cfg := &o.reactor.cfg
	if time.Since(o.checkedAt) < cfg.TopicCheckInterval {
		return nil
	}

	current, err := o.describe(ctx)
	o.checkedAt = time.Now()
	switch {
	case err != nil: // If Kafka is unavailable, the next poll or transaction reports that.
		cfg.Logger.Debug("cannot check whether the outbound topic has changed", "error", err)
		return nil
	case current == o.described:
		return nil
	case current.problem != "": // The next session logs the problem.
	case o.described.problem == "" && current.ID != o.described.ID:
		cfg.Logger.Warn("the outbound topic was recreated; its earlier records are not published again",
			"topic", o.reactor.Topic())
	default:
		cfg.Logger.Info("the outbound topic has changed", "topic", o.reactor.Topic(), "partitions", current.Partitions)
	}

	return errTargetChanged
}

// batchBytes is unknown, because the Kafka user need not be able to read the settings of a foreign topic.
func (o *outboundTarget) batchBytes() int { return 0 }

func (o *outboundTarget) records(
	_ *record.Encoder, e *sourceEvent, _ selection,
) ([]*kgo.Record, error) {
	cfg := &o.reactor.cfg
	records, err := decodeAndCall(cfg, cmp.Or(cfg.Outbound.Timeout, defaultTimeout), e.Recorded, o.recordsOf)
	if err != nil {
		return nil, err
	}

	for _, rec := range records {
		// Records without a key could go to any partition. Those of one stream stay together, to keep their order.
		key := rec.Key
		if key == nil {
			key = []byte(e.Key())
		}

		rec.Topic = o.reactor.Topic()
		rec.Partition = topology.PartitionOf(key, o.described.Partitions)
	}

	return records, nil
}

func (o *outboundTarget) rejection(err error) error {
	kafkaErr, _ := errors.AsType[*kerr.Error](err)
	var explanation string
	switch kafkaErr {
	case kerr.MessageTooLarge, kerr.RecordListTooLarge:
		explanation = "it is larger than the topic's max.message.bytes, or than 1 MB"
	case kerr.InvalidRecord:
		explanation = "it has no key although the topic is compacted, or it has failed another check of the broker"
	case kerr.InvalidTimestamp:
		explanation = "its time is outside the range that the topic allows"
	default:
		return nil
	}

	return fmt.Errorf("%w: the topic %s rejects the event's record (%s): %s",
		event.ErrInvalid, o.reactor.Topic(), kafkaErr.Message, explanation)
}
