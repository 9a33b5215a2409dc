package versioncheck

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// pageRows is the number of rows that are in memory at a time.
const pageRows = 100

// listTable is a version of a list whose states have the program's decider.Version.
type listTable struct {
	*comparison
	list    *listing.List
	version modelVersion
	// hasViews is true if the version also has the program's ListVersion.
	hasViews bool

	// first contains the streams that were compared before the others. rows counts all rows that have been read.
	first map[event.Address]bool
	rows  int
	// err is the reason why the comparison has ended early.
	err error
}

// compareRows compares the rows of the lists. It begins with the streams of the sample, which cover the event types.
func (r *run) compareRows(ctx context.Context, found *sample) error {
	versions, err := readVersions(ctx, r.DB)
	if err != nil {
		return err
	}

	var tables []*listTable
	for _, list := range r.Lists {
		own := versions.continuedBy(list.Name(), list.SchemaVersion())
		// A higher ListVersion replaces the rows, but their states show what the snapshots and local stores contain.
		active, exists := versions.active(list.Name())
		if exists && active.SchemaVersion != list.SchemaVersion() && list.HasStatesOf(active.SchemaVersion) {
			own = append(own, active)
		}

		for _, version := range own {
			tables = append(tables, &listTable{
				comparison: r.newComparison(r.historyEvents),
				list:       list,
				version:    version,
				hasViews:   version.SchemaVersion == list.SchemaVersion(),
				first:      map[event.Address]bool{},
			})
		}
	}

	for _, table := range tables {
		table.err = table.compareSample(ctx, found)
	}

	for i, table := range tables {
		if table.err == nil {
			table.err = table.compareAll(ctx, r.share(len(tables)-i))
		}

		table.reportTypes(found)
	}

	return nil
}

// historyEvents is the eventSource of the lists.
func (r *run) historyEvents(ctx context.Context, streams []*stored, visit func(*event.Envelope) error) error {
	prefixes := make([]readstore.StreamPrefix, len(streams))
	for i, stream := range streams {
		prefixes[i] = readstore.StreamPrefix{Address: stream.address, Version: stream.version}
	}

	return readstore.VisitPrefixes(ctx, r.DB, prefixes, visit)
}

func (t *listTable) compareSample(ctx context.Context, found *sample) error {
	var addresses []event.Address
	for _, prefix := range found.prefixes() {
		if prefix.Address.Aggregate == t.list.Type.Name {
			addresses = append(addresses, prefix.Address)
		}
	}

	for page := range slices.Chunk(addresses, pageRows) {
		var ids, tenants []string
		for _, address := range page {
			ids = append(ids, string(address.Stream))
			tenants = append(tenants, address.Tenant)
		}

		const condition = `(id, tenant) IN (SELECT * FROM unnest($3::text[], $4::text[]))`
		if _, err := t.comparePage(ctx, t.deadline, condition, ids, tenants); err != nil {
			return err
		}

		for _, address := range page {
			t.first[address] = true
		}
	}

	return nil
}

func (t *listTable) compareAll(ctx context.Context, deadline time.Time) error {
	var after event.Address
	for !t.hasRefused(stateNumber(t.list.Type)) {
		last, err := t.comparePage(ctx, deadline, `(id, tenant) > ($3, $4)`, string(after.Stream), after.Tenant)
		if err != nil || last.Stream == "" {
			return err
		}

		after = last
	}

	return nil
}

// comparePage compares the first rows that meet a condition, whose arguments begin at $3. It returns the address of the
// last row, which is zero if there is none.
func (t *listTable) comparePage(
	ctx context.Context, deadline time.Time, condition string, args ...any,
) (last event.Address, err error) {
	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	// After a dropped event, the row lacks its effect for good. The row of a stream with dead letters is merely behind.
	typ := t.list.Type
	table := pgx.Identifier{t.DB.Version(t.list.Name(), t.version.Number), "states"}.Sanitize()
	rows, _ := t.DB.Query(limited, `SELECT id, tenant, version, updated_at, snapshot, state::text, `+t.membersSQL()+`,
			EXISTS (SELECT FROM {meta}.dropped d WHERE d.consumer = $1 AND d.version = $2 AND d.stream = `+keySQL(typ)+`)
		FROM `+table+` s WHERE `+condition+fmt.Sprintf(` ORDER BY id, tenant LIMIT %d`, pageRows),
		append([]any{t.list.Name(), t.version.Number}, args...)...)
	defer rows.Close()

	var streams []*stored
	for rows.Next() {
		stream := &stored{typ: typ, address: typ.At("", "")}
		var view []byte
		var members aggregates.Members
		var hasGap bool
		err := rows.Scan(&stream.address.Stream, &stream.address.Tenant, &stream.version, &stream.recorded,
			&stream.state, &view, &members, &hasGap)
		if err != nil {
			return last, err
		}

		last = stream.address
		if t.first[last] {
			continue
		}

		t.rows++
		if t.hasViews {
			stream.list = t.list
			if stream.row, err = rowDocument(view, members); err != nil {
				return last, err
			}
		}

		if !hasGap && stream.version <= maxStoredVersion {
			streams = append(streams, stream)
		}
	}

	if err := rows.Err(); err != nil {
		return last, err
	}

	return last, t.compare(ctx, deadline, streams)
}

// membersSQL returns the expression for the aggregates.Members of a row, as JSON.
func (t *listTable) membersSQL() string {
	var arguments []string
	for _, relation := range t.list.Type.Relations {
		users := listing.RelationColumn(relation)
		if !relation.Many {
			users = "array_remove(ARRAY[" + users + "], '')"
		}

		if t.hasViews { // Another version of the list can have other columns.
			arguments = append(arguments, "'"+relation.Name+"'", users)
		}
	}

	return "jsonb_build_object(" + strings.Join(arguments, ", ") + ")"
}

// keySQL returns the expression for the event.StreamKey of the row s.
func keySQL(typ *aggregates.Type) string {
	const tenant, id = "\x01", "\x02"
	key := string(typ.At(tenant, id).Key())
	return "'" + strings.NewReplacer(tenant, "' || s.tenant || '", id, "' || s.id || '").Replace(key) + "'"
}

// reportTypes logs the result, with the event types that none of the compared streams has.
func (t *listTable) reportTypes(found *sample) {
	what := "the list " + t.list.Name()
	if t.hasRefused(stateNumber(t.list.Type)) || (t.rows == 0 && t.err == nil) {
		return
	}

	t.report(what, t.rows, t.err)
	for _, name := range t.list.Type.Events {
		switch {
		case t.types[name], name == personal.ForgottenType, name == aggregates.DeletedType:
		case found.has(eventType{t.list.Type.Name, name}):
			t.leaveOut("the event type "+name+" in "+what, "none of the compared streams has such an event")
		case !found.isComplete:
			t.leaveOut("the event type "+name+" in "+what, "no such event was found in time")
		}
	}
}
