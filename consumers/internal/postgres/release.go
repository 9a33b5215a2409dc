package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// A rebuild can rightly differ from the stored rows. CompareRelease rules out each reason that can be known:
//
//   - The replay skips the events that the stored version lacks, which are its dead letters and dropped events.
//   - The catalog names the columns whose defaults come from a clock, a sequence or chance.
//   - If rows still differ, the same events are replayed again, a second later, and with invented values in place of
//     erased ones. A column in which the two replays differ does not follow from the log.

// ClockPause lets a clock with whole seconds advance between two computations of the same value.
const ClockPause = 1100 * time.Millisecond

// ReleaseDiff is the result of CompareRelease. Its columns have the form "table.column".
type ReleaseDiff struct {
	// Rows is the number of stored rows.
	Rows int64
	// Tables are the tables that differ, and Columns the columns in which they do.
	Tables  []TableDiff
	Columns []string
	// Volatile are the columns that were left out, because their values do not follow from the log.
	Volatile []string
	// Leaks are the columns that still have personal data after an erasure. UntestedErasures are the event types for
	// which that is unknown, because the projection fails at invented values.
	Leaks, UntestedErasures []string
	// MissingEvents is the number of the stored version's dead letters and dropped events, which were skipped.
	// NewDeadLetters is the number of events at which only this release fails.
	MissingEvents, NewDeadLetters int64
	// IsPersonal is true if the examples can contain personal data.
	IsPersonal bool
	// NewMigrations is true if the release has migration files that the stored version has not run.
	NewMigrations bool

	// at is the position of the comparison. digests describe the replay's tables, by name, if any columns differ.
	at      storedPosition
	digests map[string]tableDigest
}

// CompareRelease compares a stored version of a custom projection with the rows that this release computes from the
// same events. The stored version is not changed, and its writers and readers continue. examples is the number of
// examples for each table and each kind of Change.
//
// If the rows cannot be compared at all, the error is an *IncomparableError.
func (s *Store) CompareRelease(
	ctx context.Context, projection readmodel.Projection, base runner.Config, version, examples int,
	progress func(done, total int64),
) (*ReleaseDiff, error) {
	manager, err := s.Versions(projection.Model)
	if err != nil {
		return nil, err
	}

	c := &releaseComparison{
		Versions: manager, projection: projection, base: base, version: version, examples: examples, progress: progress,
	}
	start, err := c.snapshot(ctx)
	if err != nil {
		return nil, err
	}

	start.Close(ctx)
	if !slices.ContainsFunc(start.Ends, func(end rebuild.Checkpoint) bool { return end.Next > 0 }) {
		return &ReleaseDiff{}, nil
	}

	if err := s.migrate(ctx, s.cfg); err != nil { // The replay needs the shared tables of this release.
		return nil, err
	}

	first := &trialModel{erasures: &erasureTest{}}
	diff, err := c.pass(ctx, first, start, nil)
	if err == nil && len(diff.Columns) > 0 {
		if err = backoff.Sleep(ctx, ClockPause); err == nil {
			diff, err = c.pass(ctx, &trialModel{inventsErased: true}, diff.at, diff)
		}
	}
	if err != nil {
		return nil, err
	}

	diff.Leaks = slices.Compact(slices.Sorted(slices.Values(first.erasures.leaks)))
	diff.UntestedErasures = first.erasures.failed
	return diff, nil
}

// releaseComparison is the state of CompareRelease.
type releaseComparison struct {
	*Versions
	projection        readmodel.Projection
	base              runner.Config
	version, examples int
	progress          func(done, total int64)
}

// storedPosition is a snapshot of the stored version, with the events that it lacks.
type storedPosition struct {
	*Snapshot
	missing missingEvents
}

func (c *releaseComparison) snapshot(ctx context.Context) (storedPosition, error) {
	snapshot, err := c.store.openSnapshot(ctx, c.model, func(versions []rebuild.Version) (int, error) {
		if !slices.ContainsFunc(versions, func(v rebuild.Version) bool { return v.Number == c.version }) {
			return 0, fmt.Errorf("%w: version %d of %s was dropped", event.ErrUnavailable, c.version, c.model.Name())
		}

		return c.version, nil
	})
	if err != nil {
		return storedPosition{}, err
	}

	missing, err := c.store.readMissingEvents(ctx, snapshot.Tx, c.model.Name(), c.version)
	if err != nil {
		snapshot.Close(ctx)
	}

	return storedPosition{snapshot, missing}, c.wrapError("read the dead letters", err)
}

// pass fills a trial up to a position, and compares it with the stored version. earlier is nil, or the result of a pass
// that has ended at that position.
func (c *releaseComparison) pass(
	ctx context.Context, model *trialModel, position storedPosition, earlier *ReleaseDiff,
) (*ReleaseDiff, error) {
	t, err := c.beginTrial(ctx, model, c.projection, c.base)
	if err != nil {
		return nil, err
	}
	defer t.close(ctx)

	if err := t.fill(ctx, position, c.progress); err != nil {
		return nil, err
	}

	if earlier == nil {
		return c.compare(ctx, t, nil)
	}

	digests, err := t.digests(ctx)
	var unrepeatable []string
	for name, digest := range digests {
		if digest.rows == earlier.digests[name].rows { // With other rows, all columns differ, and would be left out.
			unrepeatable = append(unrepeatable, digest.differingColumns(earlier.digests[name])...)
		}
	}

	hasDiffered := func(column string) bool { return slices.Contains(earlier.Columns, column) }
	if err != nil || !slices.ContainsFunc(unrepeatable, hasDiffered) {
		return earlier, err
	}

	return c.compare(ctx, t, unrepeatable)
}

// compare brings a trial to a new snapshot of the stored version, and compares them without the unrepeatable columns.
func (c *releaseComparison) compare(ctx context.Context, t *trial, unrepeatable []string) (*ReleaseDiff, error) {
	stored, err := c.snapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer stored.Close(ctx)

	if err := t.fill(ctx, stored, nil); err != nil {
		return nil, err
	}

	diff := &ReleaseDiff{at: stored, MissingEvents: int64(len(stored.missing))}
	diff.IsPersonal = readsPersonalData(c.base, stored.Ends)
	err = t.pairs(ctx, stored.Snapshot, func(pair tablePair) error {
		volatile, err := pair.prepareForRelease(ctx, unrepeatable)
		if err != nil {
			return err
		}

		diff.Volatile = append(diff.Volatile, volatile...)
		return diff.addTable(ctx, pair, c.examples)
	})
	if err == nil && len(diff.Columns) > 0 {
		diff.digests, err = t.digests(ctx)
	}
	if err != nil {
		return nil, err
	}

	return diff, c.describeCauses(ctx, stored.Tx, t, diff)
}

// describeCauses sets the fields of a diff that can explain its differences.
func (c *releaseComparison) describeCauses(ctx context.Context, stored pgx.Tx, t *trial, diff *ReleaseDiff) error {
	applied, err := c.store.readChecksums(ctx, stored, c.store.Version(c.model.Name(), c.version))
	if err != nil {
		return c.wrapError("read the migrations", err)
	}

	own, err := readmodel.FingerprintOf(c.model)
	if err != nil {
		return err
	}

	for number := range maps.Keys(own.Migrations) {
		diff.NewMigrations = diff.NewMigrations || applied.Migrations[number] == ""
	}

	const sql = `SELECT count(*) FROM {meta}.dead_letters WHERE consumer = $1 AND version = $2`
	err = c.store.pool.QueryRow(ctx, sql, c.model.Name(), t.number).Scan(&diff.NewDeadLetters)
	return c.wrapError("count the dead letters", err)
}

// addTable compares a table.
func (d *ReleaseDiff) addTable(ctx context.Context, pair tablePair, examples int) error {
	changes, err := pair.diff(ctx, examples)
	d.Rows += changes.OldRows
	if err != nil || changes.Added+changes.Removed+changes.Changed == 0 {
		return err
	}

	d.Tables = append(d.Tables, changes)
	if changes.OldRows != changes.NewRows || changes.Added == 0 {
		for _, column := range changes.Columns {
			if column.Changed > 0 {
				d.Columns = append(d.Columns, changes.Table+"."+column.Column)
			}
		}

		return nil
	}

	// Without a key, or with other keys, rows cannot be matched, so only the columns as a whole show where they differ.
	stored, err := pair.oldTable.digest(ctx, pair.oldTx)
	if err != nil {
		return err
	}

	replayed, err := pair.newTable.digest(ctx, pair.newTx)
	d.Columns = append(d.Columns, replayed.differingColumns(stored)...)
	return err
}
