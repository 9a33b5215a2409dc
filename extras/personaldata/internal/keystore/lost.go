package keystore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Reference describes a data key by the event that needs it.
type Reference struct {
	ID           encryption.KeyID `json:"-"`
	Tenant       string           `json:"tenant,omitempty"`
	Aggregate    string           `json:"aggregate"`
	Stream       string           `json:"stream"`
	Version      int64            `json:"version"`
	RecordedTime time.Time        `json:"recordedTime"`
	Subject      string           `json:"subject"`
}

// FindMissing returns the references whose keys have no row.
func (s *Store) FindMissing(ctx context.Context, references []Reference) (missing []Reference, err error) {
	for chunk := range slices.Chunk(references, keysPerStatement) {
		ids := make([]encryption.KeyID, len(chunk))
		for i, reference := range chunk {
			ids[i] = reference.ID
		}

		ring := keyring{keys: map[encryption.KeyID][]byte{}, unusable: map[encryption.KeyID]error{}}
		if err := s.fetch(ctx, personal.ForState, ids, ring); err != nil {
			return nil, readstore.StoreError(ctx, "look for missing keys", err)
		}

		for _, reference := range chunk {
			if _, found := ring.keys[reference.ID]; !found && ring.unusable[reference.ID] == nil {
				missing = append(missing, reference)
			}
		}
	}

	return missing, nil
}

// DeclareLost adds a lost row for each reference, and returns the number of new rows. It never changes an existing row,
// so a key that has been restored in the meantime stays live.
func (s *Store) DeclareLost(ctx context.Context, references []Reference) (declared int64, err error) {
	for chunk := range slices.Chunk(references, keysPerStatement) {
		var ids []encryption.KeyID
		var versions []int64
		var times []time.Time
		var tenants, aggregates, streams, subjects []string
		for _, reference := range chunk {
			ids = append(ids, reference.ID)
			versions = append(versions, reference.Version)
			times = append(times, reference.RecordedTime)
			tenants = append(tenants, reference.Tenant)
			aggregates = append(aggregates, reference.Aggregate)
			streams = append(streams, reference.Stream)
			subjects = append(subjects, reference.Subject)
		}

		added, err := s.execDurably(ctx, `
			INSERT INTO `+s.keys+` (id, version, recorded_time, tenant, aggregate, stream, subject)
			SELECT * FROM unnest($1::uuid[], $2::bigint[], $3::timestamptz[], $4::text[], $5::text[], $6::text[],
				$7::text[])
			ON CONFLICT DO NOTHING`,
			ids, versions, times, tenants, aggregates, streams, subjects)
		if err != nil {
			return declared, readstore.StoreError(ctx, "record the lost keys", err)
		}

		declared += added
	}

	return declared, nil
}

// FindWrappedBy returns the number of live keys that need a wrapping key, and the first limit of them. The error wraps
// event.ErrConfig if that wrapping key is configured, and so is not lost.
func (s *Store) FindWrappedBy(
	ctx context.Context, wrappingKey string, limit int64,
) (count int64, first []Reference, err error) {
	if slices.Contains(s.wrapper.ids, wrappingKey) {
		return 0, nil, fmt.Errorf("%w: the wrapping key %q is in the setting %s; if it is really lost, replace it "+
			"there by a new key with a new ID", event.ErrConfig, wrappingKey, KeysSetting)
	}

	action := fmt.Sprintf("find the keys that need the wrapping key %q", wrappingKey)
	err = pg.WithoutTimeouts(ctx, s.pool, func(tx pgx.Tx) (err error) {
		row := tx.QueryRow(ctx, `SELECT count(*) FROM `+s.keys+` WHERE wrapping_key = $1`, wrappingKey)
		if err := row.Scan(&count); err != nil {
			return err
		}

		rows, _ := tx.Query(ctx, `
			SELECT id, tenant, aggregate, stream, version, recorded_time, subject FROM `+s.keys+`
			WHERE wrapping_key = $1 ORDER BY id LIMIT $2`, wrappingKey, limit)
		first, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Reference])
		return err
	})
	return count, first, readstore.StoreError(ctx, action, err)
}

// DeclareWrappingKeyLost turns the live keys that need a wrapping key into lost keys, and returns their number.
func (s *Store) DeclareWrappingKeyLost(ctx context.Context, wrappingKey string) (int64, error) {
	declared, err := s.execDurably(ctx,
		`UPDATE `+s.keys+` SET wrapping_key = NULL, wrapped = NULL WHERE wrapping_key = $1`, wrappingKey)
	return declared, readstore.StoreError(ctx, "record the lost keys", err)
}
