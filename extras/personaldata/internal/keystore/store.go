// Package keystore keeps the data keys of personal fields in PostgreSQL, and implements personal.Cipher with them.
//
// Each key encrypts the fields of one subject in one event. Its row is in one of four states:
//
//   - live: the column "wrapped" contains the key, encrypted with a wrapping key.
//   - retained: "erased_at" is set, and the fields read as empty, except for the purposes personal.ForEffects and
//     personal.ForSearch.
//   - destroyed: "erased_at" is set, and "wrapped" is null. Retained and destroyed keys are both called erased.
//   - lost: an operator has declared that the key cannot be recovered. The fields read as empty, but the stream's state
//     may still contain the data, so the row counts for erasures like a live row.
//
// A row is never deleted. So a key without a row is not erased but missing, and readers wait for it.
//
// Keys are not cached. No process can therefore decrypt an event after its key has been destroyed.
package keystore

import (
	"bytes"
	"context"
	"embed"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// KeysSetting is the setting that contains the wrapping keys.
const KeysSetting = "personal_data.keys"

const (
	// schemaSuffix follows the system's prefix in the name of the schema.
	schemaSuffix = "personal_data"
	// maxConnections limits the pool. The pool is separate from that of the read models, because a query needs keys
	// while it holds a connection of that pool.
	maxConnections = 4
	// pingTimeout limits the check of whether an idle connection still works.
	pingTimeout = time.Second
)

// Durable is a statement that makes its transaction wait for the disk, and for synchronous standbys, even if the
// server's default is not to wait. There is no log from which a lost key could be replayed.
const Durable = `SELECT set_config('synchronous_commit', 'on', true)`

//go:embed migrations/*.sql
var migrations embed.FS

// Config describes the keys of a system.
type Config struct {
	Database pg.Database
	Names    pg.Names
	// WrappingKeys must not be empty. The first key wraps new data keys.
	WrappingKeys secret.Keys
}

// Store reads and writes data keys. It is safe for concurrent use.
type Store struct {
	// CopyKeys, if set, durably stores a second copy of new keys. Set it before the first use of the Store.
	CopyKeys func(context.Context, []Row) error

	pool    *pgxpool.Pool
	wrapper *Wrapper
	health  *Health
	// keys and wrappingKeys are the quoted names of the tables.
	keys, wrappingKeys string
}

// KeysTable returns the quoted name of a system's table of data keys.
func KeysTable(names pg.Names) string {
	return pgx.Identifier{names.Of(schemaSuffix), "keys"}.Sanitize()
}

// Migrate creates or updates the tables. Several processes may call it at the same time.
func Migrate(ctx context.Context, database pg.Database, names pg.Names) error {
	schema := pg.Schema{
		Names:   names,
		Name:    names.Of(schemaSuffix),
		Purpose: "the keys of personal data",
		Files:   migrations,
	}
	return schema.Up(ctx, database)
}

// Open returns a Store, which connects when it is first used, and must be closed. Errors wrap event.ErrConfig.
func Open(cfg Config) (*Store, error) {
	wrapper, err := NewWrapper(cfg.WrappingKeys)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrConfig, err)
	}

	poolConfig, err := cfg.Database.Config()
	if err != nil {
		return nil, err
	}

	poolConfig.MaxConns = min(poolConfig.MaxConns, maxConnections)
	poolConfig.MinConns = 0
	poolConfig.MinIdleConns = 0
	poolConfig.PingTimeout = pingTimeout
	poolConfig.ConnConfig.RuntimeParams["application_name"] = "cqrsflow-personal-data"
	pg.ReleaseIdle(poolConfig)
	pool, err := pgxpool.NewWithConfig(context.Background(), poolConfig)
	if err != nil {
		return nil, fmt.Errorf("%w: PostgreSQL pool for the keys of personal data: %w", event.ErrConfig, err)
	}

	return &Store{
		pool:         pool,
		wrapper:      wrapper,
		health:       newHealth(),
		keys:         KeysTable(cfg.Names),
		wrappingKeys: pgx.Identifier{cfg.Names.Of(schemaSuffix), "wrapping_keys"}.Sanitize(),
	}, nil
}

// Wrapper returns the wrapper for the configured wrapping keys.
func (s *Store) Wrapper() *Wrapper { return s.wrapper }

// Close closes the connections.
func (s *Store) Close() { s.pool.Close() }

// RegisterWrappingKeys records the fingerprints of the configured wrapping keys, and then calls CheckWrappingKeys. A
// process must call it before it stores keys. With a wrong wrapping key, it would store keys that no other process can
// read.
func (s *Store) RegisterWrappingKeys(ctx context.Context) error {
	// Check first, so that a process that cannot start leaves no fingerprint behind.
	if err := s.CheckWrappingKeys(ctx); err != nil {
		return err
	}

	var batch pgx.Batch
	batch.Queue(Durable)
	for _, id := range slices.Sorted(slices.Values(s.wrapper.ids)) {
		batch.Queue(`INSERT INTO `+s.wrappingKeys+` (id, fingerprint) VALUES ($1, $2) ON CONFLICT DO NOTHING`,
			id, s.wrapper.fingerprints[id])
	}

	if err := s.pool.SendBatch(ctx, &batch).Close(); err != nil {
		return readstore.StoreError(ctx, "record the wrapping keys of personal data", err)
	}

	return s.CheckWrappingKeys(ctx)
}

// CheckWrappingKeys returns an error that wraps event.ErrConfig if a configured wrapping key differs from the recorded
// key with the same ID, or if data keys need a wrapping key that is not configured. It changes nothing.
func (s *Store) CheckWrappingKeys(ctx context.Context) error {
	const action = "check the wrapping keys of personal data"
	type recordedKey struct {
		ID          string
		Fingerprint []byte
	}
	rows, _ := s.pool.Query(ctx, `SELECT id, fingerprint FROM `+s.wrappingKeys+` ORDER BY id`)
	recorded, err := pgx.CollectRows(rows, pgx.RowToStructByPos[recordedKey])
	if err != nil {
		return readstore.StoreError(ctx, action, err)
	}

	for _, key := range recorded {
		fingerprint, configured := s.wrapper.fingerprints[key.ID]
		if configured && !bytes.Equal(fingerprint, key.Fingerprint) {
			return fmt.Errorf("%w: the key %q in the setting %s is not the key that this system has used under that "+
				"ID: configure the original key, and give a new key a new ID", event.ErrConfig, key.ID, KeysSetting)
		}
		if configured {
			continue
		}

		var inUse bool
		row := s.pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM `+s.keys+` WHERE wrapping_key = $1)`, key.ID)
		if err := row.Scan(&inUse); err != nil {
			return readstore.StoreError(ctx, action, err)
		}
		if inUse {
			return fmt.Errorf("%w: the setting %s lacks the key %q, which still protects personal data: add that key "+
				"after the current key, and remove it only after `cqrsflow personal-data rotate`",
				event.ErrConfig, KeysSetting, key.ID)
		}
	}

	return nil
}
