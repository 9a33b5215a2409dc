package topology

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
)

// Layout tells which streams a set of topics has, and so how their keys are made. The zero value is one aggregate type
// without tenants. It is recorded, because a program with another layout would find none of the existing streams, and
// begin them again.
type Layout struct {
	// Members are the aggregate types of a consistency boundary. Those that were ever recorded stay.
	Members []string `json:"members,omitempty"`
	Tenants bool     `json:"tenants,omitempty"`
}

// includes reports whether a program with the layout l needs nothing more to be recorded.
func (recorded Layout) includes(l Layout) bool {
	return recorded.Tenants == l.Tenants && (recorded.Members == nil) == (l.Members == nil) &&
		!slices.ContainsFunc(l.Members, func(m string) bool { return !slices.Contains(recorded.Members, m) })
}

// types returns the aggregate types of the log with a name.
func (recorded Layout) types(name string) []string {
	if recorded.Members == nil {
		return []string{name}
	}

	return recorded.Members
}

// migrate ends the description of a layout that differs from the recorded one.
const migrate = "; to change that, migrate the events to another prefix: `cqrsflow backup` with the old program, " +
	"`cqrsflow restore` with this one (docs/backup.md). " +
	"In development, `dev --reset` deletes them"

// checkLayouts returns an error that wraps event.ErrConfig if the program has streams elsewhere than they were
// recorded.
func (o *observed) checkLayouts(names []string) error {
	for _, name := range names {
		if problem := o.relaid(name); problem != "" {
			return fmt.Errorf("%w: the layout differs from the recorded one: %s", event.ErrConfig, problem)
		}
	}

	return nil
}

// relaid describes how the program's layout of a log contradicts what was recorded; empty if it does not.
func (o *observed) relaid(name string) string {
	want := o.layouts[name]
	switch r := o.recorded[name]; {
	case r == nil:
	case r.Tenants && !want.Tenants:
		return fmt.Sprintf("the streams in the topics of %s belong to tenants, but in this program they do not "+
			"(cqrsflow.Tenants, decider.Shared)%s", name, migrate)
	case !r.Tenants && want.Tenants:
		return fmt.Sprintf("the streams in the topics of %s have no tenants, but in this program they do "+
			"(cqrsflow.Tenants, decider.Shared)%s", name, migrate)
	case (r.Members == nil) != (want.Members == nil):
		return fmt.Sprintf("the topics of %s are those of %s, but this program has %s there%s",
			name, strings.Join(r.types(name), ", "), strings.Join(want.types(name), ", "), migrate)
	}

	for _, other := range slices.Sorted(maps.Keys(o.recorded)) {
		if r := o.recorded[other]; r != nil && other != name {
			for _, t := range want.types(name) {
				if slices.Contains(r.types(other), t) {
					return fmt.Sprintf("the streams of %s are in the topics of %s, but this program has them in "+
						"those of %s (decider.Boundary)%s", t, other, name, migrate)
				}
			}
		}
	}

	return ""
}

// readOthers adds the last records of all logs with the prefix, if the program has an aggregate type that is not
// recorded where it has it. That type may be new, or may have been moved. All topics have to be listed for it, so it is
// done only then.
func (t *Topology) readOthers(ctx context.Context, o *observed) error {
	if !slices.ContainsFunc(t.aggregates, func(a string) bool {
		return o.recorded[a] == nil || !o.recorded[a].includes(o.layouts[a])
	}) {
		return nil
	}

	all, err := kadm.NewClient(t.client).ListTopics(ctx)
	if err != nil {
		return err
	}

	scans := map[string]*scan{}
	for topic, d := range all {
		name := strings.TrimSuffix(strings.TrimPrefix(topic, t.cfg.Prefix+"."), ".snapshots")
		// later records add nothing
		known := slices.Contains(t.aggregates, name) && (o.recorded[name] == nil || o.recorded[name].Members == nil)
		if d.Err == nil && topic == TopicsOf(t.cfg.Prefix, name).Snapshots && !strings.Contains(name, ".") && !known {
			scans[topic] = &scan{aggregate: name, other: true}
		}
	}

	if err := t.readScans(ctx, o, scans); err != nil {
		return err
	}

	// a log that the program has given up before it had events, perhaps because of a typo, holds nothing back
	for _, s := range scans {
		if slices.Contains(t.aggregates, s.aggregate) || o.recorded[s.aggregate] == nil {
			continue
		}

		if used, err := t.used(ctx, TopicsOf(t.cfg.Prefix, s.aggregate).Events); err != nil {
			return err
		} else if !used {
			delete(o.recorded, s.aggregate)
		}
	}

	return nil
}

// used reports whether anything was ever written to a topic. If a partition's end is unknown, it counts as used.
func (t *Topology) used(ctx context.Context, topic string) (used bool, err error) {
	ends, err := kadm.NewClient(t.client).ListEndOffsets(ctx, topic)
	ends.Each(func(end kadm.ListedOffset) { used = used || end.Offset != 0 || end.Err != nil })
	return used, err
}
