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

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
)

// Versions manages the versions of an Index. They are recorded in PostgreSQL, like those of other read models; it also
// sees when an index was deleted in Elasticsearch, and deletes those of former versions. It is safe for concurrent use.
type Versions struct {
	*recorded
	store *pgstore.Store
	index Index
	log   *slog.Logger

	mu sync.Mutex
	// rows is how far the rows were in each partition when Versions was last called.
	rows map[int32]int64
	// looked is when indexes of former versions were last looked for.
	looked time.Time
}

// recorded are the versions as PostgreSQL has them.
type recorded = pgstore.Versions

var _ rebuild.Store = (*Versions)(nil)

// NewVersions returns the Versions of an index, which must also be passed to postgres.Migrate.
func NewVersions(s *pgstore.Store, v *pgstore.Versions, x Index, log *slog.Logger) *Versions {
	return &Versions{recorded: v, store: s, index: x, log: log}
}

// Prepare implements rebuild.Store. It also creates the index. The name is recorded first, so that a process that is
// killed in between leaves nothing behind.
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
	if _, err := v.store.Pool().Exec(ctx,
		`INSERT INTO `+v.table(version)+` (suffix) VALUES ($1) ON CONFLICT DO NOTHING`, suffix); err != nil {
		return nil, fmt.Errorf("PostgreSQL: name the search index of %s: %w", v.index.Name(), err)
	}

	name, made, _, err := v.indexOf(ctx, version)
	if err != nil {
		return nil, err
	}

	sink := sink{stored, v.store, v.index, version, name, v.table(version)}
	if made != "" { // ask for it nevertheless, so that a wrong setting is reported now, and not with the next event
		if _, err := v.index.Client.UUID(ctx, name); err != nil {
			return nil, err
		}

		return sink, nil
	}

	if made, err = v.index.Client.Create(ctx, name, v.index.List); err != nil {
		return nil, err
	}

	if _, err := v.store.Pool().Exec(ctx, `UPDATE `+v.table(version)+` SET uuid = $1 WHERE uuid = ''`,
		made); err != nil {
		return nil, fmt.Errorf("PostgreSQL: record the search index %s: %w", name, err)
	}

	return sink, nil
}

// Versions implements rebuild.Store. A version whose index was deleted counts as deleted. If Elasticsearch does not
// answer, nothing is known to be wrong.
func (v *Versions) Versions(ctx context.Context) ([]rebuild.Version, error) {
	all, err := v.recorded.Versions(ctx)
	if err != nil {
		return nil, err
	}

	gone := false
	for _, one := range all {
		if one.StorageID == "" || one.State == rebuild.Retired {
			continue
		}

		name, made, filled, err := v.indexOf(ctx, one.Number)
		if err != nil {
			return nil, err
		}
		if made == "" {
			continue
		}

		if now, err := v.index.Client.UUID(ctx, name); err == nil && now != made {
			v.log.Warn("the search index was deleted or replaced", "index", name)
			if _, err := v.store.Pool().Exec(ctx, "DROP TABLE IF EXISTS "+v.table(one.Number)+" CASCADE"); err != nil {
				return nil, fmt.Errorf("PostgreSQL: forget the search index %s: %w", name, err)
			}

			gone = true
			continue
		}

		if !filled {
			if err := v.complete(ctx, one.Number, name); err != nil {
				return nil, err
			}
		}
	}

	if gone {
		return v.recorded.Versions(ctx)
	}

	v.sweep(ctx)
	return all, nil
}

// complete lets searches use an index once it has everything that the rows had at an earlier call, and is hardly behind
// them now: rows that are themselves being rebuilt are far ahead within seconds. Until then, it would find less than
// there is. If Elasticsearch does not answer, the next call will do.
func (v *Versions) complete(ctx context.Context, version int, name string) error {
	pool := v.store.Pool()
	rows := map[int32]int64{}
	index := map[int32]int64{}
	found, _ := pool.Query(ctx,
		`SELECT c.projection = $1, c.partition, c.command_offset FROM {meta}.checkpoints c JOIN {meta}.projections p USING (projection)
		WHERE c.source = 'events' AND (c.projection = $1 AND c.version = p.active_version OR c.projection = $2 AND c.version = $3)`,
		v.index.List.Name(), v.index.Name(), version)
	var ofRows bool
	var partition int32
	var at int64
	_, err := pgx.ForEachRow(found, []any{&ofRows, &partition, &at}, func() error {
		if ofRows {
			rows[partition] = at
		} else {
			index[partition] = at
		}

		return nil
	})
	if err != nil {
		return v.failed("read the progress of", err)
	}

	v.mu.Lock()
	before := v.rows
	v.rows = rows
	v.mu.Unlock()
	if len(before) == 0 {
		return nil
	}

	for partition, at := range before {
		if has, there := index[partition]; !there || has < at {
			return nil
		}
	}

	var all, behind int64
	for partition, at := range rows {
		all, behind = all+at, behind+at-index[partition]
	}

	if behind > all/1000 {
		return nil
	}

	if err := v.index.Client.Refresh(ctx, name); err != nil {
		return nil //nolint:nilerr // it is away, and PostgreSQL finds the words
	}

	_, err = pool.Exec(ctx, `UPDATE `+v.table(version)+` SET filled = true`)
	return v.failed("complete the search index of", err)
}

func (v *Versions) failed(doing string, err error) error {
	if err != nil {
		err = fmt.Errorf("%w: PostgreSQL: %s %s: %w", event.ErrUnavailable, doing, v.index.Name(), err)
	}

	return err
}

func (v *Versions) table(version int) string {
	return pgx.Identifier{v.store.Version(v.index.Name(), version), "documents"}.Sanitize()
}

// indexOf returns the name and the UUID of a version's index, and whether searches use it. Name and UUID are empty if
// there is none yet.
func (v *Versions) indexOf(ctx context.Context, version int) (name, uuid string, filled bool, err error) {
	err = v.store.Pool().QueryRow(ctx, `SELECT suffix, uuid, filled FROM `+v.table(version)).Scan(&name, &uuid, &filled)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", "", false, nil
	}
	if err != nil {
		return "", "", false, fmt.Errorf("PostgreSQL: find the search index of %s: %w", v.index.Name(), err)
	}

	return v.index.named(name), uuid, filled, nil
}

// owner returns what the names of this projection's indexes have in common. Those of another system have something
// else, even if it has the same prefix.
func (v *Versions) owner(ctx context.Context) (id string, err error) {
	err = v.store.Pool().QueryRow(ctx, `SELECT left(id::text, 8) FROM {meta}.projections WHERE projection = $1`,
		v.index.Name()).Scan(&id)
	return id, v.failed("identify", err)
}

// between is how often indexes of former versions are looked for.
const between = 10 * time.Minute

// sweep deletes the indexes of former versions. The name of an index is recorded before it exists, so one that is
// listed first and not recorded afterwards is not needed.
func (v *Versions) sweep(ctx context.Context) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if time.Since(v.looked) < between {
		return
	}

	owner, err := v.owner(ctx)
	if err != nil {
		return
	}

	there, err := v.index.Client.List(ctx, v.index.Name()+"-"+owner+"-")
	if err != nil {
		return
	}

	all, err := v.recorded.Versions(ctx)
	var used []string
	for _, one := range all {
		name, _, _, rerr := v.indexOf(ctx, one.Number)
		err = errors.Join(err, rerr)
		used = append(used, name)
	}

	if err != nil {
		return // a version is just being created or dropped; the next time will do
	}

	v.looked = time.Now()
	for _, name := range there {
		if slices.Contains(used, name) {
			continue
		}

		if err := v.index.Client.Delete(ctx, name); err != nil {
			v.log.Warn("a search index that is no longer used is left", "error", err)
		}
	}
}
