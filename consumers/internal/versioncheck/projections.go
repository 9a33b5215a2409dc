package versioncheck

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// compareProjection compares the version of a custom projection that the program would keep.
func (r *run) compareProjection(ctx context.Context, f *findings, projection readmodel.Projection) error {
	model := projection.Model
	version, err := r.versionToCompare(ctx, f, model)
	if err != nil || version == 0 {
		return err
	}

	diff, err := r.Store.CompareRelease(ctx, projection, r.Runner, version, maxExamples, f.showProgress)
	if err != nil {
		return err
	}

	if diff.IsPersonal {
		for i := range diff.Tables {
			diff.Tables[i].HideValues(func(key string) bool { return r.isStream(ctx, key) })
		}
	}

	if len(diff.Volatile) > 0 {
		f.note(strings.Join(diff.Volatile, ", "), "the values come from a clock, a sequence, chance or erased data")
	}
	if declared := readmodel.VolatileColumnsOf(model); len(declared) > 0 && diff.Rows > 0 {
		f.note(strings.Join(declared, ", "), "VolatileColumns names them")
	}
	if diff.MissingEvents > 0 {
		f.note(fmt.Sprintf("the effects of %d events", diff.MissingEvents), "they are dead letters, or were dropped")
	}
	if len(diff.UntestedErasures) > 0 {
		f.note("the erasure of "+strings.Join(diff.UntestedErasures, ", "), "it fails at invented personal data")
	}
	if diff.NewMigrations {
		f.note("what the new migration files do to existing rows", "they run after the comparison")
	}

	f.compared, f.Differences = diff.Rows, differencesOf(projection, diff)
	return nil
}

// isStream reports whether the key of a row is the ID of a stream, such as "o-1" or "acme/o-1". Unlike other keys, such
// an ID is never personal data.
func (r *run) isStream(ctx context.Context, key string) (isFound bool) {
	const sql = `SELECT EXISTS (SELECT FROM {views}.all_history_events_with_deleted
		WHERE stream = split_part($1, '/', -1) AND $1 = concat(nullif(tenant, '') || '/', stream))`
	return r.Store.Pool().QueryRow(ctx, sql, key).Scan(&isFound) == nil && isFound
}

func differencesOf(projection readmodel.Projection, diff *postgres.ReleaseDiff) (all []Difference) {
	model := projection.Model
	if len(diff.Leaks) > 0 {
		all = append(all, Difference{
			Name: model.Name(),
			Summary: fmt.Sprintf("the projection %s keeps personal data in %s after an erasure: correct its handler "+
				"for decider.Forgotten, and raise its SchemaVersion if it has already missed erasures",
				model.Name(), strings.Join(diff.Leaks, ", ")),
		})
	}

	if len(diff.Tables) == 0 {
		return all
	}

	var details []string
	hint := func(applies bool, text string) {
		if applies {
			details = append(details, text)
		}
	}
	hint(diff.NewDeadLetters > 0,
		fmt.Sprintf("First correct that this release dead-letters %d events more.", diff.NewDeadLetters))
	hint(len(diff.Columns) > 0, "If a column depends on more than the events, such as on the host or on another "+
		"table, add it to the projection's VolatileColumns instead.")
	hint(slices.Contains(projection.Sources, readmodel.Outcomes),
		"If a table is filled from outcomes, add it to the projection's RetainedTables instead.")
	hint(diff.NewMigrations, "Nothing has checked what the new migration files do to these rows. If you accept the "+
		"difference because they adapt the rows, run `cqrsflow verify "+model.Name()+"` afterwards.")

	places := slices.Clone(diff.Columns)
	for _, table := range diff.Tables {
		isOwn := func(column string) bool { return strings.HasPrefix(column, table.Table+".") }
		if !slices.ContainsFunc(diff.Columns, isOwn) {
			places = append(places, "the table "+table.Table)
		}

		details = append(details, fmt.Sprintf("%s: %d of %d rows changed, %d removed, %d added",
			table.Table, table.Changed, table.OldRows, table.Removed, table.Added))
		for _, example := range table.Examples {
			if example.Key != "" || !diff.IsPersonal {
				details = append(details, "  "+example.String())
			}
		}
	}

	n := number{"projection", model.Name(), "SchemaVersion", model.SchemaVersion()}
	return append(all, n.difference(strings.Join(places, ", "), details))
}
