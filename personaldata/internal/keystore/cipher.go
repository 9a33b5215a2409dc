package keystore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/personaldata/internal/encryption"
)

const (
	// keysPerStatement limits the keys that one statement reads or writes.
	keysPerStatement = 5000
	// statementTimeout limits such a statement, so that a server that does not respond causes an error.
	statementTimeout = 10 * time.Second
)

// errMissing is the reason why a key without a row cannot be used.
var errMissing = errors.New("it is not in PostgreSQL; if the database was restored, see docs/runbook/missing-keys.md")

var _ personal.Cipher = (*Store)(nil)

// Encrypt implements personal.Cipher.
func (*Store) Encrypt(e *event.Envelope, marks *personal.Marks) ([]byte, []personal.Key, error) {
	return encryption.Encrypt(e, marks)
}

// StoreKeys implements personal.Cipher. Errors wrap event.ErrUnavailable.
func (s *Store) StoreKeys(ctx context.Context, keys []personal.Key) error {
	for chunk := range slices.Chunk(keys, keysPerStatement) {
		err := s.insert(ctx, chunk)
		s.health.recordWrite(ctx, err)
		if err != nil {
			return fmt.Errorf("store the keys of personal data: %w: %w", event.ErrUnavailable, err)
		}
	}

	return nil
}

// insert wraps new keys, and inserts them with one statement.
func (s *Store) insert(ctx context.Context, keys []personal.Key) error {
	count := len(keys)
	ids := make([]encryption.KeyID, count)
	versions := make([]int64, count)
	times := make([]time.Time, count)
	tenants := make([]string, count)
	aggregates := make([]string, count)
	streams := make([]string, count)
	subjects := make([]string, count)
	wrapped := make([][]byte, count)
	for i, key := range keys {
		ids[i] = key.ID
		versions[i] = int64(key.Version)
		times[i] = key.RecordedTime
		tenants[i] = key.Address.Tenant
		aggregates[i] = key.Address.Aggregate
		streams[i] = string(key.Address.Stream)
		subjects[i] = key.Subject
		wrapped[i] = s.wrapper.Wrap(key.ID, key.Secret.Reveal())
	}

	var batch pgx.Batch
	batch.Queue(Durable)
	batch.Queue(`
		INSERT INTO `+s.keys+` (id, version, recorded_time, tenant, aggregate, stream, subject, wrapped, wrapping_key)
		SELECT *, $9::text FROM unnest($1::uuid[], $2::bigint[], $3::timestamptz[], $4::text[], $5::text[], $6::text[],
			$7::text[], $8::bytea[])
		ON CONFLICT DO NOTHING`,
		ids, versions, times, tenants, aggregates, streams, subjects, wrapped, s.wrapper.Current())

	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	return s.pool.SendBatch(ctx, &batch).Close()
}

// Decrypt implements personal.Cipher.
func (s *Store) Decrypt(ctx context.Context, events []*event.Envelope) error {
	_, err := s.DecryptAndFindErased(ctx, events)
	return err
}

// DecryptAndFindErased implements personal.Cipher.
func (s *Store) DecryptAndFindErased(
	ctx context.Context, events []*event.Envelope,
) (erased []*event.Envelope, err error) {
	bodies := make([]encryption.Body, len(events))
	ids := make([]encryption.KeyID, 0, len(events))
	for i, e := range events {
		bodies[i], _ = encryption.Parse(e.Data) // an altered body has no subjects
		for _, ciphertext := range bodies[i].Subjects {
			ids = append(ids, ciphertext.KeyID)
		}
	}

	ring := keyring{keys: make(map[encryption.KeyID][]byte, len(ids)), unusable: map[encryption.KeyID]error{}}
	for chunk := range slices.Chunk(ids, keysPerStatement) {
		if err := s.fetch(ctx, chunk, ring); err != nil {
			s.health.countServerError(ctx)
			return nil, fmt.Errorf("read the keys of personal data: %w: %w", event.ErrUnavailable, err)
		}
	}

	var firstErr error
	for i, e := range events {
		if len(bodies[i].Subjects) == 0 {
			continue
		}

		if err := ring.check(bodies[i]); err != nil {
			firstErr = cmp.Or(firstErr, fmt.Errorf("%w: decrypt event %s of %s: %w",
				event.ErrUnavailable, e.ID(), e.Aggregate, err))
			continue
		}

		data, err := bodies[i].Decrypt(ring.keys)
		if err != nil {
			continue // the event has been altered, and stays encrypted
		}

		e.Data = data
		if ring.lacksErasedKey(bodies[i]) {
			erased = append(erased, e)
		}
	}

	s.health.countKeyError(firstErr)
	return erased, firstErr
}

// keyring contains the data keys that one call has read.
type keyring struct {
	// keys contains nil for a key that is erased or lost, and no entry for a key that is missing or unusable.
	keys map[encryption.KeyID][]byte
	// unusable contains the reasons why keys could not be unwrapped.
	unusable map[encryption.KeyID]error
}

// check returns an error if a key of the body is missing or unusable.
func (r keyring) check(body encryption.Body) error {
	for _, ciphertext := range body.Subjects {
		if _, known := r.keys[ciphertext.KeyID]; !known {
			return fmt.Errorf("the data key %x: %w", ciphertext.KeyID, cmp.Or(r.unusable[ciphertext.KeyID], errMissing))
		}
	}

	return nil
}

// lacksErasedKey reports whether a key of a body that has passed check is erased or lost.
func (r keyring) lacksErasedKey(body encryption.Body) bool {
	return slices.ContainsFunc(body.Subjects, func(c encryption.Ciphertext) bool { return r.keys[c.KeyID] == nil })
}

// fetch reads keys with one statement, and adds them to the keyring.
func (s *Store) fetch(ctx context.Context, ids []encryption.KeyID, ring keyring) error {
	var id encryption.KeyID
	var wrappingKey string
	var wrapped []byte
	add := func() error {
		if wrapped == nil {
			ring.keys[id] = nil
			return nil
		}

		if key, err := s.wrapper.Unwrap(id, wrappingKey, wrapped); err != nil {
			ring.unusable[id] = err
		} else {
			ring.keys[id] = key
		}

		return nil
	}

	var batch pgx.Batch
	// PostgreSQL would keep using a plan that it created while the table was nearly empty.
	batch.Queue(`SELECT set_config('enable_seqscan', 'off', true)`)
	batch.Queue(`SELECT id, coalesce(wrapping_key, ''), wrapped FROM `+s.keys+` WHERE id = ANY ($1::uuid[])`, ids).
		Query(func(rows pgx.Rows) error {
			_, err := pgx.ForEachRow(rows, []any{&id, &wrappingKey, &wrapped}, add)
			return err
		})

	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	return s.pool.SendBatch(ctx, &batch).Close()
}
