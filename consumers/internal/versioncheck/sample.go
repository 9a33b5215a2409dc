package versioncheck

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// A sample has enough events of a type when it has eventsPerType of them, or when their streams have added
// versionsPerType events.
const (
	eventsPerType   = 25
	versionsPerType = 500
	// scanRows is the number of rows after which a scan looks only for the types that it still lacks.
	scanRows = 1000
)

// eventType is a type of the events of an aggregate type.
type eventType struct{ aggregate, name string }

func (t eventType) String() string { return t.aggregate + " " + t.name }

// sample is a selection of streams that covers the event types. It has each stream from its first event up to a
// version.
type sample struct {
	types map[string]*aggregates.Type
	// maxVersion is the highest version of a selected event.
	maxVersion event.Version

	streams map[event.Address]event.Version
	events  map[eventType][]readstore.StreamPrefix
	// isComplete is true if the last scan has ended in time.
	isComplete bool
}

func newSample(types []*aggregates.Type, maxVersion event.Version) *sample {
	return &sample{
		types:      aggregates.ByName(types),
		maxVersion: maxVersion,
		streams:    map[event.Address]event.Version{},
		events:     map[eventType][]readstore.StreamPrefix{},
	}
}

// findEventTypes returns the streams with which a check begins.
func (r *run) findEventTypes(ctx context.Context) (*sample, error) {
	const partOfBudget = 3
	found := newSample(r.Types, maxStoredVersion)
	_, err := found.scan(ctx, r.DB, r.budget/partOfBudget)
	return found, err
}

func (s *sample) has(t eventType) bool { return len(s.events[t]) > 0 }

func (s *sample) hasEnough(t eventType) bool {
	var versions event.Version
	for _, selected := range s.events[t] {
		versions += selected.Version
	}

	return len(s.events[t]) >= eventsPerType || versions >= versionsPerType
}

// prefixes returns the streams in a fixed order.
func (s *sample) prefixes() (all []readstore.StreamPrefix) {
	for address, version := range s.streams {
		all = append(all, readstore.StreamPrefix{Address: address, Version: version})
	}

	slices.SortFunc(all, func(a, b readstore.StreamPrefix) int {
		return cmp.Compare(a.Address.String(), b.Address.String())
	})
	return all
}

// scan adds events of the types of which the sample does not have enough, and reports whether it has found any. The
// history has no index of types, so a scan for a type without events reads the whole table, or ends at the timeout.
func (s *sample) scan(ctx context.Context, db pg.DB, timeout time.Duration) (hasGrown bool, err error) {
	deadline := time.Now().Add(timeout)
	for {
		var names, wanted []string
		for _, typ := range s.types {
			for _, name := range typ.Events {
				if t := (eventType{typ.Name, name}); !s.hasEnough(t) {
					names = append(names, name)
					wanted = append(wanted, t.String())
				}
			}
		}

		s.isComplete = len(wanted) == 0
		if s.isComplete {
			return hasGrown, nil
		}

		read, added, err := s.add(ctx, db, time.Until(deadline), fmt.Sprintf(`{views}.all_history_events_with_deleted
			WHERE type = ANY($1) AND aggregate || ' ' || type = ANY($2) AND version <= $3 LIMIT %d`, scanRows),
			names, wanted, s.maxVersion)
		hasGrown = hasGrown || added > 0
		if isTimeout(err) {
			return hasGrown, ctx.Err()
		}

		if err != nil || read < scanRows || added == 0 {
			s.isComplete = err == nil
			return hasGrown, err
		}
	}
}

// withLatest returns a sample that also has the latest events of each aggregate type. A scan finds the oldest events,
// which lack the fields and values of later releases.
func (s *sample) withLatest(ctx context.Context, db pg.DB, timeout time.Duration) (*sample, error) {
	tenants := map[string]string{} // The history's index of times begins with the aggregate type and the tenant.
	for _, prefix := range s.prefixes() {
		tenants[prefix.Address.Aggregate] = prefix.Address.Tenant
	}

	recent, err := readstore.RecentEventsSQL(ctx, db, scanRows)
	if err != nil {
		return nil, err
	}

	const shortStream = versionsPerType / eventsPerType
	latest := newSample(slices.Collect(maps.Values(s.types)), s.maxVersion)
	latest.streams = maps.Clone(s.streams)
	_, _, err = latest.add(ctx, db, timeout, recent+` WHERE version <= $3`,
		slices.Sorted(maps.Keys(tenants)), valuesByKey(tenants), shortStream)
	if isTimeout(err) {
		err = ctx.Err()
	}

	return latest, err
}

// valuesByKey returns the values of a map in the order of their keys.
func valuesByKey(entries map[string]string) (values []string) {
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		values = append(values, entries[key])
	}

	return values
}

// add selects events from the rows of a FROM clause. It returns the numbers of rows and of new events. The server ends
// the statement at the timeout, so that the rows before it still count.
func (s *sample) add(
	ctx context.Context, db pg.DB, timeout time.Duration, from string, args ...any,
) (read, added int, err error) {
	var statements pgx.Batch // one transaction
	statements.Queue(`SELECT set_config('statement_timeout', $1::text, true),
		set_config('max_parallel_workers_per_gather', '0', true), set_config('jit', 'off', true)`,
		fmt.Sprint(max(1, timeout.Milliseconds())))
	statements.Queue(db.SQL(`SELECT aggregate, tenant, stream, version, type FROM `+from), args...).
		Query(func(rows pgx.Rows) error {
			var t eventType
			var tenant string
			var stream event.StreamID
			var version event.Version
			_, err := pgx.ForEachRow(rows, []any{&t.aggregate, &tenant, &stream, &version, &t.name}, func() error {
				read++
				selected := readstore.StreamPrefix{Address: s.types[t.aggregate].At(tenant, stream), Version: version}
				if !s.hasEnough(t) && !slices.Contains(s.events[t], selected) {
					added++
					s.events[t] = append(s.events[t], selected)
					s.streams[selected.Address] = max(s.streams[selected.Address], version)
				}

				return nil
			})
			return err
		})
	err = db.SendBatch(ctx, &statements).Close()
	return read, added, err
}
