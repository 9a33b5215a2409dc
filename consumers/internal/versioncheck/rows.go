package versioncheck

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// compareList compares the states, the views and the relations in the version of a list that the program would keep.
func (r *run) compareList(ctx context.Context, f *findings, list *listing.List) error {
	version, err := r.versionToCompare(ctx, f, lists.Model{List: list})
	if err != nil || version == 0 {
		return err
	}

	db := r.Store.Pool()
	table := pgx.Identifier{db.Version(list.Name(), version), "states"}.Sanitize()
	if err := pg.ScanWithoutTimeouts(ctx, db, `SELECT count(*) FROM `+table, nil, &f.total); err != nil {
		return err
	}

	// The row of a stream with dead letters is merely behind, but it lacks a dropped event for good.
	sql := fmt.Sprintf(`SELECT id, tenant, version, updated_at, snapshot, state::text, %s,
			EXISTS (SELECT FROM {meta}.dropped d WHERE d.consumer = $1 AND d.version = $2 AND d.stream = %s)
		FROM %s s WHERE (id, tenant) > ($3, $4) ORDER BY id, tenant LIMIT %d`,
		membersSQL(list.Type), keySQL(list.Type), table, pageStreams)
	comparer := &stateComparer{run: r, findings: f}
	var after event.Address
	for {
		rows, _ := db.Query(ctx, sql, list.Name(), version, string(after.Stream), after.Tenant)
		page, last, err := readPage(rows, f, list)
		if err != nil {
			return err
		}

		isLast := last.Stream == ""
		if err := comparer.comparePage(ctx, page, isLast); err != nil || isLast {
			return err
		}

		after = last
	}
}

// readPage returns the rows that can be compared, and the address of the last row that it has read.
func readPage(rows pgx.Rows, f *findings, list *listing.List) (_ []*stored, last event.Address, _ error) {
	defer rows.Close()
	var page group
	for isFull := false; !isFull && rows.Next(); {
		stream := &stored{typ: list.Type, address: list.Type.At("", ""), list: list}
		var hasGap bool
		err := rows.Scan((*string)(&stream.address.Stream), &stream.address.Tenant, (*int64)(&stream.version),
			&stream.recorded, &stream.state, &stream.view, &stream.members, &hasGap)
		if err != nil {
			return nil, last, err
		}

		last = stream.address
		if hasGap {
			f.leftOut["an operator has dropped some of their events"]++
		} else {
			isFull = page.add(stream, pageStreams)
		}
	}

	return page.streams, last, rows.Err()
}

// hasListedStates reports whether each aggregate type of a log is known to have its current states in a list that the
// program would keep.
func (r *run) hasListedStates(ctx context.Context, log *aggregates.Type) bool {
	listed := 0
	for _, list := range r.Lists {
		model := lists.Model{List: list}
		versions, _ := r.storedVersions(ctx, model)
		version, _ := continued(versions, model)
		if list.Type.Log() == log.Name && version.IsFilled && !r.isDisposable(model, version) {
			listed++
		}
	}

	return listed == max(1, len(log.Members))
}

// keySQL returns the expression for the event.StreamKey of the row s.
func keySQL(typ *aggregates.Type) string {
	const tenant, id = "\x01", "\x02"
	key := string(typ.At(tenant, id).Key())
	return "'" + strings.NewReplacer(tenant, "' || s.tenant || '", id, "' || s.id || '").Replace(key) + "'"
}

// membersSQL returns the expression for the aggregates.Members of a row, as JSON.
func membersSQL(typ *aggregates.Type) string {
	var arguments []string
	for _, relation := range typ.Relations {
		users := listing.RelationColumn(relation)
		if !relation.Many {
			users = "array_remove(ARRAY[" + users + "], '')"
		}

		arguments = append(arguments, "'"+relation.Name+"'", users)
	}

	return "jsonb_build_object(" + strings.Join(arguments, ", ") + ")"
}
