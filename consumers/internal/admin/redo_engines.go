package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/topology"
)

// redoEngine is the part of a redo that differs between subscribers and reactors.
type redoEngine interface {
	// reads returns the logs that the consumer reads, by name.
	reads() map[string]*aggregates.Type
	handles(*event.Envelope) bool
	// check returns the reasons why some events are not finished, or cannot be repeated. The map is not nil.
	check(context.Context, []*event.Envelope) (map[*event.Envelope]string, error)
	// hasCaused reports whether the consumer has sent the command of an outcome for an event.
	hasCaused(*event.Envelope, *wire.Outcome) bool
	// notes returns the consequences that only this kind of consumer has.
	notes() []string
	// prepare completes an operation, or returns the reason why it must not be recorded.
	prepare(context.Context, *jobs.Operation) error
	// apply repeats the events to which the recorded operation applies.
	apply(context.Context, []*event.Envelope) error
}

// reactorRedo sends the commands from this process.
type reactorRedo struct {
	*Transactional
	redo *reactors.Redo
}

func newReactorRedo(ctx context.Context, consumer *Transactional) (reactorRedo, error) {
	findEffective := func(ctx context.Context, firstIDs []string) (map[string][]event.Address, error) {
		return readstore.EffectiveCommands(ctx, consumer.admin.Store.Pool(), firstIDs)
	}
	redo, err := consumer.reactor.NewRedo(ctx, findEffective)
	return reactorRedo{Transactional: consumer, redo: redo}, err
}

func (r reactorRedo) reads() map[string]*aggregates.Type { return r.reactor.Reads() }

func (r reactorRedo) handles(e *event.Envelope) bool { return r.reactor.Handles(e) }

func (r reactorRedo) check(ctx context.Context, events []*event.Envelope) (map[*event.Envelope]string, error) {
	ledger, err := r.admin.ledger(ctx)
	if err != nil {
		return nil, err
	}

	refusals, err := r.redo.Check(ctx, events)
	if err != nil {
		return nil, err
	}

	for _, e := range events {
		if drop := ledger.DropOf(jobs.NewID(r.Name(), e.IdempotencyKey())); drop != nil {
			refusals[e] = "its job has been dropped: " + drop.String()
		}
	}

	return refusals, nil
}

func (r reactorRedo) hasCaused(e *event.Envelope, outcome *wire.Outcome) bool {
	firstID, _ := causation.SplitID(outcome.CommandID)
	return firstID == causation.ReactionID(r.Name(), e, outcome.Command)
}

func (reactorRedo) notes() []string {
	return []string{
		"The commands are derived by the release that gets the confirmation, and are decided after those of later " +
			"events. Dropped commands stay dropped.",
	}
}

func (r reactorRedo) prepare(ctx context.Context, _ *jobs.Operation) error {
	_, isPaused, err := r.admin.pauseOf(ctx, r.Name())
	if isPaused {
		return fmt.Errorf("%w: nothing was changed, because %[2]s is paused, and sends no commands; run `cqrsflow "+
			"consumer resume %[2]s` first", event.ErrInvalid, r.Name())
	}

	return err
}

func (r reactorRedo) apply(ctx context.Context, events []*event.Envelope) error {
	if err := r.redo.Send(ctx, events); err != nil {
		return fmt.Errorf("`%s` has been recorded, but its commands may not have been sent; make a new plan: %w",
			jobs.Redo, err)
	}

	return nil
}

// subscriberRedo has the queue create jobs.
type subscriberRedo struct {
	*Versioned
	// next contains the checkpoint of each partition.
	next map[event.Position]int64
	// database identifies the database in which the events were checked.
	database string
}

func newSubscriberRedo(ctx context.Context, consumer *Versioned) (s subscriberRedo, err error) {
	s = subscriberRedo{Versioned: consumer, next: map[event.Position]int64{}}
	if err := s.admin.Queue.Sync(ctx); err != nil {
		return s, err
	}

	if s.database, err = s.admin.Queue.Database(ctx); err != nil {
		return s, err
	}

	all, err := s.admin.Store.Progress(ctx)
	for _, progress := range all {
		if progress.Consumer == s.Name() && progress.Source == readmodel.Events {
			s.next[event.Position{Aggregate: progress.Aggregate, Partition: progress.Partition}] = progress.Next
		}
	}

	return s, err
}

func (s subscriberRedo) reads() map[string]*aggregates.Type { return s.Runner.Aggregates }

func (s subscriberRedo) handles(e *event.Envelope) bool {
	log := e.Address().Log()
	types := s.Runner.Wants[log]
	isWanted := s.Runner.Aggregates[log] != nil && (len(types) == 0 || slices.Contains(types, e.Type))
	return isWanted && (s.Runner.Filter == nil || s.Runner.Filter(e))
}

func (s subscriberRedo) check(ctx context.Context, events []*event.Envelope) (map[*event.Envelope]string, error) {
	refusals := map[*event.Envelope]string{}
	byID := map[jobs.ID]*event.Envelope{}
	for _, e := range events {
		byID[jobs.NewID(s.Name(), e.IdempotencyKey())] = e
		if e.Offset >= s.next[event.Position{Aggregate: e.Address().Log(), Partition: e.Partition}] {
			refusals[e] = "the subscriber has not read it yet"
		}
	}

	filter := jobs.Filter{Consumer: s.Name(), IDs: slices.Collect(maps.Keys(byID))}
	err := s.admin.EachJob(ctx, filter, func(job jobs.Job) {
		refusals[byID[job.ID]] = fmt.Sprintf("its job %s is %s", job.ID, job.State)
	})
	return refusals, err
}

func (s subscriberRedo) hasCaused(e *event.Envelope, outcome *wire.Outcome) bool {
	return outcome.CommandID == causation.UnkeyedID(s.Name(), e, outcome.Address())
}

func (subscriberRedo) notes() []string {
	return []string{
		noteRepeatedCalls,
		"The handlers get these events after later events of the same streams. A rejected command with " +
			"producer.WithIdempotencyKey is not recognized, and is decided again.",
	}
}

func (s subscriberRedo) prepare(_ context.Context, op *jobs.Operation) error {
	op.Queued = true
	op.Database = s.database
	return nil
}

func (s subscriberRedo) apply(ctx context.Context, events []*event.Envelope) error {
	if err := errors.Join(s.admin.Queue.Sync(ctx), s.countInGroup(ctx, events)); err != nil {
		return errUnfinished(jobs.Redo, err)
	}

	database, err := s.admin.Queue.Database(ctx)
	if err != nil {
		return errUnfinished(jobs.Redo, err)
	}
	if database != s.database {
		return fmt.Errorf("%w: PostgreSQL was replaced during the redo; make a new plan", event.ErrUnavailable)
	}

	return nil
}

// countInGroup adds new jobs to the summary in the consumer group, so that their loss with PostgreSQL is noticed. A
// subscriber that runs does that itself.
func (s subscriberRedo) countInGroup(ctx context.Context, events []*event.Envelope) error {
	group := s.groupID(consumerinfo.EffectVersion)
	fetched, err := s.admin.Kafka.FetchOffsets(ctx, group)
	if err := cmp.Or(err, fetched.Error()); groupUnavailable(err) {
		return fmt.Errorf("%w: read the offsets of %s: %w", event.ErrUnavailable, group, err)
	}

	offsets := fetched.Offsets()
	for _, e := range events {
		offset, _ := offsets.Lookup(topology.TopicsOf(s.admin.Prefix, e.Address().Log()).Events, e.Partition)
		if state, hasState := topology.ParseSubscriberState(offset.Metadata); hasState {
			state.AddDeadLetter(e.Offset)
			offset.Metadata = state.Metadata()
			offsets[offset.Topic][offset.Partition] = offset
		}
	}

	if err := (seek.Log{Client: s.admin.Client}).Commit(ctx, group, offsets); !errors.Is(err, seek.ErrStillRunning) {
		return err
	}

	return nil
}
