package keystore

import (
	"context"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Status counts the data keys by their state.
type Status struct {
	Live   int64 `json:"live"`
	Erased int64 `json:"erased"`
	Lost   int64 `json:"lost"`
	// Retained counts the erased keys that have not been destroyed yet.
	Retained int64 `json:"retained"`
	// WrappingKeys contains the configured wrapping keys in their order, and then all others that are still needed.
	WrappingKeys []WrappingKeyStatus `json:"wrappingKeys"`
}

// WrappingKeyStatus describes a wrapping key.
type WrappingKeyStatus struct {
	ID string `json:"id"`
	// Keys is the number of live and retained data keys that need this wrapping key.
	Keys int64 `json:"keys"`
	// Configured is true if the setting contains the key. Current is true for the first key in the setting.
	Configured bool `json:"configured"`
	Current    bool `json:"current"`
}

// Status reads the whole table, and counts its rows.
func (s *Store) Status(ctx context.Context) (Status, error) {
	var status Status
	byWrappingKey := map[string]int64{}
	var wrappingKey *string
	var erased bool
	var count int64
	addGroup := func() error {
		if wrappingKey != nil {
			byWrappingKey[*wrappingKey] += count
		}

		switch {
		case erased && wrappingKey != nil:
			status.Erased += count
			status.Retained += count
		case erased:
			status.Erased += count
		case wrappingKey != nil:
			status.Live += count
		default:
			status.Lost = count
		}

		return nil
	}
	err := pg.WithoutTimeouts(ctx, s.pool, func(tx pgx.Tx) error {
		rows, _ := tx.Query(ctx, `SELECT wrapping_key, erased_at IS NOT NULL, count(*) FROM `+s.keys+` GROUP BY 1, 2`)
		_, err := pgx.ForEachRow(rows, []any{&wrappingKey, &erased, &count}, addGroup)
		return err
	})
	if err != nil {
		return Status{}, readstore.StoreError(ctx, "count the keys of personal data", err)
	}

	for i, id := range s.wrapper.ids {
		status.WrappingKeys = append(status.WrappingKeys,
			WrappingKeyStatus{ID: id, Keys: byWrappingKey[id], Configured: true, Current: i == 0})
		delete(byWrappingKey, id)
	}

	for _, id := range slices.Sorted(maps.Keys(byWrappingKey)) {
		status.WrappingKeys = append(status.WrappingKeys, WrappingKeyStatus{ID: id, Keys: byWrappingKey[id]})
	}

	return status, nil
}

// Server describes the PostgreSQL server, as far as it concerns the keys.
type Server struct {
	// HasTables is false until a process has created the tables.
	HasTables bool
	// Fsync is true if commits wait for the disk.
	Fsync bool
}

// Server describes the server. Unlike the other methods, it works without the tables.
func (s *Store) Server(ctx context.Context) (server Server, err error) {
	row := s.pool.QueryRow(ctx, `SELECT to_regclass($1) IS NOT NULL, current_setting('fsync') = 'on'`, s.keys)
	err = row.Scan(&server.HasTables, &server.Fsync)
	return server, readstore.StoreError(ctx, "look for the table "+s.keys, err)
}
