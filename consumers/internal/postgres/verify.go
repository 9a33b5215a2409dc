package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/textdiff"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// Comparison is the result of Verify.
type Comparison struct {
	Projection string `json:"projection"`
	// Rows is the number of rows after a replay of the log. Seen is the number of rows in the active version, which
	// readers see.
	Rows int64 `json:"rows"`
	Seen int64 `json:"seen"`
	// Drift is the number of rows that differ. Differences contains the first MaxListed of them.
	Drift       int64        `json:"drift"`
	Differences []Difference `json:"differences"`
	// Rejected is the part of Drift that a rebuild does not repair: the documents of a search index that cannot be
	// built, or that Elasticsearch has rejected.
	Rejected int64 `json:"rejected,omitempty"`
	// Skipped is the reason why a search index is never compared, or "". A comparison that fails returns an error.
	Skipped string `json:"skipped,omitempty"`
}

// cleanupTimeout limits the time for dropping the temporary version of a verification.
const cleanupTimeout = 10 * time.Second

// maxFailureTime is how long a verification waits for a partition that fails, for example because a key is missing.
const maxFailureTime = 10 * time.Second

// MaxListed is how many differences a Comparison lists.
const MaxListed = 20

// Difference is a row that differs between the active version and a replay of the log.
type Difference struct {
	Table string `json:"table"`
	// Key is the row's primary key. A key with several columns is a JSON array. Without a primary key, Key is the whole
	// row.
	Key string `json:"key"`
	// Detail describes the difference.
	Detail string `json:"detail"`
}

// String returns the difference as one line of text.
func (d Difference) String() string { return fmt.Sprintf("%s %s: %s", d.Table, d.Key, d.Detail) }

// Verify compares the active version of a read model with the log. It fills a temporary version up to the same point of
// the log, compares all tables, and removes the temporary version. Writers and readers continue meanwhile. base is
// passed to readmodel.Projection.Config. progress, if not nil, is called with the number of offsets that have been
// read, and their total.
//
// Verify works for models whose rows depend only on the events. It skips the tables that outlive the log's retention
// (readmodel.Retained), and the columns of readmodel.Hinted. If a verification of the same read model begins while
// another is in progress, the earlier one fails.
func (s *Store) Verify(
	ctx context.Context,
	projection readmodel.Projection,
	base runner.Config,
	progress func(done, total int64),
) (Comparison, error) {
	result := Comparison{Projection: projection.Model.Name(), Differences: []Difference{}}
	manager, err := s.Versions(projection.Model)
	if err != nil {
		return result, err
	}

	// While a snapshot is open, PostgreSQL keeps all versions of all rows, and a row that changes for each event gets
	// ever slower. So most of the log is applied before the snapshot is taken.
	earlier, err := s.OpenSnapshot(ctx, projection.Model)
	if err != nil {
		return result, err
	}

	earlier.Close(ctx)
	version, err := manager.beginVerifying(ctx)
	if err != nil {
		return result, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		// If this fails, the next verification drops the version.
		_ = pg.WithoutTimeouts(ctx, s.pool, func(tx pgx.Tx) error {
			return s.drop(ctx, tx, result.Projection, version)
		})
	}()
	if err := manager.fill(ctx, projection, base, version, earlier.Ends, progress); err != nil {
		return result, err
	}

	snapshot, err := s.OpenSnapshot(ctx, projection.Model)
	if err != nil {
		return result, err
	}
	defer snapshot.Close(ctx)

	advanced, err := advancedSince(earlier.Ends, snapshot.Ends)
	if err != nil {
		return result, fmt.Errorf("verify %s: %w", result.Projection, err)
	}

	if err := manager.fill(ctx, projection, base, version, advanced, nil); err != nil {
		return result, err
	}

	err = result.compare(ctx, snapshot.Tx, s, projection.Model, snapshot.Version, version)
	return result, err
}

// advancedSince returns those of the current checkpoints that are beyond the earlier ones. It fails if one has moved
// back, as after a crash of PostgreSQL, because the temporary version cannot follow it.
func advancedSince(earlier, current []rebuild.Checkpoint) (advanced []rebuild.Checkpoint, err error) {
	reached := map[partitionKey]int64{}
	for _, checkpoint := range earlier {
		reached[partitionKeyOf(checkpoint)] = checkpoint.Next
	}

	for _, checkpoint := range current {
		key := partitionKeyOf(checkpoint)
		if checkpoint.Next > reached[key] {
			advanced = append(advanced, checkpoint)
		}
		if checkpoint.Next >= reached[key] {
			delete(reached, key)
		}
	}

	if len(reached) > 0 {
		return nil, fmt.Errorf("%w: the active version has moved back; verify it again", event.ErrUnavailable)
	}

	return advanced, nil
}

// beginVerifying creates a version for Verify, and removes a version that an earlier call may have left.
func (v *Versions) beginVerifying(ctx context.Context) (version int, err error) {
	err = v.change(ctx, "begin a verification", func(tx pgx.Tx, all []rebuild.Version) error {
		if old, ok := rebuild.Of(all, operator.VersionVerifying); ok {
			if err := v.store.drop(ctx, tx, v.model.Name(), old.Number); err != nil {
				return err
			}
		}

		next, err := v.store.insertVersion(ctx, tx, v.model.Name(), v.model.SchemaVersion(), operator.VersionVerifying)
		version = next.Number
		return err
	})
	return version, err
}

// fill fills a version up to the checkpoints in ends.
func (v *Versions) fill(
	ctx context.Context,
	projection readmodel.Projection,
	base runner.Config,
	version int,
	ends []rebuild.Checkpoint,
	progress func(done, total int64),
) error {
	sink, err := v.Prepare(ctx, version)
	if err != nil {
		return err
	}

	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	bounded := newBoundedSink(sink.(runner.JointSink), ends, progress, func() { stop(nil) })
	if bounded == nil {
		return nil
	}

	cfg, err := runner.ConfigOf(projection, base)
	if err != nil {
		return err
	}

	cfg.Version = version
	cfg.Sink = bounded
	cfg.Sources = []readmodel.Source{readmodel.Events}
	filler, err := runner.New(cfg)
	if err != nil {
		return err
	}

	filler.SetExactCheckpoints(true)
	go v.watch(running, filler, version, stop)
	if err := filler.Run(running); err != nil {
		return err
	}

	if err := context.Cause(running); !errors.Is(err, context.Canceled) {
		return err
	}

	return ctx.Err()
}

// watch stops a verification if a partition has stopped or keeps failing, or if the temporary version was dropped. The
// runner would otherwise wait forever.
func (v *Versions) watch(ctx context.Context, r *runner.Runner, version int, stop context.CancelCauseFunc) {
	for backoff.Sleep(ctx, time.Second) == nil {
		for _, p := range r.Status().Partitions {
			keepsFailing := !p.FailingSince.IsZero() && time.Since(p.FailingSince) > maxFailureTime
			if p.State == runner.Stopped || keepsFailing {
				stop(fmt.Errorf("%s: %s", p.Partition, p.Reason))
			}
		}

		versions, err := v.Versions(ctx)
		if err != nil {
			continue // the next iteration tries again
		}

		if !slices.ContainsFunc(versions, func(other rebuild.Version) bool { return other.Number == version }) {
			stop(fmt.Errorf("%w: another verification of %s has begun, or version %d was dropped",
				event.ErrUnavailable, v.model.Name(), version))
		}
	}
}

// compare compares the tables of two versions. The active version is read in the snapshot transaction.
func (c *Comparison) compare(
	ctx context.Context,
	snapshot pgx.Tx,
	store *Store,
	model readmodel.ReadModel,
	activeVersion, rebuiltVersion int,
) error {
	skipped := []string{"migrations"}
	if retained, ok := model.(readmodel.Retained); ok {
		skipped = append(skipped, retained.RetainedTables()...)
	}

	activeSchema := store.Version(c.Projection, activeVersion)
	rebuiltSchema := store.Version(c.Projection, rebuiltVersion)
	// List the tables, each with the columns of its primary key.
	found, _ := snapshot.Query(ctx,
		`SELECT t.relname, coalesce((
				SELECT array_agg(quote_ident(a.attname) ORDER BY array_position(i.indkey::int2[], a.attnum))
				FROM pg_index i JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY(i.indkey)
				WHERE i.indrelid = t.oid AND i.indisprimary
			), '{}')
		FROM pg_class t
		WHERE t.relnamespace = to_regnamespace(quote_ident($1)) AND t.relkind IN ('r', 'p') AND t.relname <> ALL($2)
		ORDER BY 1`, activeSchema, skipped)
	type table struct {
		Name string
		Key  []string
	}
	tables, err := pgx.CollectRows(found, pgx.RowToStructByPos[table])
	if err != nil {
		return store.wrapError("list the tables of "+activeSchema, err)
	}

	for _, compared := range tables {
		key := keyExpression(compared.Key)
		selectRows := func(schema string) string {
			return fmt.Sprintf(`SELECT (%s) COLLATE "C", %s::text FROM %s t ORDER BY 1, 2`,
				key, rowExpression(model), pgx.Identifier{schema, compared.Name}.Sanitize())
		}
		seen, err := snapshot.Query(ctx, selectRows(activeSchema))
		if err != nil {
			return store.wrapError("read "+activeSchema, err)
		}

		err = pg.WithoutTimeouts(ctx, store.pool, func(tx pgx.Tx) error {
			expected, err := tx.Query(ctx, selectRows(rebuiltSchema))
			if err != nil {
				return err
			}
			defer expected.Close()

			return c.merge(compared.Name, &cursor{rows: seen}, &cursor{rows: expected})
		})
		seen.Close()
		if err != nil {
			return store.wrapError(fmt.Sprintf("compare the table %s of %s", compared.Name, c.Projection), err)
		}
	}

	return nil
}

// keyExpression returns the SQL expression for Difference.Key of a row with the alias "t". key contains the columns of
// the primary key.
func keyExpression(key []string) string {
	switch {
	case len(key) == 0:
		return "row_to_json(t)::text"
	case len(key) == 1:
		return "t." + key[0] + "::text"
	case len(key) == 2 && key[1] == "tenant": // a list: "o-1" or "acme/o-1"
		return "concat(nullif(t.tenant::text, '') || '/', t." + key[0] + ")"
	default:
		return "json_build_array(t." + strings.Join(key, ", t.") + ")::text"
	}
}

// rowExpression returns the SQL expression for the compared columns of a row with the alias "t", as JSON.
func rowExpression(model readmodel.ReadModel) string {
	if hinted, ok := model.(readmodel.Hinted); ok {
		return "(to_jsonb(t) - '{" + strings.Join(hinted.HintColumns(), ",") + "}'::text[])"
	}

	return "row_to_json(t)"
}

// cursor reads rows in the order of their keys.
type cursor struct {
	rows pgx.Rows
	// key and row are the current row's key and its JSON.
	key, row string
	// hasRow is false after the last row.
	hasRow bool
}

// next moves to the next row.
func (c *cursor) next() error {
	c.hasRow = c.rows.Next()
	if !c.hasRow {
		return c.rows.Err()
	}

	return c.rows.Scan(&c.key, &c.row)
}

// merge compares the rows of a table in the active version (seen) with the rows from the replay (expected). Both
// cursors are sorted by key, so it always advances the cursor with the lower key.
func (c *Comparison) merge(table string, seen, expected *cursor) error {
	if err := errors.Join(seen.next(), expected.next()); err != nil {
		return err
	}

	for seen.hasRow || expected.hasRow {
		var err error
		switch {
		case !expected.hasRow || (seen.hasRow && seen.key < expected.key):
			c.Seen++
			c.addDifference(table, seen.key, "the log has no such row")
			err = seen.next()
		case !seen.hasRow || expected.key < seen.key:
			c.Rows++
			c.addDifference(table, expected.key, "it is missing")
			err = expected.next()
		default:
			c.Rows++
			c.Seen++
			if seen.row != expected.row {
				c.addDifference(table, seen.key, describeColumns(seen.row, expected.row))
			}

			err = errors.Join(seen.next(), expected.next())
		}

		if err != nil {
			return err
		}
	}

	return nil
}

// addDifference counts a difference, and lists it unless the list is full.
func (c *Comparison) addDifference(table, key, detail string) {
	c.Drift++
	if len(c.Differences) < MaxListed {
		c.Differences = append(c.Differences, Difference{Table: table, Key: key, Detail: detail})
	}
}

// describeColumns describes the columns in which two rows differ.
func describeColumns(seen, expected string) string {
	var seenColumns, expectedColumns map[string]json.RawMessage
	seenErr := json.Unmarshal([]byte(seen), &seenColumns)
	expectedErr := json.Unmarshal([]byte(expected), &expectedColumns)
	if err := errors.Join(seenErr, expectedErr); err != nil {
		return err.Error() // PostgreSQL has produced the JSON, so this does not happen
	}

	var out []string
	for _, name := range slices.Sorted(maps.Keys(expectedColumns)) {
		if string(seenColumns[name]) != string(expectedColumns[name]) {
			got, want := textdiff.Escape(textdiff.Excerpts(string(seenColumns[name]), string(expectedColumns[name])))
			out = append(out, fmt.Sprintf("%s is %s, not %s", name, got, want))
		}
	}

	return strings.Join(out, "; ")
}
