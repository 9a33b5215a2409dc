package keystore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

const (
	// keysPerRotationStep limits the rows that a rotation locks at a time, because an erasure may wait for them.
	keysPerRotationStep = 1000
	// maxListedDamaged limits Rotation.Damaged.
	maxListedDamaged = 20
)

// Rotation is the result of Store.Rotate.
type Rotation struct {
	// WrappingKey is the ID of the current wrapping key.
	WrappingKey string `json:"wrappingKey"`
	// Rewrapped is the number of data keys that this rotation has changed.
	Rewrapped int64 `json:"rewrapped"`
	// Remaining is the number of data keys that still need another wrapping key.
	Remaining int64 `json:"remaining"`
	// Damaged contains the hexadecimal IDs of the first keys that their wrapping key does not open.
	Damaged []string `json:"damaged,omitempty"`
}

// wrappedKey is a live row of the table.
type wrappedKey struct {
	ID          encryption.KeyID
	WrappingKey string
	Wrapped     []byte
}

// Rotate wraps all live data keys with the current wrapping key. It can run beside any other use of the table, and can
// be interrupted and repeated. It calls progress with the number of keys that it has changed, and their total.
//
// The error wraps event.ErrConfig if a wrapping key is wrong or missing, or if no process has the current one.
func (s *Store) Rotate(ctx context.Context, progress func(done, total int64)) (Rotation, error) {
	rotation := Rotation{WrappingKey: s.wrapper.Current()}
	if err := s.checkRotation(ctx); err != nil {
		return rotation, err
	}

	total, err := s.countOutdated(ctx)
	if err != nil {
		return rotation, err
	}

	var after encryption.KeyID
	for {
		outdated, err := s.readOutdated(ctx, after)
		if err != nil {
			return rotation, err
		}
		if len(outdated) == 0 {
			break
		}

		if err := s.rewrap(ctx, outdated, &rotation); err != nil {
			return rotation, err
		}

		progress(rotation.Rewrapped, max(total, rotation.Rewrapped))
		after = outdated[len(outdated)-1].ID
	}

	rotation.Remaining, err = s.countOutdated(ctx)
	return rotation, err
}

// checkRotation returns an error unless a process has started with the current wrapping key. Otherwise a key that
// exists only in the operator's shell could end up protecting all data.
func (s *Store) checkRotation(ctx context.Context) error {
	if err := s.CheckWrappingKeys(ctx); err != nil {
		return err
	}

	var registered bool
	row := s.pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM `+s.wrappingKeys+` WHERE id = $1)`, s.wrapper.Current())
	if err := row.Scan(&registered); err != nil {
		return readstore.StoreError(ctx, "read the wrapping keys of personal data", err)
	}
	if !registered {
		return fmt.Errorf("%w: no process has started with the wrapping key %q, so none could read the keys after the "+
			"rotation: add it to the setting %s of all processes first (docs/guides/personal-data.md#set-up-the-keys)",
			event.ErrConfig, s.wrapper.Current(), KeysSetting)
	}

	return nil
}

// countOutdated counts the live keys that need another wrapping key than the current one.
func (s *Store) countOutdated(ctx context.Context) (count int64, err error) {
	query := `SELECT count(*) FROM ` + s.keys + ` WHERE wrapping_key <> $1`
	err = pg.ScanWithoutTimeouts(ctx, s.pool, query, []any{s.wrapper.Current()}, &count)
	return count, readstore.StoreError(ctx, "count the keys to rotate", err)
}

// readOutdated returns the next keys that countOutdated counts, in the order of their IDs.
func (s *Store) readOutdated(ctx context.Context, after encryption.KeyID) ([]wrappedKey, error) {
	rows, _ := s.pool.Query(ctx, `
		SELECT id, wrapping_key, wrapped FROM `+s.keys+` WHERE id > $1::uuid AND wrapping_key <> $2 ORDER BY id LIMIT $3`,
		after, s.wrapper.Current(), keysPerRotationStep)
	keys, err := pgx.CollectRows(rows, pgx.RowToStructByPos[wrappedKey])
	return keys, readstore.StoreError(ctx, "read the keys to rotate", err)
}

// rewrap stores keys under the current wrapping key, and adds the result to the rotation.
//
// It changes a row only if the row still has the value that was read, so a key that has been erased since then stays
// erased. It skips rows that an erasure has locked, because the two statements could otherwise deadlock.
func (s *Store) rewrap(ctx context.Context, keys []wrappedKey, rotation *Rotation) error {
	var ids []encryption.KeyID
	var oldValues, newValues [][]byte
	for _, key := range keys {
		secret, err := s.wrapper.Unwrap(key.ID, key.WrappingKey, key.Wrapped)
		if err != nil {
			rotation.addDamaged(key.ID)
			continue
		}

		ids = append(ids, key.ID)
		oldValues = append(oldValues, key.Wrapped)
		newValues = append(newValues, s.wrapper.Wrap(key.ID, secret))
	}

	changed, err := s.execDurably(ctx, `
		WITH unchanged AS (
			SELECT k.id, given.new_value
			FROM unnest($1::uuid[], $2::bytea[], $3::bytea[]) AS given (id, old_value, new_value)
			JOIN `+s.keys+` k ON k.id = given.id AND k.wrapped = given.old_value
			FOR UPDATE OF k SKIP LOCKED
		)
		UPDATE `+s.keys+` k SET wrapped = unchanged.new_value, wrapping_key = $4
		FROM unchanged WHERE k.id = unchanged.id`,
		ids, oldValues, newValues, s.wrapper.Current())
	rotation.Rewrapped += changed
	return readstore.StoreError(ctx, "store the rotated keys", err)
}

func (r *Rotation) addDamaged(id encryption.KeyID) {
	if len(r.Damaged) < maxListedDamaged {
		r.Damaged = append(r.Damaged, fmt.Sprintf("%x", id))
	}
}

// execDurably runs a statement in a durable transaction, and returns the number of rows that it has changed.
func (s *Store) execDurably(ctx context.Context, sql string, args ...any) (changed int64, err error) {
	var batch pgx.Batch
	batch.Queue(Durable)
	batch.Queue(sql, args...).Exec(func(tag pgconn.CommandTag) error {
		changed = tag.RowsAffected()
		return nil
	})
	if err := s.pool.SendBatch(ctx, &batch).Close(); err != nil {
		return 0, err
	}

	return changed, nil
}
