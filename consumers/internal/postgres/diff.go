package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// DiffOptions configures Store.Diff.
type DiffOptions struct {
	// Ignore names columns to leave out, as "column" or "table.column".
	Ignore []string
	// Examples is the number of examples for each table and each kind of Change.
	Examples int
	// RevealsPersonalData includes values in the examples even if the projection reads personal data.
	RevealsPersonalData bool
	// Progress is called with the number of offsets that the new version has caught up, and their total.
	Progress func(done, total int64)
}

// Diff is what the new version of a read model changes. docs/reference/projection-diff.md explains its fields.
type Diff struct {
	Projection string      `json:"projection"`
	Old        DiffVersion `json:"old"`
	New        DiffVersion `json:"new"`
	// HidesValues is true if the examples omit what can be personal data.
	HidesValues bool        `json:"hidesValues"`
	Tables      []TableDiff `json:"tables"`
}

// DiffVersion is one of the two versions of a Diff.
type DiffVersion struct {
	Version int `json:"version"`
	// DeadLetters is the number of events whose effects the version lacks.
	DeadLetters int64 `json:"deadLetters"`
}

// Diff compares the active version of a read model with the version that `migrate` has built for this release, after
// it has brought the latter to the same point of the log. Writers and readers continue meanwhile. base is as for
// Verify. The error wraps event.ErrInvalid or event.ErrUnavailable if the versions cannot be compared.
func (s *Store) Diff(
	ctx context.Context, projection readmodel.Projection, base runner.Config, options DiffOptions,
) (*Diff, error) {
	versions, err := s.newAligner(ctx, projection, base)
	if err != nil {
		return nil, err
	}
	defer versions.client.Close()

	// The tables come first, so that a wrong option is reported at once.
	oldTables, newTables, err := versions.tables(ctx)
	if err != nil {
		return nil, s.wrapError("list the tables of "+projection.Model.Name(), err)
	}

	if err := ignoreColumns(options.Ignore, slices.Concat(oldTables, newTables)); err != nil {
		return nil, err
	}

	active, building, err := versions.align(ctx, options.Progress)
	if err != nil {
		return nil, err
	}
	defer active.Close(ctx)
	defer building.Close(ctx)

	result := &Diff{Projection: projection.Model.Name(), Tables: []TableDiff{}}
	result.HidesValues = !options.RevealsPersonalData && readsPersonalData(base, active.Ends, versions.logs...)
	if result.Old, err = s.describeVersion(ctx, result.Projection, active); err != nil {
		return nil, err
	}
	if result.New, err = s.describeVersion(ctx, result.Projection, building); err != nil {
		return nil, err
	}

	_, isList := projection.Model.(readmodel.Listed)
	for _, name := range tableNames(oldTables, newTables) {
		pair := tablePair{
			oldTable: findTable(oldTables, name), oldTx: active.Tx,
			newTable: findTable(newTables, name), newTx: building.Tx,
		}
		changes, err := pair.diff(ctx, options.Examples)
		if err != nil {
			return nil, s.wrapError(fmt.Sprintf("compare the table %s of %s", name, result.Projection), err)
		}

		if result.HidesValues {
			changes.HideValues(func(string) bool { return isList }) // The ID of a stream is not personal.
		}

		result.Tables = append(result.Tables, changes)
	}

	return result, nil
}

func (s *Store) describeVersion(ctx context.Context, projection string, snapshot *Snapshot) (DiffVersion, error) {
	version := DiffVersion{Version: snapshot.Version}
	sql := s.SQL(`SELECT count(*) FROM {meta}.dead_letters WHERE consumer = $1 AND version = $2`)
	err := snapshot.Tx.QueryRow(ctx, sql, projection, snapshot.Version).Scan(&version.DeadLetters)
	return version, s.wrapError("count the dead letters of "+projection, err)
}

// readsPersonalData reports whether a log with personal data has one of the checkpoints, or is among the further logs.
func readsPersonalData(base runner.Config, ends []rebuild.Checkpoint, further ...string) bool {
	for name, log := range base.Aggregates {
		if log.Personal && (slices.Contains(further, name) || hasRead(ends, name)) {
			return true
		}
	}

	return false
}

// tables returns the tables of both versions.
func (a *aligner) tables(ctx context.Context) (oldTables, newTables []*table, err error) {
	oldSchema := a.store.Version(a.model.Name(), a.active.Number)
	newSchema := a.store.Version(a.model.Name(), a.building.Number)
	err = pgx.BeginFunc(ctx, a.store.pool, func(tx pgx.Tx) (err error) {
		if list, isList := a.model.(readmodel.Listed); isList {
			oldTables, newTables, err = a.listViews(ctx, tx, list, newSchema)
			return err
		}

		if oldTables, err = listTables(ctx, tx, oldSchema, a.model); err != nil {
			return err
		}

		newTables, err = listTables(ctx, tx, newSchema, a.model)
		return err
	})
	return oldTables, newTables, err
}

// listBookkeeping are the columns of a list's view that say nothing about its streams' states.
var listBookkeeping = []string{"version", "schema_version", "bytes"}

// listViews returns what readers see of a list, before and after the switch. Its table also has hidden streams and
// encoded states, and lacks the computed columns.
func (a *aligner) listViews(
	ctx context.Context, tx pgx.Tx, list readmodel.Listed, newSchema string,
) (oldTables, newTables []*table, err error) {
	// The comparison uses the view's query instead of the view, because a lock on the view would hold up a switch.
	view := list.AllRowsView()
	var oldQuery string
	name := pgx.Identifier{a.store.Views(), view}.Sanitize()
	if err := tx.QueryRow(ctx, `SELECT pg_get_viewdef($1::text::regclass)`, name).Scan(&oldQuery); err != nil {
		return nil, nil, err
	}

	var views []*table
	for _, query := range []string{strings.TrimSuffix(oldQuery, ";"), viewQuery(list, newSchema, view)} {
		rows := &table{name: list.Name(), from: "(" + query + ")", key: []string{"id", "tenant"}}
		if err := rows.readColumns(ctx, tx); err != nil {
			return nil, nil, err
		}

		rows.omit(listBookkeeping)
		views = append(views, rows)
	}

	return views[:1], views[1:], nil
}

// ignoreColumns applies DiffOptions.Ignore to the tables.
func ignoreColumns(names []string, tables []*table) error {
	var known []string
	for _, t := range tables {
		for _, c := range t.columns {
			known = append(known, t.name+"."+c.name, c.name)
		}

		t.omit(t.columnsNamedIn(names))
	}

	for _, name := range names {
		if !slices.Contains(known, name) {
			return fmt.Errorf("%w: there is no column %q to ignore in the tables %s",
				event.ErrInvalid, name, strings.Join(tableNames(tables), ", "))
		}
	}

	return nil
}

// tableNames returns the sorted names of the tables of some versions.
func tableNames(versions ...[]*table) (names []string) {
	for _, t := range slices.Concat(versions...) {
		names = append(names, t.name)
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// findTable returns the table with a name, or nil.
func findTable(tables []*table, name string) *table {
	if i := slices.IndexFunc(tables, func(t *table) bool { return t.name == name }); i >= 0 {
		return tables[i]
	}

	return nil
}
