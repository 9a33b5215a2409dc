package topology

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// Recover lets roles continue with what the log has after it has lost data. It finds the topics that were deleted and
// recreated, and the partitions that end before the offset that a consumer group has read up to. named are others,
// "TOPIC" or "TOPIC/PARTITION", for losses that only a role's own store can show. Naming something that is not lost
// costs no data: what was built from it is rebuilt.
//
// It begins a new generation for each partition that lost data, and removes the consumer groups' offsets there. It
// returns the losses. If nothing was lost, it changes nothing.
//
// No role may be running: if a group under the prefix has members, or a topic is missing, Recover returns
// event.ErrConfig. Do not start any role until it has returned nil. Repeating it is safe.
func (t *Topology) Recover(ctx context.Context, named ...string) ([]Loss, error) {
	return t.recover(ctx, func(o *observed, aggregate string, topics Topics, c *committed) ([]Loss, error) {
		losses := append(o.losses(aggregate, topics), o.truncations(aggregate, topics, c)...)
		for _, what := range named {
			l, err := t.declared(o, what)
			if err != nil {
				return nil, err
			}

			if l.Aggregate == aggregate && !slices.ContainsFunc(losses, func(found Loss) bool {
				return found.Topic == l.Topic &&
					(found.Partition == nil || l.Partition != nil && found.of(*l.Partition))
			}) {
				losses = append(losses, l)
			}
		}

		return losses, nil
	})
}

// RecoverCopy is Recover for topics that a mirror has copied. The copied records have other offsets than those in local
// stores, snapshots and checkpoints, and in the command offsets of events and outcomes. So all topics count as lost.
// The commands that are in the log now count as decided, because their events have been copied: deciding a command
// twice would be worse than not deciding it.
func (t *Topology) RecoverCopy(ctx context.Context) ([]Loss, error) {
	return t.recover(ctx, func(_ *observed, aggregate string, topics Topics, _ *committed) (losses []Loss, _ error) {
		for _, name := range topics.logs() {
			losses = append(losses, Loss{Aggregate: aggregate, Topic: name})
		}

		return losses, nil
	})
}

// recover begins a new generation for the partitions with the losses that find returns.
func (t *Topology) recover(
	ctx context.Context,
	find func(*observed, string, Topics, *committed) ([]Loss, error),
) ([]Loss, error) {
	if err := t.CheckIdle(ctx); err != nil {
		return nil, err
	}

	seen, err := t.observe(ctx, false)
	if err != nil {
		return nil, err
	}

	before, err := ReadRecoveries(ctx, t.client, t.client.Opts(), t.cfg.Prefix)
	if err != nil {
		return nil, err
	}

	var all []Loss
	for _, a := range t.aggregates {
		topics := TopicsOf(t.cfg.Prefix, a)
		fail := func(err error) ([]Loss, error) { return all, fmt.Errorf("recover %s: %w", a, err) }
		if absent := seen.missing(topics); len(absent) > 0 {
			return fail(fmt.Errorf("%w: missing topics: %s; run `cqrsflow topology apply` first",
				event.ErrConfig, strings.Join(absent, ", ")))
		}

		c, err := t.committed(ctx, topics.logs())
		if err == nil {
			err = t.lookForCuts(ctx, c)
		}
		if err != nil {
			return fail(err)
		}

		losses, err := find(seen, a, topics, c)
		if err != nil {
			return fail(err)
		}
		if len(losses) == 0 {
			continue
		}

		if _, problem := seen.partitions(a, topics); problem != "" {
			return fail(fmt.Errorf("%w: %s", event.ErrConfig, problem))
		}

		// Nothing is built from the parked topic, so its loss needs only a new record of the topics.
		logs := slices.DeleteFunc(slices.Clone(losses), func(l Loss) bool { return l.Topic == topics.DeadLetters })
		recoveries := seen.recoveries(a, topics, logs, c, before, time.Now())
		if err := t.writeRecoveries(ctx, seen.topics[topics.Events].replicas, recoveries); err != nil {
			return fail(err)
		}

		if err := t.correct(ctx, topics, losses, recoveries, c); err != nil {
			return fail(err)
		}

		// This comes last: it would hide a recreated topic from a repetition.
		if err := t.write(ctx, topics.Snapshots, seen.record(a, topics)); err != nil {
			return fail(err)
		}

		all = append(all, losses...)
	}

	return all, t.CheckIdle(ctx) // a role that has started meanwhile knows nothing of this
}

// recoveries returns the new recoveries of an aggregate type's partitions, by key.
func (o *observed) recoveries(
	aggregate string,
	topics Topics,
	losses []Loss,
	c *committed,
	before Recoveries,
	now time.Time,
) Recoveries {
	generation := now.UnixMilli()
	for _, r := range before {
		generation = max(generation, r.Generation+1) // never lower, even if the clock was set back
	}

	out := Recoveries{}
	for n := range o.topics[topics.Events].partitions {
		r := &Recovery{Format: recoveryFormat, Generation: generation, Lost: map[string]int64{}}
		prev := before.Of(aggregate, n)
		for _, name := range topics.logs() {
			if at := prev.LostAt(name); at > 0 {
				r.Lost[name] = at
			}
		}

		replaced := false
		for _, l := range losses {
			if l.of(n) {
				r.Lost[l.Topic] = generation
				replaced = replaced || l.Topic == topics.Commands && l.Recorded != ""
			}
		}

		r.First = prev.FirstEvent()
		if r.Lost[topics.Events] == generation {
			start, _ := c.starts.Lookup(topics.Events, n)
			r.First = start.Offset
		}

		switch events, outcomes := c.last(topics.Events, n), c.last(topics.Outcomes, n); {
		case !slices.ContainsFunc(losses, func(l Loss) bool { return l.of(n) }):
			continue
		case r.Lost[topics.Commands] == generation:
			// All commands of a recreated topic are decided. In a truncated one, those that were published since are.
			// If leader epochs do not show which ones these are, deciding continues at the end.
			r.Commands = &CommandsLoss{Next: c.end(topics.Commands, n), Events: events, Outcomes: outcomes}
			if replaced {
				r.Commands.Next = 0
			}
		case prev != nil && prev.Commands != nil:
			r.Commands = &CommandsLoss{
				Next:     prev.Commands.Next,
				Events:   min(prev.Commands.Events, events),
				Outcomes: min(prev.Commands.Outcomes, outcomes),
			}
		}

		out[recoveryKey(aggregate, n)] = r
	}

	return out
}

// correct makes the groups' offsets in the lost partitions agree with the log. Processors continue where deciding does.
// Other groups lose their offsets, because nobody knows which of the remaining records they have read.
func (t *Topology) correct(
	ctx context.Context,
	topics Topics,
	losses []Loss,
	recoveries Recoveries,
	c *committed,
) error {
	adm := kadm.NewClient(t.client)
	for group, offsets := range c.groups {
		next, void := kadm.Offsets{}, kadm.TopicsSet{}
		offsets.Each(func(o kadm.Offset) {
			if !slices.ContainsFunc(losses, func(l Loss) bool { return l.Topic == o.Topic && l.of(o.Partition) }) {
				return
			}

			if o.Topic == topics.Commands {
				next.AddOffset(o.Topic, o.Partition, recoveries.Of(losses[0].Aggregate, o.Partition).Commands.Next, -1)
			} else {
				void.Add(o.Topic, o.Partition)
			}
		})
		if len(next) > 0 {
			if err := adm.CommitAllOffsets(ctx, group, next); err != nil {
				return t.wrap("correct the offsets of group "+group, err)
			}
		}

		if len(void) == 0 {
			continue
		}

		deleted, err := adm.DeleteOffsets(ctx, group, void)
		if err == nil {
			err = deleted.Error()
		}
		if err != nil {
			return t.wrap("delete offsets of group "+group, err)
		}
	}

	return nil
}

// writeRecoveries writes durably to the recoveries topic. If the topic does not exist, it is created with as many
// replicas as the events topic has.
func (t *Topology) writeRecoveries(ctx context.Context, replicas int, rs Recoveries, more ...*kgo.Record) error {
	if len(rs) == 0 {
		return nil
	}

	cfg := Config{Prefix: t.cfg.Prefix, Replication: int16(replicas)}.withDefaults()
	topic := RecoveriesTopic(t.cfg.Prefix)
	create := cfg.creation("", topic, snapshots, 1)
	if _, _, err := t.create(ctx, []Change{create}, false); err != nil {
		return t.wrap("create topic "+topic, err)
	}

	client, err := t.second(kgo.RecordDeliveryTimeout(stallTimeout))
	if err != nil {
		return err
	}
	defer client.Close()
	var recs []*kgo.Record
	for _, key := range slices.Sorted(maps.Keys(rs)) {
		value, err := json.Marshal(rs[key])
		if err != nil {
			return fmt.Errorf("encode: %w", err)
		}

		recs = append(recs, jsonRecord(topic, key, value))
	}

	if err := client.ProduceSync(ctx, append(recs, more...)...).FirstErr(); err != nil {
		return t.wrap("write to "+topic, err)
	}

	return nil
}

// CheckIdle returns an event.ErrConfig that names a group under the prefix if one has members.
func (t *Topology) CheckIdle(ctx context.Context) error {
	if err := t.reach(ctx); err != nil {
		return err
	}

	adm := kadm.NewClient(t.client)
	groups, err := adm.ListGroups(ctx)
	if err != nil {
		return t.wrap("list consumer groups", err)
	}

	var ours []string
	for _, g := range groups.Groups() {
		if strings.HasPrefix(g, t.cfg.Prefix+".") {
			ours = append(ours, g)
		}
	}

	if len(ours) == 0 {
		return nil
	}

	described, err := adm.DescribeGroups(ctx, ours...)
	if err != nil {
		return t.wrap("describe consumer groups", err)
	}

	for _, g := range described.Sorted() {
		if len(g.Members) > 0 {
			return fmt.Errorf("%w: the group %s has %d members: stop every role first; one that was killed remains "+
				"a member until its session times out", event.ErrConfig, g.Group, len(g.Members))
		}
	}

	return nil
}
