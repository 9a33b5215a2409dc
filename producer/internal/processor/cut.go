package processor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/topology"
)

// A cut is a position in a partition's log between two commands. A follower loads the log from one cut to the next.
//
// While the owner writes, the end offsets of the topics are no cut: they can include only some events of a command, or
// its events without its outcome. But all records of a transaction are written before its offset is committed. So end
// offsets that are read after the group's offset include all records of the commands before that offset.
type cut struct {
	bounds
	// stable contains the last stable offsets, which were read before the group's offset.
	stable map[string]int64
	// observedAt is a time before any of the offsets was read.
	observedAt time.Time
	info       topicInfo
	recovery   *topology.Recovery
}

// isReadableAt reports whether all transactions before the end of c had ended at the time of a later cut.
func (c *cut) isReadableAt(later *cut) bool {
	for topic, end := range c.end {
		if later.stable[topic] < end {
			return false
		}
	}

	return true
}

// observation contains the offsets of all partitions. Followers share it, so that the number of requests does not grow
// with the number of partitions.
type observation struct {
	began time.Time
	// The offsets are read in the order of these fields.
	starts, stable kadm.ListedOffsets
	committed      kadm.OffsetResponses
	ends           kadm.ListedOffsets
	// groupErr is the error of reading committed. listErr explains offsets that are missing in the other fields.
	groupErr, listErr error
}

// followedTopics returns the topics of a log that a follower reads.
func followedTopics(topics topology.Topics) []string {
	return []string{topics.Events, topics.Outcomes, topics.Snapshots}
}

// observe reads the offsets of all logs.
func (p *Processor) observe(ctx context.Context) *observation {
	var topics []string
	for _, typ := range p.cfg.Types {
		topics = append(topics, followedTopics(topology.TopicsOf(p.cfg.Prefix, typ.Name))...)
	}

	admin := kadm.NewClient(p.admin)
	o := &observation{began: time.Now()}
	var startsErr, stableErr, endsErr error
	o.starts, startsErr = admin.ListStartOffsets(ctx, topics...)
	o.stable, stableErr = admin.ListCommittedOffsets(ctx, topics...)
	o.committed, o.groupErr = admin.FetchOffsets(ctx, p.cfg.group)
	o.ends, endsErr = admin.ListEndOffsets(ctx, topics...)
	o.listErr = errors.Join(startsErr, stableErr, endsErr)
	return o
}

// errNoCut is the error for a partition that is in its first transaction.
var errNoCut = fmt.Errorf("%w: the partition's owner has not committed an offset yet", event.ErrUnavailable)

// cutOf returns the offsets of one partition as a cut. Errors wrap event.ErrUnavailable.
func (o *observation) cutOf(topics topology.Topics, number int32) (*cut, error) {
	committed, hasOffset := o.committed.Lookup(topics.Commands, number)
	if err := errors.Join(o.groupErr, committed.Err); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("%w: read the offset of the group: %w", event.ErrUnavailable, err)
	}

	c := &cut{observedAt: o.began, bounds: bounds{committed: -1}}
	if hasOffset {
		c.committed = committed.At
	}

	var err error
	names := followedTopics(topics)
	if c.start, err = partitionlog.OffsetsOf(o.starts, o.listErr, number, names); err != nil {
		return nil, err
	}
	if c.stable, err = partitionlog.OffsetsOf(o.stable, o.listErr, number, names); err != nil {
		return nil, err
	}
	if c.end, err = partitionlog.OffsetsOf(o.ends, o.listErr, number, names); err != nil {
		return nil, err
	}

	// Later snapshots could include commands after the cut.
	c.end[topics.Snapshots] = c.stable[topics.Snapshots]

	// If nothing was written during the observation and no transaction was open, the ends are a cut by themselves. So a
	// partition whose committed offset has expired can be followed, too.
	c.endsAtCommitted = !c.isReadableAt(c)
	if c.endsAtCommitted && c.committed < 0 {
		return nil, errNoCut
	}

	return c, nil
}

// abandonRead ends a follower's read that makes no progress, because a worker may be waiting for the store. The cut was
// readable, so the partition must have got a new leader, which is behind or has lost data.
func abandonRead(context.Context) error {
	return fmt.Errorf("%w: the broker does not return records that it has reported as stable", event.ErrUnavailable)
}
