package topology

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
)

// Layout describes which streams a set of topics contains, and therefore how their keys are built. The zero value is
// one aggregate type without tenants. The layout is recorded, because an application with another layout would find
// none of the existing streams and would start them again.
type Layout struct {
	// Members are the aggregate types of a consistency boundary. A recorded member is never removed.
	Members []string `json:"members,omitempty"`
	// Tenants is true if the streams belong to tenants.
	Tenants bool `json:"tenants,omitempty"`
	// Keyed is true if the boundary has a partition key.
	Keyed bool `json:"keyed,omitempty"`
}

// includes reports whether the recorded layout l already contains everything in the wanted layout, so that no new
// record is needed.
func (l Layout) includes(wanted Layout) bool {
	if l.Tenants != wanted.Tenants || l.Keyed != wanted.Keyed || l.isBoundary() != wanted.isBoundary() {
		return false
	}

	isMissing := func(member string) bool { return !slices.Contains(l.Members, member) }
	return !slices.ContainsFunc(wanted.Members, isMissing)
}

func (l Layout) isBoundary() bool { return l.Members != nil }

// types returns the aggregate types of the log with the given name: the members of a boundary, or else the single type
// that the log is named after.
func (l Layout) types(name string) []string {
	if !l.isBoundary() {
		return []string{name}
	}

	return l.Members
}

// migrationHint ends the description of a layout that differs from the recorded one.
const migrationHint = "to change that, migrate the events to another prefix: `cqrsflow backup` with the old " +
	"program, `cqrsflow restore` with this one (docs/guides/scaling.md#change-the-number-of-partitions)"

// checkLayouts returns an error that wraps event.ErrConfig if the layout of a log conflicts with the recorded layouts.
func (o *observed) checkLayouts(names []string) error {
	var problems, logs []string
	for _, name := range names {
		for log, problem := range o.layoutConflicts(name) {
			problems = append(problems, problem)
			logs = append(logs, log)
		}
	}

	if len(problems) == 0 {
		return nil
	}

	slices.Sort(problems)
	slices.Sort(logs)
	return fmt.Errorf("%w: the layout differs from the recorded one: %s; %s. In development, `dev --reset-aggregate "+
		"%s` deletes the affected events instead, and keeps the other aggregates and the users",
		event.ErrConfig, strings.Join(problems, "; "), migrationHint, strings.Join(slices.Compact(logs), ","))
}

// layoutConflicts describes how the application's layout of a log conflicts with the recorded layouts. The keys are the
// names of the recorded logs.
func (o *observed) layoutConflicts(name string) map[string]string {
	conflicts := map[string]string{}
	want := o.layouts[name]
	switch existing := o.recorded[name]; {
	case existing == nil: // a new log can conflict only with other logs
	case existing.Tenants && !want.Tenants:
		conflicts[name] = fmt.Sprintf("the streams in the topics of %s belong to tenants, but in this program they do "+
			"not (cqrsflow.Tenants, decider.Shared)", name)
	case !existing.Tenants && want.Tenants:
		conflicts[name] = fmt.Sprintf("the streams in the topics of %s have no tenants, but in this program they do "+
			"(cqrsflow.Tenants, decider.Shared)", name)
	case existing.isBoundary() != want.isBoundary():
		conflicts[name] = fmt.Sprintf("the topics of %s are those of %s, but this program has %s there",
			name, strings.Join(existing.types(name), ", "), strings.Join(want.types(name), ", "))
	case existing.Keyed && !want.Keyed:
		conflicts[name] = fmt.Sprintf("the boundary %s has a partition key, but not in this program "+
			"(decider.KeyedBoundary)", name)
	case !existing.Keyed && want.Keyed:
		conflicts[name] = fmt.Sprintf("the boundary %s has no partition key, but has one in this program "+
			"(decider.KeyedBoundary is only for new boundaries, and even a migration cannot add it)", name)
	}

	for other, record := range o.recorded {
		if record == nil || other == name {
			continue
		}

		for _, aggregate := range want.types(name) {
			if slices.Contains(record.types(other), aggregate) {
				conflicts[other] = fmt.Sprintf("the streams of %s are in the topics of %s, but this program has them "+
					"in those of %s (decider.Boundary)", aggregate, other, name)
			}
		}
	}

	return conflicts
}

// readOtherLogs adds the last topology records of all logs under the prefix to seen. They show whether an aggregate
// type is new, or was moved from another log.
//
// This requires listing all topics, which is expensive. So readOtherLogs does nothing if each of the application's
// aggregate types is already recorded in its log.
func (t *Topology) readOtherLogs(ctx context.Context, seen *observed) error {
	isUnrecorded := func(aggregate string) bool {
		record := seen.recorded[aggregate]
		return record == nil || !record.includes(seen.layouts[aggregate])
	}
	if !slices.ContainsFunc(t.aggregates, isUnrecorded) {
		return nil
	}

	allTopics, err := kadm.NewClient(t.client).ListTopics(ctx)
	if err != nil {
		return err
	}

	scans := map[string]*recordScan{}
	for topic, detail := range allTopics {
		name := strings.TrimSuffix(strings.TrimPrefix(topic, t.cfg.Prefix+"."), ".snapshots")
		isSnapshotsTopic := topic == TopicsOf(t.cfg.Prefix, name).Snapshots && !strings.Contains(name, ".")
		// The application's logs have been read already. A boundary is read again, because later records may add
		// members.
		record := seen.recorded[name]
		alreadyRead := slices.Contains(t.aggregates, name) && (record == nil || !record.isBoundary())
		if detail.Err == nil && isSnapshotsTopic && !alreadyRead {
			scans[topic] = &recordScan{aggregate: name, membersOnly: true}
		}
	}

	if err := t.readScans(ctx, seen, scans); err != nil {
		return err
	}

	// A log that the application dropped before it had events, perhaps because of a typo, must not cause a conflict.
	for _, scan := range scans {
		if slices.Contains(t.aggregates, scan.aggregate) || seen.recorded[scan.aggregate] == nil {
			continue
		}

		written, err := t.wasWritten(ctx, TopicsOf(t.cfg.Prefix, scan.aggregate).Events)
		if err != nil {
			return err
		}
		if !written {
			delete(seen.recorded, scan.aggregate)
		}
	}

	return nil
}

// wasWritten reports whether anything was ever written to a topic. A partition whose end is unknown counts as written.
func (t *Topology) wasWritten(ctx context.Context, topic string) (written bool, err error) {
	ends, err := kadm.NewClient(t.client).ListEndOffsets(ctx, topic)
	ends.Each(func(end kadm.ListedOffset) {
		if end.Offset != 0 || end.Err != nil {
			written = true
		}
	})
	return written, err
}
