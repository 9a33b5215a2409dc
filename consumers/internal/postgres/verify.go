package postgres

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/textdiff"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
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

	// That happens after a crash of PostgreSQL, and the temporary version cannot follow.
	if len(beyond(earlier.Ends, snapshot.Ends)) > 0 {
		return result, fmt.Errorf("verify %s: %w: the active version has moved back; verify it again",
			result.Projection, event.ErrUnavailable)
	}

	advanced := beyond(snapshot.Ends, earlier.Ends)
	if err := manager.fill(ctx, projection, base, version, advanced, nil); err != nil {
		return result, err
	}

	err = result.compare(ctx, snapshot.Tx, s, projection.Model, snapshot.Version, version)
	return result, err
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

// compare compares the tables of two versions. The active version is read in the snapshot transaction.
func (c *Comparison) compare(
	ctx context.Context,
	snapshot pgx.Tx,
	store *Store,
	model readmodel.ReadModel,
	activeVersion, rebuiltVersion int,
) error {
	activeSchema := store.Version(c.Projection, activeVersion)
	tables, err := listTables(ctx, snapshot, activeSchema, model)
	if err != nil {
		return store.wrapError("list the tables of "+activeSchema, err)
	}

	for _, seen := range tables {
		expected := *seen
		expected.from = pgx.Identifier{store.Version(c.Projection, rebuiltVersion), seen.name}.Sanitize()
		err := pg.WithoutTimeouts(ctx, store.pool, func(tx pgx.Tx) error {
			return mergeRows(ctx, seen.in(snapshot), expected.in(tx), func(pair rowPair) { c.add(seen.name, pair) })
		})
		if err != nil {
			return store.wrapError(fmt.Sprintf("compare the table %s of %s", seen.name, c.Projection), err)
		}
	}

	return nil
}

// add counts a row of the active version (before) and the row with the same key from the replay (after).
func (c *Comparison) add(table string, pair rowPair) {
	switch {
	case pair.after == "":
		c.Seen++
		c.addDifference(table, pair.key, "the log has no such row")
	case pair.before == "":
		c.Rows++
		c.addDifference(table, pair.key, "it is missing")
	default:
		c.Rows++
		c.Seen++
		if pair.before != pair.after {
			c.addDifference(table, pair.key, describeColumns(pair.before, pair.after))
		}
	}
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
	var out []string
	for _, value := range differingValues(seen, expected) {
		got, want := textdiff.Escape(value.Old, value.New)
		out = append(out, fmt.Sprintf("%s is %s, not %s", value.Column, got, want))
	}

	return strings.Join(out, "; ")
}
