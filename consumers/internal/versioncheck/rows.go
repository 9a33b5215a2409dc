package versioncheck

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// compareList compares the states, the views and the relations in the version of a list that the program would keep.
func (r *run) compareList(ctx context.Context, f *findings, list *listing.List) error {
	version, err := r.versionToCompare(ctx, f, lists.Model{List: list})
	if err != nil || version == 0 {
		return err
	}

	return listTable{run: r, list: list, version: version, hasViews: true}.compare(ctx, f)
}

// compareFormerList compares the states in the active version of a list that gets another ListVersion. Its rows are
// replaced, but they show what the local stores contain.
func (r *run) compareFormerList(ctx context.Context, f *findings, list *listing.List) error {
	active, err := r.activeWithStates(ctx, list)
	if err != nil || active.Number == 0 || active.SchemaVersion == list.SchemaVersion() {
		return err
	}

	return listTable{run: r, list: list, version: active.Number}.compare(ctx, f)
}

// activeWithStates returns the version of a list that readers see, if its states have the program's decider.Version.
// Otherwise it returns the zero value.
func (r *run) activeWithStates(ctx context.Context, list *listing.List) (rebuild.Version, error) {
	model := lists.Model{List: list}
	versions, err := r.storedVersions(ctx, model)
	active, _ := rebuild.Of(versions, operator.VersionActive)
	if active.StorageID == "" || !list.HasStatesOf(active.SchemaVersion) || r.isDisposable(model, active) {
		return rebuild.Version{}, err
	}

	return active, err
}

// listTable is a version of a list whose states have the program's decider.Version.
type listTable struct {
	*run
	list    *listing.List
	version int
	// hasViews is true if the version also has the program's ListVersion.
	hasViews bool
}

func (t listTable) name() string {
	return pgx.Identifier{t.Store.Version(t.list.Name(), t.version), "states"}.Sanitize()
}

func (t listTable) compare(ctx context.Context, f *findings) error {
	var done, total int64
	if err := pg.ScanWithoutTimeouts(ctx, t.Store.Pool(), `SELECT count(*) FROM `+t.name(), nil, &total); err != nil {
		return err
	}

	comparer := &stateComparer{run: t.run, findings: f}
	var after event.Address
	for {
		f.setProgress(done, total)
		page, gaps, err := t.readPage(ctx, after)
		if err != nil {
			return err
		}
		if len(page) == 0 {
			return comparer.finish(ctx)
		}

		for _, stream := range page {
			// The row of a stream with dead letters is merely behind, but it lacks a dropped event for good.
			if gaps[stream.address.Key()] {
				f.leaveOut("an operator has dropped some of their events")
			} else if err := comparer.add(ctx, stream); err != nil {
				return err
			}
		}

		after = page[len(page)-1].address
		done += int64(len(page))
	}
}

// readPage returns the rows after a stream, and those of their streams that have dropped events.
func (t listTable) readPage(ctx context.Context, after event.Address) ([]*stored, map[event.StreamKey]bool, error) {
	db, typ := t.Store.Pool(), t.list.Type
	rows, _ := db.Query(ctx, fmt.Sprintf(`SELECT id, tenant, version, updated_at, snapshot, state::text, %s FROM %s
		WHERE (id, tenant) > ($1, $2) ORDER BY id, tenant LIMIT %d`, t.membersSQL(), t.name(), pageStreams),
		string(after.Stream), after.Tenant)
	defer rows.Close()

	var page group
	var keys []string
	for isFull := false; !isFull && rows.Next(); {
		stream := &stored{typ: typ, address: typ.At("", "")}
		if t.hasViews {
			stream.list = t.list
		}

		err := rows.Scan(&stream.address.Stream, &stream.address.Tenant, &stream.version, &stream.recorded,
			&stream.state, &stream.view, &stream.members)
		if err != nil {
			return nil, nil, err
		}

		keys = append(keys, string(stream.address.Key()))
		isFull = page.add(stream, pageStreams)
	}

	rows.Close()
	if err := rows.Err(); err != nil {
		return nil, nil, err
	}

	// The rows are read first, because an event is dropped before the row passes it.
	gaps := map[event.StreamKey]bool{}
	var key event.StreamKey
	rows, _ = db.Query(ctx, `SELECT stream FROM {meta}.dropped
		WHERE consumer = $1 AND version = $2 AND stream = ANY($3)`, t.list.Name(), t.version, keys)
	_, err := pgx.ForEachRow(rows, []any{&key}, func() error {
		gaps[key] = true
		return nil
	})
	return page.streams, gaps, err
}

// membersSQL returns the expression for the aggregates.Members of a row, as JSON.
func (t listTable) membersSQL() string {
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
