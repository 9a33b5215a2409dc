package indexing

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Versions manages the versions of an Index. They are recorded in PostgreSQL, like the versions of other read models.
// Versions also detects the loss of an index, maintains the aliases, and deletes the indexes of former versions. It is
// safe for concurrent use.
type Versions struct {
	*recorded
	db    pg.DB
	index Index
	log   *slog.Logger

	// filled is the name of the last index that this process has seen filled.
	filled    atomic.Value
	lastCheck rejectionCheck

	mu sync.Mutex
	// lastSweep is the time of the last search for indexes of former versions.
	lastSweep time.Time
	// sweptVersions are the versions that existed at that time.
	sweptVersions []rebuild.Version
}

// recorded manages the records of the versions in PostgreSQL.
type recorded = postgres.Versions

var _ rebuild.External = (*Versions)(nil)

// NewVersions returns the Versions of an index, which must also be passed to postgres.Migrate.
func NewVersions(store *postgres.Store, versions *postgres.Versions, index Index, log *slog.Logger) *Versions {
	return &Versions{recorded: versions, db: store.Pool(), index: index, log: log.With("consumer", index.Name())}
}

// Prepare implements rebuild.Store. It also creates the index. The name of the index is recorded before the index is
// created, so a process that is killed between these steps leaves no unknown index behind.
func (v *Versions) Prepare(ctx context.Context, version int) (runner.Sink, error) {
	stored, err := v.recorded.Prepare(ctx, version)
	if err != nil {
		return nil, err
	}

	owner, err := v.owner(ctx)
	if err != nil {
		return nil, err
	}

	table := v.index.table(v.db, version)
	suffix := owner + "-" + uuid.NewString()[:8]
	if _, err := v.db.Exec(ctx, `INSERT INTO `+table+` (suffix) VALUES ($1) ON CONFLICT DO NOTHING`, suffix); err != nil {
		return nil, v.index.storeError(ctx, "name the index", err)
	}

	current, err := v.index.readStatus(ctx, v.db, version)
	if err != nil {
		return nil, err
	}

	if err := v.create(ctx, current); err != nil {
		return nil, err
	}

	return sink{Sink: stored, db: v.db, index: v.index, version: version, name: current.name, log: v.log}, nil
}

// create creates an index that has been named, and records its identity.
func (v *Versions) create(ctx context.Context, current status) error {
	if current.identity != "" {
		// The index exists. Contact the server anyway, so that a wrong setting is reported before the next event.
		_, err := v.index.Client.Identity(ctx, current.name)
		return err
	}

	identity, err := v.index.Client.Create(ctx, current.name, v.index.Layout())
	if err != nil {
		return err
	}

	return v.index.update(ctx, v.db, current.own.number, current.name, "uuid = $3", identity)
}

// Index implements rebuild.Store. It waits until the index has everything that its source has now, and then lets
// searches use it. Until then, searches would miss documents.
func (v *Versions) Index(ctx context.Context, version int) error {
	current, err := v.index.readStatus(ctx, v.db, version)
	if err != nil || current.isFilled {
		return err
	}

	if err := v.awaitSource(ctx, current); err != nil {
		return err
	}

	if err := v.index.Client.Refresh(ctx, current.name); err != nil {
		return err
	}

	if err := v.checkReplacement(ctx, current); err != nil {
		return err
	}

	v.filled.Store(current.name)
	return v.index.update(ctx, v.db, version, current.name, "filled = true")
}

// LimitEnds implements rebuild.External. An index of states cannot get ahead of its lists. A list that is being filled
// or rebuilt sets no limit, because it may still lack events that readers have seen.
func (v *Versions) LimitEnds(ctx context.Context, version int, ends []runner.End) ([]runner.End, error) {
	current, err := v.index.readStatus(ctx, v.db, version)
	if err != nil {
		return nil, err
	}

	limited := slices.Clone(ends)
	for _, list := range v.index.lists() {
		rows := current.lists[list.Name()]
		if !rows.isFilled || rows.building != 0 || !v.index.canRead(list.Name(), rows) {
			continue
		}

		for i, end := range limited {
			log, partition := end.Partition.Aggregate, end.Partition.Number
			if log == list.Type.Log() {
				// The index can be ahead of the list by transaction markers.
				reachable := max(end.Start, rows.at(log, partition).Next, current.own.at(log, partition).Next)
				limited[i].End = min(end.End, reachable)
			}
		}
	}

	return limited, nil
}

// Switch implements rebuild.Store. An index becomes active only after the lists of its release, because dead letters
// can still hold a list back. Searches would then find documents that are older than those of the active version.
func (v *Versions) Switch(ctx context.Context, version int, ends rebuild.Ends) (bool, error) {
	current, err := v.index.readStatus(ctx, v.db, version)
	if err != nil {
		return false, err
	}

	for name, list := range current.lists {
		if !list.isActive || !v.index.canRead(name, list) {
			return false, nil
		}
	}

	return v.recorded.Switch(ctx, version, ends)
}

// awaitSource waits until a version has caught up with the lists or, in an index of events, with the log.
func (v *Versions) awaitSource(ctx context.Context, current status) error {
	if v.index.events() == nil {
		return v.index.awaitLists(ctx, v.db, current)
	}

	// The driver calls Index for a version that is being built when it has reached the ends of the log. But for the
	// active version, the driver tolerates a lag, and records later that the version is filled.
	isBehind := func(version rebuild.Version) bool {
		return version.Number == current.own.number && version.State == operator.VersionActive && !version.IsFilled
	}
	return backoff.Poll(ctx, usablePollInterval, func() (bool, error) {
		versions, err := v.recorded.Versions(ctx)
		return !slices.ContainsFunc(versions, isBehind), err
	})
}

// Maintain implements rebuild.External. The alias of a custom index cannot switch together with PostgreSQL, so each
// call compares the two.
func (v *Versions) Maintain(ctx context.Context) error {
	// The aliases are read first. Otherwise a slow process could undo the switch that another process has just made.
	aliases, err := v.index.Client.Aliases(ctx, v.index.Name()+"-")
	if err != nil {
		return err
	}

	versions, err := v.recorded.Versions(ctx)
	if err != nil {
		return err
	}

	var shown string
	for _, version := range versions {
		usable, err := v.maintainVersion(ctx, version, aliases)
		if err != nil {
			return err
		}

		if version.State == operator.VersionActive {
			shown = usable
		}
	}

	if v.index.Custom != nil {
		err = v.index.Client.MoveAlias(ctx, aliases, v.index.Client.Name(v.index.Name()), shown)
	}

	v.sweep(ctx, versions)
	if err != nil || shown == "" || len(v.index.joins()) == 0 {
		return err
	}

	return v.checkRejected(ctx, shown)
}

// maintainVersion returns the name of a version's index if searches can use it. If the index is lost, it deletes the
// version's table, so that the driver fills the version again.
func (v *Versions) maintainVersion(
	ctx context.Context, version rebuild.Version, aliases elastic.Aliases,
) (usable string, err error) {
	if version.StorageID == "" || version.State == operator.VersionRetired {
		return "", nil
	}

	current, err := v.index.readStatus(ctx, v.db, version.Number)
	if err != nil || current.identity == "" {
		return "", err
	}

	if v.index.isLost(ctx, current) {
		v.log.Warn("the search index was deleted, replaced or restored, or has lost documents", "index", current.name)
		return "", v.forget(ctx, version.Number, current.name)
	}

	if !current.isFilled && v.filled.Load() == current.name { // A crash of PostgreSQL has undone the update.
		return "", v.index.update(ctx, v.db, version.Number, current.name, "filled = true")
	}

	if err := v.index.Client.RestoreWriteAlias(ctx, aliases, current.name); err != nil || !current.isFilled {
		return "", err
	}

	return current.name, nil
}

// forget deletes the tables of a version whose index is lost. If objects of others depend on its view, the error names
// them, and searches no longer use the index.
func (v *Versions) forget(ctx context.Context, version int, name string) error {
	if err := v.index.update(ctx, v.db, version, name, "filled = false"); err != nil {
		return err
	}

	schema := v.db.Version(v.index.Name(), version)
	err := pgx.BeginFunc(ctx, v.db, func(tx pgx.Tx) error { return v.db.Drop(ctx, tx, schema) })
	return v.index.storeError(ctx, "forget the index", err)
}

// owner returns the ID that the names of this projection's indexes share. An installation with another database has a
// different ID, even if it uses the same prefix.
func (v *Versions) owner(ctx context.Context) (id string, err error) {
	err = v.db.QueryRow(ctx, `SELECT left(id::text, 8) FROM {meta}.consumers WHERE consumer = $1`,
		v.index.Name()).Scan(&id)
	return id, v.index.storeError(ctx, "read the ID", err)
}

// sweepInterval is the interval between two searches for indexes of former versions.
const sweepInterval = 10 * time.Minute

// sweep deletes the indexes of former versions. The name of an index is recorded before the index is created. So an
// index is unused if Elasticsearch lists it and a later read of the records does not contain it.
//
// If the versions have changed, sweep does not wait for the interval. The index of a dropped version may contain erased
// personal data, which receipts no longer mention.
func (v *Versions) sweep(ctx context.Context, current []rebuild.Version) {
	v.mu.Lock()
	defer v.mu.Unlock()
	isSame := func(a, b rebuild.Version) bool { return a.Number == b.Number && a.StorageID == b.StorageID }
	if time.Since(v.lastSweep) < sweepInterval && slices.EqualFunc(current, v.sweptVersions, isSame) {
		return
	}

	owner, err := v.owner(ctx)
	if err != nil {
		return
	}

	existing, err := v.index.Client.List(ctx, v.index.Name()+"-"+owner+"-")
	if err != nil {
		return
	}

	versions, err := v.recorded.Versions(ctx)
	if err != nil {
		return
	}

	var used []string
	for _, version := range versions {
		stored, err := v.index.readStatus(ctx, v.db, version.Number)
		if version.State == operator.VersionRetired && pg.IsMissing(pg.SQLState(err)) {
			continue // It was abandoned before it had an index.
		}
		if err != nil {
			return // a version is being created or dropped, and the next call tries again
		}

		used = append(used, stored.name)
	}

	v.lastSweep = time.Now()
	v.sweptVersions = versions
	for _, name := range existing {
		if slices.Contains(used, name) {
			continue
		}

		if err := v.index.Client.Delete(ctx, name); err != nil {
			v.log.Warn("cannot delete an unused search index", "error", err)
		}
	}
}
