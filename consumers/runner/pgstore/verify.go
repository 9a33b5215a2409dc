package pgstore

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

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/textdiff"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// Comparison is the result of Verify.
type Comparison struct {
	Projection string `json:"projection"`
	// Rows is the number of rows that the log results in, Seen the number that readers see.
	Rows int64 `json:"rows"`
	Seen int64 `json:"seen"`
	// Drift is the number of rows that differ. Differences has the first MaxListed.
	Drift       int64        `json:"drift"`
	Differences []Difference `json:"differences"`
}

// MaxListed is how many differences a Comparison lists.
const MaxListed = 20

// Difference is a row that readers see differently than the log has it.
type Difference struct {
	Table string `json:"table"`
	// Key is the row's primary key; as a JSON array if it has several columns, and the whole row if there is none.
	Key string `json:"key"`
	// Detail says what differs.
	Detail string `json:"detail"`
}

// String returns the difference as one line of text.
func (d Difference) String() string { return fmt.Sprintf("%s %s: %s", d.Table, d.Key, d.Detail) }

// Verify compares what readers see of a read model with the log: it fills another version up to the same point of the
// log, compares all tables, and removes it. Writers and readers go on meanwhile. base is that of Projection.Config.
// progress, if not nil, is called with the number of offsets that have been read, and their total.
//
// It works for models whose rows depend on nothing but the events. Tables of a Lasting model that are made of outcomes
// are left out. If a verification of the same read model begins while one is in progress, the earlier one fails.
func (s *Store) Verify(
	ctx context.Context,
	p pgmodel.Projection,
	base runner.Config,
	progress func(done, total int64),
) (Comparison, error) {
	out := Comparison{Projection: p.Model.Name(), Differences: []Difference{}}
	v, err := s.Versions(p.Model)
	if err != nil {
		return out, err
	}

	// This transaction sees the rows as they are now until the end.
	conn, err := pgschema.Connect(ctx, s.cfg)
	if err != nil {
		return out, pgschema.Unreachable(s.cfg, err)
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	now, err := conn.BeginTx(ctx, pgx.TxOptions{
		BeginQuery: "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL " +
			"idle_in_transaction_session_timeout = 0",
	})
	if err != nil {
		return out, s.wrapError("verify "+out.Projection, err)
	}

	all, err := s.versionsOf(ctx, now, p.Model)
	if err != nil {
		return out, s.wrapError("list the versions of "+out.Projection, err)
	}

	active, _ := rebuild.Of(all, rebuild.Active)
	if active.SchemaVersion != p.Model.SchemaVersion() {
		return out, fmt.Errorf(
			"%w: readers see version %d of %s, which another release of the program fills; this one cannot verify it",
			event.ErrInvalid, active.Number, out.Projection)
	}

	ends, err := s.checkpointsOf(ctx, now, out.Projection, active.Number)
	if err != nil {
		return out, s.wrapError("read the checkpoints of "+out.Projection, err)
	}

	ends = slices.DeleteFunc(ends, func(c rebuild.Checkpoint) bool { return c.Source != runner.Events })
	version, err := v.beginVerifying(ctx)
	if err != nil {
		return out, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		// the next one tries again
		_ = pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error { return s.drop(ctx, tx, out.Projection, version) })
	}()
	if err := v.fill(ctx, p, base, version, ends, progress); err != nil {
		return out, err
	}

	return out, out.compare(ctx, now, s, p.Model, active.Number, version)
}

// beginVerifying creates a version for Verify, and removes one that an earlier call may have left.
func (v *Versions) beginVerifying(ctx context.Context) (version int, err error) {
	err = pgx.BeginFunc(ctx, v.store.pool, func(tx pgx.Tx) error {
		all, err := v.store.lock(ctx, tx, v.model, dropTimeout)
		if err != nil {
			return err
		}

		if old, ok := rebuild.Of(all, rebuild.Verifying); ok {
			if err := v.store.drop(ctx, tx, v.model.Name(), old.Number); err != nil {
				return err
			}
		}

		next, err := v.store.insertVersion(ctx, tx, v.model.Name(), v.model.SchemaVersion(), rebuild.Verifying)
		version = next.Number
		return err
	})
	if err != nil {
		return 0, v.wrapError("begin a verification", err)
	}

	return version, nil
}

// fill fills a version up to some checkpoints.
func (v *Versions) fill(
	ctx context.Context,
	p pgmodel.Projection,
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
	until := newBoundedSink(sink.(runner.JointSink), ends, progress, func() { stop(nil) })
	if until == nil {
		return nil
	}

	c, err := p.Config(base)
	if err != nil {
		return err
	}

	c.Version = version
	c.Sink = until
	c.Sources = []runner.Source{runner.Events}
	r, err := runner.New(c)
	if err != nil {
		return err
	}

	r.SetExactCheckpoints(true)
	go v.watch(running, r, version, stop)
	if err := r.Run(running); err != nil {
		return err
	}

	if err := context.Cause(running); !errors.Is(err, context.Canceled) {
		return err
	}

	return ctx.Err()
}

// watch stops a verification that cannot go on: the runner itself would wait for better times.
func (v *Versions) watch(ctx context.Context, r *runner.Runner, version int, stop context.CancelCauseFunc) {
	for backoff.Sleep(ctx, time.Second) == nil {
		for _, p := range r.Status().Partitions {
			if p.State == runner.Stopped {
				stop(fmt.Errorf("%s: %s", p.Partition, p.Reason))
			}
		}

		all, err := v.Versions(ctx)
		if err == nil && !slices.ContainsFunc(all, func(o rebuild.Version) bool { return o.Number == version }) {
			stop(fmt.Errorf("%w: another verification of %s has begun, or version %d was dropped",
				event.ErrUnavailable, v.model.Name(), version))
		}
	}
}

// compare compares the tables of two versions. The active one is read as now sees it.
func (c *Comparison) compare(ctx context.Context, now pgx.Tx, s *Store, m pgmodel.ReadModel, active, built int) error {
	without := []string{"migrations"}
	if l, ok := m.(pgmodel.Retained); ok {
		without = append(without, l.RetainedTables()...)
	}

	one := s.Version(c.Projection, active)
	other := s.Version(c.Projection, built)
	found, _ := now.Query(ctx,
		`SELECT t.relname, coalesce((SELECT array_agg(quote_ident(a.attname) ORDER BY array_position(i.indkey::int2[], a.attnum))
			FROM pg_index i JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY(i.indkey) WHERE i.indrelid = t.oid AND i.indisprimary), '{}')
		FROM pg_class t WHERE t.relnamespace = to_regnamespace(quote_ident($1)) AND t.relkind IN ('r', 'p') AND t.relname <> ALL($2) ORDER BY 1`, one, without)
	type table struct {
		Name string
		Key  []string
	}
	tables, err := pgx.CollectRows(found, pgx.RowToStructByPos[table])
	if err != nil {
		return s.wrapError("list the tables of "+one, err)
	}

	for _, t := range tables {
		key := "row_to_json(t)::text"
		if len(t.Key) == 2 && t.Key[1] == "tenant" { // a list: "o-1" or "acme/o-1"
			key = "concat(nullif(t.tenant::text, '') || '/', t." + t.Key[0] + ")"
		} else if len(t.Key) == 1 {
			key = "t." + t.Key[0] + "::text"
		} else if len(t.Key) > 1 {
			key = "json_build_array(t." + strings.Join(t.Key, ", t.") + ")::text"
		}

		of := func(schema string) string {
			return fmt.Sprintf(`SELECT (%s) COLLATE "C", row_to_json(t)::text FROM %s t ORDER BY 1, 2`,
				key, pgx.Identifier{schema, t.Name}.Sanitize())
		}
		seen, err := now.Query(ctx, of(one))
		if err != nil {
			return s.wrapError("read "+one, err)
		}

		expected, err := s.pool.Query(ctx, of(other))
		if err == nil {
			err = c.merge(t.Name, &cursor{rows: seen}, &cursor{rows: expected})
			expected.Close()
		}

		seen.Close()
		if err != nil {
			return s.wrapError(fmt.Sprintf("compare the table %s of %s", t.Name, c.Projection), err)
		}
	}

	return nil
}

// cursor reads rows in the order of their keys.
type cursor struct {
	rows     pgx.Rows
	key, row string
	more     bool
}

func (c *cursor) next() error {
	c.more = c.rows.Next()
	if !c.more {
		return c.rows.Err()
	}

	return c.rows.Scan(&c.key, &c.row)
}

// merge compares the rows of a table that readers see with the expected ones.
func (c *Comparison) merge(table string, seen, expected *cursor) error {
	err := errors.Join(seen.next(), expected.next())
	for err == nil && (seen.more || expected.more) {
		switch {
		case !expected.more || seen.more && seen.key < expected.key:
			c.Seen++
			c.addDifference(table, seen.key, "the log has no such row")
			err = seen.next()
		case !seen.more || expected.key < seen.key:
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
	}

	return err
}

func (c *Comparison) addDifference(table, key, detail string) {
	c.Drift++
	if len(c.Differences) < MaxListed {
		c.Differences = append(c.Differences, Difference{table, key, detail})
	}
}

// describeColumns describes the columns in which two rows differ.
func describeColumns(seen, expected string) string {
	var is, should map[string]json.RawMessage
	if err := errors.Join(json.Unmarshal([]byte(seen), &is), json.Unmarshal([]byte(expected), &should)); err != nil {
		return err.Error() // PostgreSQL wrote them, so this does not happen
	}

	var out []string
	for _, name := range slices.Sorted(maps.Keys(should)) {
		if string(is[name]) != string(should[name]) {
			got, want := textdiff.Escape(textdiff.Excerpts(string(is[name]), string(should[name])))
			out = append(out, fmt.Sprintf("%s is %s, not %s", name, got, want))
		}
	}

	return strings.Join(out, "; ")
}
