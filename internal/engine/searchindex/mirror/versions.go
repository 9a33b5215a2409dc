package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

// Versions manages the versions of an Index. They are recorded in PostgreSQL, like the versions of other read models.
// Versions also detects that an index was deleted in Elasticsearch, and deletes the indexes of former versions. It is
// safe for concurrent use.
type Versions struct {
	*recorded
	store *pgstore.Store
	index Index
	log   *slog.Logger

	mu sync.Mutex
	// listOffsets contains the list's offset in each partition at the last call of markIfFilled.
	listOffsets map[int32]int64
	// lastSweep is the time of the last search for indexes of former versions.
	lastSweep time.Time
	// sweptVersions are the versions that existed at that time.
	sweptVersions []rebuild.Version
}

// recorded manages the records of the versions in PostgreSQL.
type recorded = pgstore.Versions

var _ rebuild.Store = (*Versions)(nil)

// NewVersions returns the Versions of an index, which must also be passed to pgstore.Migrate.
func NewVersions(store *pgstore.Store, versions *pgstore.Versions, index Index, log *slog.Logger) *Versions {
	return &Versions{recorded: versions, store: store, index: index, log: log}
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

	suffix := owner + "-" + uuid.NewString()[:8]
	insertSQL := `INSERT INTO ` + v.table(version) + ` (suffix) VALUES ($1) ON CONFLICT DO NOTHING`
	if _, err := v.store.Pool().Exec(ctx, insertSQL, suffix); err != nil {
		return nil, fmt.Errorf("PostgreSQL: name the search index of %s: %w", v.index.Name(), err)
	}

	name, indexUUID, _, err := v.indexOf(ctx, version)
	if err != nil {
		return nil, err
	}

	sink := sink{Sink: stored, store: v.store, index: v.index, version: version, name: name, table: v.table(version)}
	if indexUUID != "" {
		// The index exists. Contact the server anyway, so that a wrong setting is reported before the next event.
		if _, err := v.index.Client.UUID(ctx, name); err != nil {
			return nil, err
		}

		return sink, nil
	}

	if indexUUID, err = v.index.Client.Create(ctx, name, v.index.List); err != nil {
		return nil, err
	}

	updateSQL := `UPDATE ` + v.table(version) + ` SET uuid = $1 WHERE uuid = ''`
	if _, err := v.store.Pool().Exec(ctx, updateSQL, indexUUID); err != nil {
		return nil, fmt.Errorf("PostgreSQL: record the search index %s: %w", name, err)
	}

	return sink, nil
}

// Versions implements rebuild.Store. A version whose index was deleted counts as deleted. If Elasticsearch is
// unavailable, the indexes are assumed to exist.
func (v *Versions) Versions(ctx context.Context) ([]rebuild.Version, error) {
	versions, err := v.recorded.Versions(ctx)
	if err != nil {
		return nil, err
	}

	anyDeleted := false
	for _, version := range versions {
		if version.StorageID == "" || version.State == rebuild.Retired {
			continue
		}

		name, recordedUUID, filled, err := v.indexOf(ctx, version.Number)
		if err != nil {
			return nil, err
		}
		if recordedUUID == "" {
			continue
		}

		if actualUUID, err := v.index.Client.UUID(ctx, name); err == nil && actualUUID != recordedUUID {
			v.log.Warn("the search index was deleted or replaced", "index", name)
			dropSQL := "DROP TABLE IF EXISTS " + v.table(version.Number) + " CASCADE"
			if _, err := v.store.Pool().Exec(ctx, dropSQL); err != nil {
				return nil, fmt.Errorf("PostgreSQL: forget the search index %s: %w", name, err)
			}

			anyDeleted = true
			continue
		}

		if !filled {
			if err := v.markIfFilled(ctx, version.Number, name); err != nil {
				return nil, err
			}
		}
	}

	if anyDeleted {
		return v.recorded.Versions(ctx)
	}

	v.sweep(ctx, versions)
	return versions, nil
}

// maxLagDivisor defines when an index is close to its list: it lags by at most a thousandth of the list's offsets.
const maxLagDivisor = 1000

// markIfFilled lets searches use an index once it is filled. Until then, searches would miss streams. The index must
// have reached the list's offsets from the previous call. It must also be close to the list's current offsets, because
// a list that is being rebuilt gets far ahead within seconds. If Elasticsearch is unavailable, the next call tries
// again.
func (v *Versions) markIfFilled(ctx context.Context, version int, name string) error {
	pool := v.store.Pool()
	listOffsets := map[int32]int64{}
	indexOffsets := map[int32]int64{}
	rows, _ := pool.Query(ctx,
		`SELECT c.consumer = $1, c.partition, c.command_offset
		FROM {meta}.checkpoints c JOIN {meta}.consumers p USING (consumer)
		WHERE c.source = 'events'
			AND (c.consumer = $1 AND c.version = p.active_version OR c.consumer = $2 AND c.version = $3)`,
		v.index.List.Name(), v.index.Name(), version)
	var isList bool
	var partition int32
	var offset int64
	_, err := pgx.ForEachRow(rows, []any{&isList, &partition, &offset}, func() error {
		if isList {
			listOffsets[partition] = offset
		} else {
			indexOffsets[partition] = offset
		}

		return nil
	})
	if err != nil {
		return v.wrapError("read the progress of", err)
	}

	v.mu.Lock()
	previous := v.listOffsets
	v.listOffsets = listOffsets
	v.mu.Unlock()
	if len(previous) == 0 {
		return nil
	}

	for partition, offset := range previous {
		if indexed, ok := indexOffsets[partition]; !ok || indexed < offset {
			return nil
		}
	}

	var total, lag int64
	for partition, offset := range listOffsets {
		total += offset
		lag += offset - indexOffsets[partition]
	}

	if lag > total/maxLagDivisor {
		return nil
	}

	if err := v.index.Client.Refresh(ctx, name); err != nil {
		return nil //nolint:nilerr // Elasticsearch is unavailable, so searches keep using PostgreSQL
	}

	_, err = pool.Exec(ctx, `UPDATE `+v.table(version)+` SET filled = true`)
	return v.wrapError("complete the search index of", err)
}

// wrapError marks an error of PostgreSQL as temporary. It returns nil for nil.
func (v *Versions) wrapError(action string, err error) error {
	if err != nil {
		err = fmt.Errorf("%w: PostgreSQL: %s %s: %w", event.ErrUnavailable, action, v.index.Name(), err)
	}

	return err
}

// table returns the quoted name of the PostgreSQL table that records a version's index.
func (v *Versions) table(version int) string {
	return pgx.Identifier{v.store.Version(v.index.Name(), version), "documents"}.Sanitize()
}

// indexOf returns the name and the UUID of a version's index, and whether searches use it. Name and UUID are empty if
// there is no index yet.
func (v *Versions) indexOf(ctx context.Context, version int) (name, uuid string, filled bool, err error) {
	err = v.store.Pool().QueryRow(ctx, `SELECT suffix, uuid, filled FROM `+v.table(version)).Scan(&name, &uuid, &filled)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", "", false, nil
	}
	if err != nil {
		return "", "", false, fmt.Errorf("PostgreSQL: find the search index of %s: %w", v.index.Name(), err)
	}

	return v.index.indexName(name), uuid, filled, nil
}

// owner returns the ID that the names of this projection's indexes share. An installation with another database has a
// different ID, even if it uses the same prefix.
func (v *Versions) owner(ctx context.Context) (id string, err error) {
	err = v.store.Pool().QueryRow(ctx, `SELECT left(id::text, 8) FROM {meta}.consumers WHERE consumer = $1`,
		v.index.Name()).Scan(&id)
	return id, v.wrapError("identify", err)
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
	sameNumber := func(a, b rebuild.Version) bool { return a.Number == b.Number }
	if time.Since(v.lastSweep) < sweepInterval && slices.EqualFunc(current, v.sweptVersions, sameNumber) {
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
		name, _, _, err := v.indexOf(ctx, version.Number)
		if err != nil {
			return // a version is being created or dropped, and the next call tries again
		}

		used = append(used, name)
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
