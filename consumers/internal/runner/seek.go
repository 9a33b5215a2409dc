package runner

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/topology"
)

// seeker is a partition during a seek.
type seeker struct {
	partition readmodel.Partition
	session   OnceSession
	// point is where the partition would continue without the seek.
	point resumePoint
	// position is the same for package seek.
	position seek.Position
	// unhandled are the stored events that the subscriber has read, but not handled.
	unhandled Unhandled
}

// Seek moves the checkpoints of a sink with Config.Once, or only plans that. No process may run the sink.
//
// The seek takes effect when the offsets of the consumer group are committed, which Kafka accepts only while the group
// has no members. The checkpoints are stored afterwards. They contain the number of the seek, so a batch that a frozen
// former owner has begun fails with wire.ErrFenced, even if the seek has returned to that batch's offset.
func Seek(ctx context.Context, cfg Config, client *kgo.Client, request seek.Request) (operator.SeekPlan, error) {
	r, err := New(cfg)
	if err != nil {
		return operator.SeekPlan{}, err
	}

	seekers, err := r.openForSeek(ctx, client)
	if err != nil {
		return operator.SeekPlan{}, err
	}

	positions := make([]seek.Position, len(seekers))
	for i, s := range seekers {
		positions[i] = s.position
	}

	log := seek.Log{Client: client}
	plan, err := log.Plan(ctx, request, positions)
	if err != nil {
		return plan, err
	}

	var offsets kadm.Offsets
	var moved []*seeker
	for _, move := range plan.Moves {
		i := seek.IndexOf(positions, move.Topic, move.Partition)
		offsets.Add(seekers[i].moveTo(request, move.To))
		moved = append(moved, seekers[i])
	}

	if !request.Execute {
		return plan, nil
	}

	if err := log.Commit(ctx, r.cfg.group(), offsets); err != nil {
		return plan, err
	}

	plan.Executed = true
	for _, s := range moved {
		if _, err := moveCheckpoint(ctx, s.session, s.partition, s.point); err != nil {
			plan.Note("PostgreSQL does not have the new position yet, so it is stored when the subscriber is "+
				"resumed: %v.", err)
			break
		}

		if err := r.storeAsJobs(ctx, s); err != nil {
			plan.Note("Warning: some events of %s are not jobs yet, and cannot be dropped: %v.", s.partition, err)
		}
	}

	return plan, nil
}

// Doubt returns the problem with which a sink with Config.Once would wait for a seek if it ran, or "".
func Doubt(ctx context.Context, cfg Config, client *kgo.Client) (string, error) {
	r, err := New(cfg)
	if err != nil {
		return "", err
	}

	seekers, err := r.openForSeek(ctx, client)
	for _, s := range seekers {
		if s.point.doubt != "" {
			return r.describeDoubt(s.partition, s.point), nil
		}
	}

	return "", err
}

// openForSeek returns all partitions. Their sessions are not started, so they need not be closed.
func (r *Runner) openForSeek(ctx context.Context, client *kgo.Client) ([]*seeker, error) {
	r.client = client
	r.kafka = kafka{adm: kadm.NewClient(client)}
	ends, err := r.kafka.ends(ctx, readCommitted, r.topics...)
	if err != nil {
		return nil, err
	}

	recoveries, err := topology.ReadRecoveries(ctx, r.client, r.cfg.Prefix)
	if err != nil {
		return nil, err
	}

	var seekers []*seeker
	for _, end := range ends.Offsets().Sorted() {
		partition := r.partitionByTopic[end.Topic]
		partition.Number = end.Partition
		opened, err := r.openSeeker(ctx, partition, recoveries)
		if err != nil {
			return nil, err
		}

		// The end of the plan lies before open transactions, whose events must not be skipped.
		opened.position.End = end.At
		seekers = append(seekers, opened)
	}

	return seekers, nil
}

func (r *Runner) openSeeker(
	ctx context.Context, p readmodel.Partition, recoveries topology.Recoveries,
) (*seeker, error) {
	topicID, err := r.kafka.topicID(ctx, p)
	if err != nil {
		return nil, err
	}

	recovery := recoveries.Of(p.Aggregate, p.Number)
	p.TopicID = recovery.LogID(p.Topic, topicID)
	session, err := r.cfg.Sink.Open(ctx, p)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", p, err)
	}

	bounds, err := r.readRange(ctx, p, recovery.LostAt(p.Topic))
	if err != nil {
		return nil, err
	}

	point, err := r.findResumePoint(ctx, session, p, bounds)
	if err != nil {
		return nil, err
	}

	stored, _ := session.Checkpoint()
	if point.next > bounds.end || (point.isStored && stored.TopicID != p.TopicID) {
		return nil, fmt.Errorf("%w: %s has lost events that were read; run `cqrsflow recover` first",
			event.ErrInvalid, p)
	}

	once := session.(OnceSession)
	unhandled, err := once.Unhandled(ctx)
	if err != nil {
		return nil, err
	}

	position := seek.Position{
		Topic:     p.Topic,
		Partition: p.Number,
		Start:     bounds.start,
		Earliest:  point.next,
		Latest:    max(point.next, point.doubtEnd),
		Doubt:     point.doubt,
		Waiting:   unhandled.Waiting,
		Dead:      unhandled.DeadLetters,
		Dropped:   unhandled.Dropped,
		Wants:     newReader(&r.cfg, p).wantsRecord,
	}
	return &seeker{partition: p, session: once, point: point, position: position, unhandled: unhandled}, nil
}

// readRange returns the current range of a partition.
func (r *Runner) readRange(ctx context.Context, p readmodel.Partition, recoveredAt int64) (logRange, error) {
	span, err := partitionlog.Whole(ctx, r.kafka.adm, p.Topic, p.Number)
	return logRange{start: span.From, end: span.To, recoveredAt: recoveredAt}, err
}

// moveTo changes s.point, and returns the offset to commit.
func (s *seeker) moveTo(request seek.Request, next int64) kadm.Offset {
	unfinished := slices.Concat(s.unhandled.DeadLetters, s.unhandled.Waiting)
	s.point.seek = s.point.seek.Next(next, s.position.Latest, s.position.End, unfinished)
	s.point.seek.SkipsWaiting = s.position.SkipsWaiting(request)
	s.point.next = next

	state := topology.SubscriberState{Checkpoint: next, Seek: s.point.seek}
	for _, offset := range unfinished {
		_, isWaiting := slices.BinarySearch(s.unhandled.Waiting, offset)
		isRemoved := isWaiting && (s.point.seek.SkipsWaiting || offset >= next)
		if offset >= s.point.firstValid && !isRemoved {
			state.AddDeadLetter(offset)
		}
	}

	return kadm.Offset{
		Topic:       s.partition.Topic,
		Partition:   s.partition.Number,
		At:          next,
		LeaderEpoch: unknownEpoch,
		Metadata:    state.Metadata(),
	}
}
