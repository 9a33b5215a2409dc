package topology

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
)

// Loss is a topic, or a partition of one, that no longer has records that were read from it.
type Loss struct {
	Aggregate string `json:"aggregate"`
	Topic     string `json:"topic"`
	// Partition is the partition that lost data; nil for all.
	Partition *int32 `json:"partition,omitempty"`
	// Recorded is the topic's recorded ID, Actual the current one; Actual is empty if the topic does not exist. Both
	// are empty if the topic is the same but ends earlier than it did.
	Recorded string `json:"recorded,omitempty"`
	Actual   string `json:"actual,omitempty"`
	// Group had committed the offset Committed, although the partition ends at End. These are set if this is what
	// proves the loss.
	Group     string `json:"group,omitempty"`
	Committed int64  `json:"committed,omitempty"`
	End       int64  `json:"end,omitempty"`
}

// String describes the loss.
func (l Loss) String() string {
	switch {
	case l.Recorded != "" && l.Actual == "":
		return fmt.Sprintf("topic %s was deleted (ID %s was recorded)", l.Topic, l.Recorded)
	case l.Recorded != "":
		return fmt.Sprintf("topic %s was deleted and recreated (its ID is %s, %s was recorded)",
			l.Topic, l.Actual, l.Recorded)
	case l.Group != "":
		return fmt.Sprintf("%s/%d was cut off at offset %d, but group %s had read up to %d",
			l.Topic, *l.Partition, l.End, l.Group, l.Committed)
	case l.Partition != nil:
		return fmt.Sprintf("%s/%d has lost records, as declared", l.Topic, *l.Partition)
	}

	return fmt.Sprintf("all partitions of %s have lost records, as declared", l.Topic)
}

// of reports whether the loss affects partition n.
func (l Loss) of(n int32) bool { return l.Partition == nil || *l.Partition == n }

// logs returns the topics that decisions depend on and that cannot be rebuilt from others. Snapshots are not among
// them, because they are a cache.
func (t Topics) logs() []string { return []string{t.Commands, t.Events, t.Outcomes} }

// losses returns the topics whose ID is not the recorded one.
func (o *observed) losses(aggregate string, topics Topics) []Loss {
	r := o.recorded[aggregate]
	if r == nil {
		return nil
	}

	var out []Loss
	// Parked pointers are not a log, but there is no copy of them, so their loss has to be noticed as well.
	for _, name := range append(topics.logs(), topics.DeadLetters) {
		recorded, ok := r.Topics[name]
		if !ok {
			continue
		}

		l := Loss{Aggregate: aggregate, Topic: name, Recorded: recorded}
		if found, ok := o.topics[name]; ok {
			l.Actual = idText(found.id)
		}
		if l.Actual != recorded {
			out = append(out, l)
		}
	}

	return out
}

func lossError(aggregate string, losses []Loss) error {
	if len(losses) == 0 {
		return nil
	}

	fix := "to continue without it, stop every role and run `cqrsflow recover`"
	what := make([]string, len(losses))
	for i, l := range losses {
		what[i] = l.String()
		if l.Recorded != "" && l.Actual == "" {
			fix = "to continue without it, stop every role, and run `cqrsflow topology apply`, then `cqrsflow recover`"
		}
	}

	return fmt.Errorf(
		"%w: the log of %s has lost data: %s; check the brokers first, because data that comes back is not lost; %s",
		event.ErrCorrupt, aggregate, strings.Join(what, "; "), fix)
}

// committed has the end offsets of partitions and the offsets that groups have committed in them. Together they show
// that a topic ends earlier than it did, even if its ID is the same.
type committed struct {
	starts, ends kadm.ListedOffsets
	// groups are the committed offsets of each group. cut are those whose partition was truncated below them (see
	// CutOff).
	groups, cut map[string]kadm.Offsets
}

// committed returns the committed offsets of all groups under the prefix, and the end offsets of the topics. It reads
// the end offsets last, so a committed offset beyond the end cannot just be newer.
func (t *Topology) committed(ctx context.Context, topics []string) (*committed, error) {
	c := &committed{groups: map[string]kadm.Offsets{}}
	adm := kadm.NewClient(t.client)
	groups, err := adm.ListGroups(ctx)
	if err != nil {
		return nil, t.wrap("list consumer groups", err)
	}

	ours := slices.DeleteFunc(groups.Groups(), func(g string) bool { return !strings.HasPrefix(g, t.cfg.Prefix+".") })
	for _, f := range adm.FetchManyOffsets(ctx, ours...) {
		if f.Err != nil {
			return nil, t.wrap("committed offsets of group "+f.Group, f.Err)
		}

		offsets := kadm.Offsets{}
		f.Fetched.Each(func(o kadm.OffsetResponse) {
			if o.Err == nil && o.At >= 0 && slices.Contains(topics, o.Topic) {
				offsets.Add(o.Offset)
			}
		})
		c.groups[f.Group] = offsets
	}

	if c.ends, err = adm.ListEndOffsets(ctx, topics...); err == nil {
		err = c.ends.Error()
	}

	if err == nil {
		if c.starts, err = adm.ListStartOffsets(ctx, topics...); err == nil {
			err = c.starts.Error()
		}
	}

	if err != nil {
		return nil, t.wrap("list the offsets of topics", err)
	}

	return c, nil
}

// lookForCuts finds the partitions that were truncated and have grown beyond the committed offsets again.
func (t *Topology) lookForCuts(ctx context.Context, c *committed) (err error) {
	c.cut = map[string]kadm.Offsets{}
	for group, offsets := range c.groups {
		offsets.DeleteFunc(func(o kadm.Offset) bool { _, there := c.ends.Lookup(o.Topic, o.Partition); return !there })
		if c.cut[group], err = TruncatedOffsets(ctx, kadm.NewClient(t.client), offsets); err != nil {
			return err
		}
	}

	return nil
}

// end returns the offset at which a partition ends, or at which it was truncated. Whatever follows is new.
func (c *committed) end(topic string, n int32) int64 {
	end := c.last(topic, n)
	for _, cut := range c.cut {
		if o, ok := cut.Lookup(topic, n); ok {
			end = min(end, o.At)
		}
	}

	return end
}

// last returns the offset at which a partition ends.
func (c *committed) last(topic string, n int32) int64 {
	listed, _ := c.ends.Lookup(topic, n)
	return listed.Offset
}

// beyond returns the offsets that groups have committed beyond the end of a partition, or beyond where it was
// truncated.
func (c *committed) beyond(topic string, n int32) map[string]int64 {
	end, ok := c.ends.Lookup(topic, n)
	var out map[string]int64
	for group, offsets := range c.groups {
		at, read := offsets.Lookup(topic, n)
		if _, cut := c.cut[group].Lookup(topic, n); cut || ok && read && at.At > end.Offset {
			if out == nil {
				out = map[string]int64{}
			}

			out[group] = at.At
		}
	}

	return out
}

// truncations returns the partitions of an aggregate type's topics that end before what a group has read. It skips
// topics that are not the recorded ones.
func (o *observed) truncations(aggregate string, topics Topics, c *committed) []Loss {
	made := o.losses(aggregate, topics)
	var out []Loss
	for _, name := range topics.logs() {
		if slices.ContainsFunc(made, func(l Loss) bool { return l.Topic == name }) {
			continue
		}

		for n := range o.topics[name].partitions {
			l := Loss{Aggregate: aggregate, Topic: name, Partition: &n}
			for group, at := range c.beyond(name, n) {
				if at > l.Committed || at == l.Committed && group < l.Group {
					l.Group, l.Committed = group, at
				}
			}

			if l.Group != "" {
				l.End = c.end(name, n)
				out = append(out, l)
			}
		}
	}

	return out
}

// declared parses TOPIC or TOPIC/PARTITION.
func (t *Topology) declared(o *observed, what string) (Loss, error) {
	topic, number, one := strings.Cut(what, "/")
	var names []string
	for _, a := range t.aggregates {
		topics := TopicsOf(t.cfg.Prefix, a)
		names = append(names, topics.logs()...)
		switch {
		case topic == topics.Snapshots:
			return Loss{}, fmt.Errorf("%w: %s is a cache, so its loss stops nothing", event.ErrConfig, topic)
		case !slices.Contains(topics.logs(), topic):
			continue
		}

		l := Loss{Aggregate: a, Topic: topic}
		if !one {
			return l, nil
		}

		n, err := strconv.ParseInt(number, 10, 32)
		if count := o.topics[topic].partitions; err != nil || n < 0 || int32(n) >= count {
			return Loss{}, fmt.Errorf("%w: the loss %q: topic %s has the partitions 0 to %d",
				event.ErrConfig, what, topic, count-1)
		}

		p := int32(n)
		l.Partition = &p
		return l, nil
	}

	return Loss{}, fmt.Errorf("%w: the loss %q: write TOPIC or TOPIC/PARTITION with one of the topics %s",
		event.ErrConfig, what, strings.Join(names, ", "))
}
