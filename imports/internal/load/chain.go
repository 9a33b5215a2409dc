package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// chain waits for the work that follows from an import's commands through reactors, and for no other work.
//
// That work consists of records with the import's correlation IDs: commands that the processor has not decided, and
// events that a reactor wants and has not handled. Both consumers write their results before they commit the offset of
// the input. So once they have passed all such records that were found, any further work is in the log. If the next
// reading finds none, the chain has ended.
//
// It observes the consumers instead of predicting their commands, so it also works if they run another release, or
// dead-letter an event.
type chain struct {
	run      *run
	reactors []consumerinfo.Description
	// logs contains the log of each topic that can have work.
	logs   map[string]string
	topics []string
	// next contains the offsets at which the reading continues. It is nil before the first one.
	next map[partition]int64
	// work contains the offset that each consumer must reach.
	work  map[consumer]map[partition]int64
	names record.Names
}

type partition struct {
	topic  string
	number int32
}

func newChain(r *run, reactors []consumerinfo.Effects) *chain {
	c := &chain{run: r, logs: map[string]string{}, work: map[consumer]map[partition]int64{}}
	for _, reactor := range reactors {
		c.reactors = append(c.reactors, reactor.Describe())
	}

	for _, log := range r.Reach.Logs {
		topics := []string{r.Topics(log).Commands}
		if c.reads(log) {
			topics = append(topics, r.Topics(log).Events)
		}

		for _, topic := range topics {
			c.logs[topic] = log
			c.topics = append(c.topics, topic)
		}
	}

	return c
}

// reads reports whether a reactor handles any events of a log.
func (c *chain) reads(log string) bool {
	return slices.ContainsFunc(c.reactors, func(r consumerinfo.Description) bool { return r.ReadsAny(log) })
}

// beginsWith reports whether a command has appended an event that a reactor handles.
func (c *chain) beginsWith(outcome *wire.Outcome) bool {
	return outcome.HasAppended() && slices.ContainsFunc(outcome.Events, func(ref event.Ref) bool {
		return slices.ContainsFunc(c.reactors, func(r consumerinfo.Description) bool {
			return r.Wants(outcome.Address().Log(), ref.Type)
		})
	})
}

// settle returns when no work is left. The first call also finds the work of earlier runs.
func (c *chain) settle(ctx context.Context) error {
	for {
		if err := retry(ctx, func() error { return c.findWork(ctx) }); err != nil || len(c.work) == 0 {
			return err
		}

		for worker, required := range c.work {
			hasPassed := func() (bool, error) { return c.hasPassed(ctx, worker, required) }
			if err := c.run.await(ctx, worker, hasPassed); err != nil {
				return err
			}
		}

		clear(c.work)
	}
}

func (c *chain) hasPassed(ctx context.Context, worker consumer, required map[partition]int64) (bool, error) {
	committed, err := c.committed(ctx, worker)
	for p, offset := range required {
		if committed(p) < offset {
			return false, err
		}
	}

	return true, err
}

// committed returns the next offset of a consumer in each partition, which is 0 if it has committed none.
func (c *chain) committed(ctx context.Context, worker consumer) (func(partition) int64, error) {
	offsets, err := c.run.Admin().FetchOffsets(ctx, worker.group)
	lookUp := func(p partition) int64 {
		offset, _ := offsets.Lookup(p.topic, p.number)
		return max(offset.At, 0)
	}
	if err := cmp.Or(err, offsets.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return lookUp, fmt.Errorf("%w: read the offsets of %s: %w", event.ErrUnavailable, worker.title, err)
	}

	return lookUp, nil
}

// findWork reads the new records of all partitions. After an error, it can be called again.
func (c *chain) findWork(ctx context.Context) error {
	if c.next == nil {
		if err := c.beginAtOffsets(ctx); err != nil {
			return err
		}
	}

	ends, err := c.run.listEnds(ctx, c.topics)
	if err != nil {
		return err
	}

	for p, end := range ends {
		// An open transaction of another sender must not delay the import. If one of its own is aborted, the consumer
		// still passes it.
		span := partitionlog.Span{Topic: p.topic, Partition: p.number, From: c.next[p], To: end}
		err := partitionlog.ReadUncommitted(ctx, c.run.Client, span, func(rec *kgo.Record) error {
			c.visit(p, rec)
			return nil
		})
		if err != nil {
			return err
		}

		c.next[p] = end
	}

	return nil
}

// beginAtOffsets makes the reading begin at the first record that any of the consumers has not passed.
func (c *chain) beginAtOffsets(ctx context.Context) error {
	next, err := c.run.listEnds(ctx, c.topics)
	if err != nil {
		return err
	}

	lowerTo := func(worker consumer, reads func(partition) bool) error {
		committed, err := c.committed(ctx, worker)
		for p := range next {
			if reads(p) {
				next[p] = min(next[p], committed(p))
			}
		}

		return err
	}

	if err := lowerTo(c.run.processor(), c.hasCommands); err != nil {
		return err
	}

	for _, reactor := range c.reactors {
		reads := func(p partition) bool { return !c.hasCommands(p) && reactor.ReadsAny(c.logs[p.topic]) }
		if err := lowerTo(c.consumerOf(reactor), reads); err != nil {
			return err
		}
	}

	c.next = next
	return nil
}

func (c *chain) hasCommands(p partition) bool {
	return p.topic == c.run.Topics(c.logs[p.topic]).Commands
}

func (c *chain) consumerOf(reactor consumerinfo.Description) consumer {
	return consumer{title: "the " + reactor.String(), name: reactor.Name, group: reactor.Group(c.run.Prefix)}
}

// visit adds a record to the work if it belongs to the import.
func (c *chain) visit(p partition, rec *kgo.Record) {
	log := c.logs[p.topic]
	if c.hasCommands(p) {
		command, _, err := record.ParseCommand(rec, log, c.run.Logs[log].Members != nil, &c.names)
		origin := command.ID
		if command.Cause.Reactor != "" || command.Deadline != "" { // A subscriber's commands have that ID, too.
			origin = command.CorrelationID
		}

		if _, isOwn := c.run.rowOf(command.Tenant, origin); err == nil && isOwn {
			c.require(c.run.processor(), p, rec.Offset+1)
		}

		return
	}

	var e event.Envelope
	if record.ParseEvent(rec, log, &c.names, &e) != nil {
		return
	}
	if _, isOwn := c.run.rowOfEvent(&e); !isOwn {
		return
	}

	for _, reactor := range c.reactors {
		if reactor.Wants(log, e.Type) {
			c.require(c.consumerOf(reactor), p, rec.Offset+1)
		}
	}
}

func (c *chain) require(worker consumer, p partition, offset int64) {
	if c.work[worker] == nil {
		c.work[worker] = map[partition]int64{}
	}

	c.work[worker][p] = offset
}

// rowOf returns the ID of the row to which a command ID or a correlation ID belongs, if it is one of this import.
func (r *run) rowOf(tenant, id string) (row string, isOwn bool) {
	row, isOwn = r.Plan.RowOf(id)
	return row, isOwn && (tenant == "" || tenant == r.Plan.Tenant)
}

// rowOfEvent returns the ID of the row that has caused an event, if it is one of this import.
func (r *run) rowOfEvent(e *event.Envelope) (row string, isOwn bool) {
	return r.rowOf(e.Tenant, cmp.Or(e.CorrelationID, e.CausationID))
}

// listEnds returns the end offsets of the topics, including open transactions.
func (r *run) listEnds(ctx context.Context, topics []string) (map[partition]int64, error) {
	listed, err := r.Admin().ListEndOffsets(ctx, topics...)
	if err := cmp.Or(err, listed.Error()); err != nil {
		return nil, fmt.Errorf("%w: list the ends of the topics: %w", event.ErrUnavailable, err)
	}

	ends := map[partition]int64{}
	listed.Each(func(end kadm.ListedOffset) { ends[partition{end.Topic, end.Partition}] = end.Offset })
	return ends, nil
}
